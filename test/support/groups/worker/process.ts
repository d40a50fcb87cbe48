// Starts main.ts and reports the records that it processes.

import { type ChildProcess, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { within } from '../../time.ts'

const MAIN = fileURLToPath(new URL('main.js', import.meta.url))
export const WAIT_MS = 120_000

export class WorkerProcess {
  readonly child: ChildProcess
  records = 0

  constructor(
    args: readonly string[],
    onRecord?: (partition: number, offset: number, epoch: number) => void,
  ) {
    const child = spawn(process.execPath, [MAIN, ...args], { stdio: ['pipe', 'pipe', 'inherit'] })
    this.child = child
    createInterface({ input: child.stdout }).on('line', (line) => {
      const [partition, offset, epoch] = line.split(' ')
      this.records++
      onRecord?.(Number(partition), Number(offset), Number(epoch))
    })
  }

  /** Resolves when the worker has processed another record. */
  async progress(): Promise<void> {
    const before = this.records
    await within(WAIT_MS, 'the worker processes a record', () => {
      if (this.child.exitCode !== null) throw new Error('the worker has failed')
      return this.records > before
    })
  }

  kill(): void {
    this.child.kill('SIGKILL')
  }
}
