// An aligned periodic timer that slows down while its owner is idle. Wake-ups, rather than the work
// done in them, are most of an idle broker's CPU time.

import type { Clock, Timer } from '../../ports/clock.ts'
import { afterPendingIo } from './after-pending-io.ts'

export interface AdaptiveTickerOptions {
  readonly clock: Clock
  readonly busyMs: number
  /** A multiple of `busyMs`. */
  readonly idleMs: number
  /** Returns whether the owner is busy. `lateMs` is how long this tick was overdue. */
  tick(lateMs: number): boolean
}

export class AdaptiveTicker {
  private readonly options: AdaptiveTickerOptions
  private timer: Timer | undefined
  private dueMs = Number.POSITIVE_INFINITY
  private stopped = false

  constructor(options: AdaptiveTickerOptions) {
    this.options = options
  }

  /** Starts the ticker, or brings its next tick forward to the busy interval. */
  wake(): void {
    this.schedule(this.options.busyMs)
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
  }

  private schedule(everyMs: number): void {
    const { clock, busyMs, idleMs } = this.options
    const nowMs = clock.monotonic()
    // The margin keeps a late tick from being followed immediately by another.
    const dueMs = Math.ceil((nowMs + busyMs / 2) / everyMs) * everyMs
    if (this.stopped || dueMs >= this.dueMs) return
    this.timer?.cancel()
    this.dueMs = dueMs
    this.timer = afterPendingIo(clock, dueMs - nowMs, () => {
      this.dueMs = Number.POSITIVE_INFINITY
      this.schedule(this.options.tick(clock.monotonic() - dueMs) ? busyMs : idleMs)
    })
  }
}
