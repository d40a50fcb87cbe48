// The REPL, with persistent history and completion of commands, options and topic names.

import { readFileSync, writeFileSync } from 'node:fs'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { createInterface, type Interface } from 'node:readline'
import { mayHoldSecret } from '../credentials.ts'
import { EXIT_OK, printFailure, UsageError } from '../failure.ts'
import { ask } from './ask.ts'
import { buildProgram, completions, DEFAULT_SEEDS } from './program.ts'
import { type Clients, runCommand, type Shell } from './run.ts'
import { quoteWord, splitPromptWords } from './words.ts'

const HISTORY_LINES = 1000
const PROMPT = 'eastguard> '
const COMPLETION_TIMEOUT_MS = 1000

/** Resolves when the user exits, with the exit code of the first failed command or 0. */
export async function runRepl(shell: Shell, clients: Clients): Promise<number> {
  const historyPath = shell.env['EASTGUARD_HISTORY'] ?? join(homedir(), '.eastguard_history')
  const repl = createInterface({
    input: process.stdin,
    output: process.stdout,
    prompt: PROMPT,
    history: readHistory(historyPath),
    historySize: HISTORY_LINES,
    removeHistoryDuplicates: true,
    completer: (line: string, done: (error: null, result: [string[], string]) => void) => {
      complete(shell, clients, line).then(
        (result) => done(null, result),
        () => done(null, [[], line]),
      )
    },
  })
  let history: readonly string[] = []
  repl.on('history', (lines: string[]) => {
    history = lines.filter((line) => !mayHoldSecret(line))
  })
  process.stdout.write("EastGuard. 'help' lists the commands, 'exit' leaves.\n")
  const exitCode = await promptLoop(shell, clients, repl)
  repl.close()
  if (history.length > 0) writeHistory(historyPath, history)
  return exitCode
}

async function promptLoop(shell: Shell, clients: Clients, repl: Interface): Promise<number> {
  let exitCode = EXIT_OK
  let running: AbortController | undefined
  repl.on('SIGINT', () => {
    if (running !== undefined) running.abort()
    else {
      process.stdout.write("\n(Ctrl-D or 'exit' leaves)\n")
      repl.prompt()
    }
  })
  const interactive: Shell = {
    ...shell,
    confirm: (question, signal) => ask(repl, question, signal),
  }
  repl.prompt()
  for await (const line of repl) {
    const words = wordsOf(shell, line)
    if (words?.[0] === 'exit' || words?.[0] === 'quit') break
    if (words !== undefined && words.length > 0) {
      running = new AbortController()
      const { signal } = running
      const code = await runCommand(interactive, clients, words, {
        signal,
        stdin: undefined,
        atPrompt: true,
      })
      exitCode ||= code
      running = undefined
    }
    repl.prompt()
  }
  return exitCode
}

function wordsOf(shell: Shell, line: string): string[] | undefined {
  try {
    return splitPromptWords(line)
  } catch (error) {
    printFailure(shell.out, new UsageError((error as Error).message))
    return undefined
  }
}

async function complete(shell: Shell, clients: Clients, line: string): Promise<[string[], string]> {
  const words = line.trimStart().split(/\s+/)
  const last = words.at(-1) ?? ''
  const command = words.length > 1 ? words[0] : undefined
  const program = buildProgram(
    shell.version,
    () => {
      throw new UsageError('commands cannot run during completion')
    },
    () => {},
  )
  const candidates = completions(program, command)
  const takesTopic = command !== undefined && command !== 'create-topic' && command !== 'help'
  if (takesTopic && !last.startsWith('-')) {
    const client = clients.get(shell.seeds ?? DEFAULT_SEEDS)
    const topics = await client.admin().listTopics({ timeoutMs: COMPLETION_TIMEOUT_MS })
    candidates.push(...topics.map(quoteWord))
  }
  return [candidates.filter((candidate) => candidate.startsWith(last)), last]
}

/** Newest first, as readline has it; the file has the oldest first. */
function readHistory(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').split('\n').filter(Boolean).toReversed()
  } catch {
    return []
  }
}

function writeHistory(path: string, history: readonly string[]): void {
  try {
    writeFileSync(path, `${history.toReversed().join('\n')}\n`, { mode: 0o600 })
  } catch {
    // Saving the history is best effort.
  }
}
