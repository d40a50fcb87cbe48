// Bounds broker calls, whose own timeouts may be longer than a Walrus client waits.

import { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/sleep.ts'
import type { Clock } from '../../ports/clock.ts'

/** Leaves time to deliver the error within five seconds. */
export const REQUEST_TIMEOUT_MS = 4500
const ATTEMPT_MS = 1500
const RETRY_MS = 50

export class Deadline {
  private readonly clock: Clock
  /** On the monotonic clock. */
  readonly at: number

  constructor(clock: Clock, at: number) {
    this.clock = clock
    this.at = at
  }

  get remainingMs(): number {
    return Math.max(0, Math.floor(this.at - this.clock.monotonic()))
  }

  /** Rejects with TIMEOUT if `work` is late. The work itself continues. */
  limit<T>(waitingFor: string, work: Promise<T>, ms: number = this.remainingMs): Promise<T> {
    return new Promise((resolve, reject) => {
      const timer = this.clock.after(ms, () => reject(timedOut(waitingFor)))
      work.finally(() => timer.cancel()).then(resolve, reject)
    })
  }

  /** Repeats an idempotent call that fails with a retriable error or gets no response. */
  async retry<T>(waitingFor: string, call: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await this.limit(waitingFor, call(), Math.min(ATTEMPT_MS, this.remainingMs))
      } catch (error) {
        const retriable = error instanceof EastGuardError && error.retriable
        if (!retriable || this.remainingMs <= RETRY_MS) throw error
        await sleep(this.clock, RETRY_MS)
      }
    }
  }
}

export function timedOut(waitingFor: string): EastGuardError {
  return new EastGuardError('TIMEOUT', `timed out waiting for ${waitingFor}`, { retriable: true })
}
