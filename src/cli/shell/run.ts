// Runs one command, prints any error and returns the exit code.

import { hostname } from 'node:os'
import type { Readable } from 'node:stream'
import { CommanderError } from 'commander'
import { DELETION_MET_TRANSACTION } from '../../client/admin/delete-records.ts'
import type { Client, ClientLog } from '../../client/api.ts'
import { EastGuardClient } from '../../client/client.ts'
import {
  EXIT_OK,
  EXIT_PIPE_CLOSED,
  exitCodeOf,
  OutputFailure,
  printFailure,
  sleepUnlessInterrupted,
  UsageError,
} from '../failure.ts'
import { runOperatorCommand } from '../operator-command.ts'
import type { Output } from '../output.ts'
import { COMMAND_CALL_TIMEOUT_MS } from '../timings.ts'
import { translateHabits } from './habits.ts'
import { buildProgram, DEFAULT_SEEDS } from './program.ts'

const EXPLAIN_AFTER_MS = 1000
const AWAITING_ATTEMPT =
  'a broker did not answer an earlier attempt at this change; waiting until that attempt can no longer take effect'

type Connect = (seeds: readonly string[], log: ClientLog) => Client

export interface Shell {
  readonly version: string
  readonly out: Output
  readonly env: Readonly<Record<string, string | undefined>>
  /** Seeds of the session; a command's own --seeds win. */
  readonly seeds: string | undefined
  readonly connect: Connect
  readonly confirm: ((question: string, signal: AbortSignal) => Promise<boolean>) | undefined
}

/** Clients by their seeds, so that a REPL or a script connects once. */
export class Clients {
  private readonly open = new Map<string, Client>()
  private readonly connect: Connect
  private readonly notes = new NotesLog()
  private closing: Promise<unknown> | undefined

  constructor(connect: Connect) {
    this.connect = connect
  }

  /** Returns the client for `seeds`. SDK warnings go to `out` from now on. */
  get(seeds: string, out?: Output): Client {
    if (out !== undefined) this.notes.out = out
    let client = this.open.get(seeds)
    if (client === undefined) {
      client = this.create(seeds)
      this.open.set(seeds, client)
    }
    return client
  }

  /** A client that the caller must close. */
  create(seeds: string): Client {
    if (seeds.includes('@')) {
      throw new UsageError('a seed is host:port, without a user or password; log in with --user')
    }
    return this.connect(
      seeds
        .split(',')
        .map((seed) => seed.trim())
        .filter((seed) => seed !== ''),
      this.notes,
    )
  }

  /** The time-out of a command is too short for the SDK to wait for this by itself. */
  async changesSettled(signal: AbortSignal): Promise<void> {
    for (const client of this.open.values())
      if (client instanceof EastGuardClient) await client.changesSettled({ signal })
  }

  async close(): Promise<void> {
    const clients = [...this.open.values()]
    this.open.clear()
    this.closing = Promise.allSettled([this.closing, ...clients.map((client) => client.close())])
    await this.closing
  }
}

export interface RunOptions {
  readonly signal: AbortSignal
  readonly stdin: Readable | undefined
  /** A prefix for error messages, such as the line number in a script. */
  readonly where?: string
  readonly atPrompt?: boolean
}

export async function runCommand(
  shell: Shell,
  clients: Clients,
  words: readonly string[],
  options: RunOptions,
): Promise<number> {
  // Detect --json before parsing, so that parse errors are JSON too.
  let out = words.includes('--json') ? shell.out.withJson() : shell.out
  const program = buildProgram(
    shell.version,
    (globals) => {
      if (globals.json === true) out = shell.out.withJson()
      const seeds = globals.seeds ?? shell.seeds ?? DEFAULT_SEEDS
      return {
        out,
        client: clients.get(seeds, out),
        clientAt: (address) => clients.get(address),
        newClient: () => clients.create(seeds),
        signal: options.signal,
        call: { signal: options.signal, timeoutMs: COMMAND_CALL_TIMEOUT_MS },
        time: { now: () => performance.now(), sleep: sleepUnlessInterrupted },
        runOperatorCommand,
        newRestartClaim: () => ({
          token: crypto.randomUUID(),
          origin: `process ${process.pid} on ${hostname()}`,
        }),
        env: shell.env,
        stdin: options.stdin,
        atPrompt: options.atPrompt === true,
        confirm: shell.confirm,
      }
    },
    (text) => shell.out.print(text),
  )
  try {
    await program.parseAsync(translateHabits(program, words), { from: 'user' })
    const explanation = setTimeout(() => out.note(AWAITING_ATTEMPT), EXPLAIN_AFTER_MS)
    await clients.changesSettled(options.signal)
    clearTimeout(explanation)
    return EXIT_OK
  } catch (error) {
    if (error instanceof CommanderError && error.exitCode === 0) return EXIT_OK
    if (options.signal.reason instanceof OutputFailure) return EXIT_PIPE_CLOSED
    printFailure(out, error, options.where)
    return exitCodeOf(error)
  }
}

/**
 * Prints SDK warnings and errors, dropping consecutive duplicates. Clients outlive commands, so
 * `out` is set to the output of the running command. --json leaves out the notices of retries,
 * which end in a result or an error anyway.
 */
class NotesLog {
  out: Output | undefined
  private last = ''

  debug(): void {}
  info(): void {}
  warn(message: string): void {
    // delete-records prints its own warning, with the counts.
    if (message === this.last || message === DELETION_MET_TRANSACTION) return
    this.last = message
    if (this.out?.json === true && !message.includes('retrying')) this.out.warn(message)
    else this.out?.note(message)
  }
  error(message: string): void {
    this.warn(message)
  }
}
