// Ends eg-cli when its output is closed or it gets SIGTERM or SIGHUP. The clients are closed first,
// so that a consumer leaves its group and the next one need not wait for its session to expire.

import { setTimeout } from 'node:timers/promises'
import { exitCodeOf, OutputFailure, printFailure } from '../failure.ts'
import type { Output } from '../output.ts'
import type { Clients } from './run.ts'

/** An unreachable cluster must not keep the process alive. */
const CLOSE_WITHIN_MS = 3000

export function handleEarlyExits(clients: Clients, interrupt: AbortController, out: Output): void {
  let stopping = false
  const stop = async (reason: Error | undefined, exit: () => void): Promise<void> => {
    if (stopping) return
    stopping = true
    interrupt.abort(reason)
    await Promise.race([clients.close(), setTimeout(CLOSE_WITHIN_MS)])
    exit()
  }
  for (const stream of [process.stdout, process.stderr]) {
    stream.on('error', (error: Error) => {
      if (!stopping && stream === process.stdout) printFailure(out, error)
      void stop(new OutputFailure(error.message), () => process.exit(exitCodeOf(error)))
    })
  }
  for (const signal of ['SIGTERM', 'SIGHUP'] as const) {
    process.once(signal, () => {
      void stop(undefined, () => {
        if (signal === 'SIGTERM' && process.stdin.isRaw) process.stdin.setRawMode(false)
        // Without a listener the signal now has its default effect, which the parent expects.
        process.kill(process.pid, signal)
      })
    })
  }
}
