// Starts main.ts, and records its calls and how it ends.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { loginAs } from '../../../support/deployment.ts'
import { WAIT_MS } from '../../../support/groups/worker/process.ts'
import { within } from '../../../support/time.ts'
import type { Call, WorkerHistory } from './history.ts'

const MAIN = fileURLToPath(new URL('main.js', import.meta.url))
/** The warnings with which the SDK says that a hand-over may repeat records. */
const UNCLEAN = /could not commit|was evicted/

export class Worker implements WorkerHistory {
  readonly calls: (Call & { readonly crashes: number })[] = []
  readonly child: ChildProcess
  private log = ''
  private exit: number | string | null | undefined

  constructor(args: readonly string[]) {
    const env = { ...process.env, ...loginAs('service').env }
    const child = spawn(process.execPath, [MAIN, ...args], { env })
    this.child = child
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [value = '', epoch, crashes] = line.split(' ')
      this.calls.push({ value, epoch: Number(epoch), crashes: Number(crashes) })
    })
    child.stderr.on('data', (chunk) => {
      this.log += String(chunk)
    })
    child.on('close', (code, signal) => {
      this.exit = code ?? signal
    })
  }

  get isClean(): boolean {
    return this.exit === 0 && !UNCLEAN.test(this.log)
  }

  /** Resolves when its next call is running. */
  async busy(): Promise<void> {
    const before = this.calls.length
    await this.until('makes a call', () => this.calls.length > before)
  }

  async end(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const wasRunning = this.child.kill(signal)
    await this.until(
      `ends at ${signal}`,
      () => wasRunning && this.exit === (signal === 'SIGTERM' ? 0 : signal),
    )
  }

  private async until(what: string, holds: () => boolean): Promise<void> {
    const describe = (): string => `a worker ${what}:\n${this.log.slice(-3000)}`
    await within(WAIT_MS, describe, () => holds() || this.exit !== undefined)
    if (!holds()) throw new Error(`exit ${this.exit} while waiting until ${describe()}`)
  }
}
