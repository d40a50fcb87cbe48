// The rate limit shared by all scrub passes on a broker, and their other waits.

import type { Clock, Timer } from '../../ports/clock.ts'

/** Unused allowance is kept this long, so that time spent reading counts towards the wait. */
const BURST_MS = 100

export class ScrubPacer {
  stopped = false
  private readonly clock: Clock
  private readonly bytesPerSecond: number
  private readonly sleepers = new Map<Timer, () => void>()
  private nextReadMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, bytesPerSecond: number) {
    this.clock = clock
    this.bytesPerSecond = bytesPerSecond
  }

  /** Accounts for bytes that were read and resolves when the next read may start. */
  consume(bytes: number): Promise<void> {
    return this.sleep(this.delayAfter(bytes))
  }

  /** Like `consume`, for a caller that waits by itself. */
  delayAfter(bytes: number): number {
    const now = this.clock.monotonic()
    const costMs = (1000 * bytes) / this.bytesPerSecond
    this.nextReadMs = Math.max(this.nextReadMs, now - BURST_MS) + costMs
    return Math.ceil(this.nextReadMs - now)
  }

  /** Always yields to the event loop. Resolves early when the broker stops. */
  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => {
      if (this.stopped || ms <= 0) return this.clock.nextTurn(resolve)
      const timer = this.clock.after(ms, () => {
        this.sleepers.delete(timer)
        resolve()
      })
      this.sleepers.set(timer, resolve)
    })
  }

  stop(): void {
    this.stopped = true
    for (const [timer, wake] of this.sleepers) {
      timer.cancel()
      wake()
    }
    this.sleepers.clear()
  }
}
