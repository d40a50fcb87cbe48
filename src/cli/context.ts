// The dependencies of an eg-cli command.

import type { Readable } from 'node:stream'
import type { CallOptions, Client } from '../client/api.ts'
import type { RestartClaim } from '../model/cluster/restart-lock.ts'
import type { runOperatorCommand } from './operator-command.ts'
import type { Output } from './output.ts'

export interface CommandContext {
  readonly out: Output
  readonly client: Client
  /** A client whose seed is the broker at this `host:port`. The session closes it. */
  readonly clientAt: (address: string) => Client
  /** A further client with the same seeds and its own connections. The command closes it. */
  readonly newClient: () => Client
  /** Options for admin calls: the interrupt signal and a short timeout. */
  readonly call: CallOptions
  /** Fires when the user interrupts the command. */
  readonly signal: AbortSignal
  /** The monotonic time of procedures that wait for the cluster. `sleep` rejects with ABORTED. */
  readonly time: { now(): number; sleep(ms: number, signal: AbortSignal): Promise<void> }
  readonly runOperatorCommand: typeof runOperatorCommand
  /** A new token, and the process that runs this command. */
  readonly newRestartClaim: () => RestartClaim
  readonly env: Readonly<Record<string, string | undefined>>
  /** Input for `produce` and `apply`; undefined in the REPL and scripts, which read commands from it. */
  readonly stdin: Readable | undefined
  /** True when the command was typed at the interactive prompt. */
  readonly atPrompt: boolean
  /** Asks for confirmation; rejects with ABORTED on the signal. Undefined without a terminal. */
  readonly confirm: ((question: string, signal: AbortSignal) => Promise<boolean>) | undefined
}
