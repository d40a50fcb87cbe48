// Entry point of `eg-cli`. Runs the command in its arguments, or else a REPL or a piped script.

import { createInterface } from 'node:readline'
import { EastGuard } from '../app/client.ts'
import type { Environment } from '../app/config/environment.ts'
import { packageVersion } from '../app/version.ts'
import { readCredentials, takeCredentialFlags } from './credentials.ts'
import { exitCodeOf, printFailure } from './failure.ts'
import { localityFromEnv } from './locality.ts'
import { terminalOutput } from './output.ts'
import { takeProfileFlag, withProfile } from './profiles.ts'
import { ask } from './shell/ask.ts'
import { handleEarlyExits } from './shell/early-exit.ts'
import { SEED_FLAGS } from './shell/habit-tables.ts'
import { runRepl } from './shell/repl.ts'
import { Clients, runCommand, type Shell } from './shell/run.ts'
import { runScript } from './shell/script.ts'
import { takeTlsFlags, tlsFromFlags } from './tls-flags.ts'

interface Leading {
  readonly seeds: string | undefined
  readonly json: boolean
  readonly words: readonly string[]
}

/** Parses the session-wide options before the command, as in `eg-cli --seeds a:1,b:1`. */
function leadingOptions(words: readonly string[]): Leading {
  let seeds: string | undefined
  let json = false
  let at = 0
  for (; at < words.length; at++) {
    const word = words[at] as string
    const [flag = '', inline] = word.split(/=(.*)/s)
    const namesSeeds = flag === '--seeds' || SEED_FLAGS.includes(flag)
    if (word === '--json') json = true
    else if (namesSeeds && (inline !== undefined || at + 1 < words.length))
      seeds = inline ?? words[++at]
    else break
  }
  return { seeds, json, words: words.slice(at) }
}

/** In raw mode Ctrl-C raises no process signal, so it is forwarded from readline. */
async function askOnce(question: string, interrupt: AbortController): Promise<boolean> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  // Ctrl-D leaves the cursor on the question's line.
  const onEnd = (): boolean => process.stderr.write('\n')
  terminal.once('close', onEnd).on('SIGINT', () => interrupt.abort())
  try {
    return await ask(terminal, question, interrupt.signal)
  } finally {
    terminal.off('close', onEnd).close()
  }
}

async function main(): Promise<number> {
  const profile = takeProfileFlag(process.argv.slice(2))
  const tls = takeTlsFlags(profile.rest)
  const login = takeCredentialFlags(tls.rest)
  const { seeds, json, words } = leadingOptions(login.rest)
  const isHelp =
    words[0] === 'help' ||
    words[0] === 'completion' ||
    words.some((word) => /^(--help|-h|--version|-V)$/.test(word))
  let env: Environment
  try {
    env = isHelp ? process.env : await withProfile(profile.flags['--profile'], process.env)
  } catch (error) {
    printFailure(terminalOutput(json || words.includes('--json')), error)
    return exitCodeOf(error)
  }
  // A failure is reported by the first command that connects.
  const credentials = await readCredentials(login.flags, env, process.stdin.isTTY && !isHelp).then(
    (found) => () => found,
    (error: unknown) => () => {
      throw error
    },
  )
  const interactive = process.stdin.isTTY === true && process.stdout.isTTY === true
  const out = terminalOutput(json)
  const interrupt = new AbortController()
  const { signal } = interrupt
  const shell: Shell = {
    version: packageVersion(),
    out,
    env,
    seeds: seeds ?? env['EASTGUARD_SEEDS'],
    connect: (list, log) =>
      new EastGuard({
        seeds: list,
        clientName: 'eg-cli',
        credentials: credentials(),
        tls: tlsFromFlags(tls.flags, env),
        ...localityFromEnv(process.env),
        log,
      }),
    confirm: interactive ? (question) => askOnce(question, interrupt) : undefined,
  }
  const clients = new Clients(shell.connect)
  handleEarlyExits(clients, interrupt, out)
  try {
    if (words.length === 0 && interactive) return await runRepl(shell, clients)
    process.once('SIGINT', () => interrupt.abort())
    if (words.length > 0) {
      return await runCommand(shell, clients, words, { signal, stdin: process.stdin })
    }
    return await runScript(shell, clients, process.stdin, signal)
  } finally {
    await clients.close()
  }
}

process.exitCode = await main()
// Open standard input would keep the process alive.
process.stdin.destroy()
