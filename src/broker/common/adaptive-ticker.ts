// A periodic task for failure detection that slows down while its owner is idle. Wake-ups, rather
// than the work done in them, are most of an idle broker's CPU time.

import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'

export interface AdaptiveTickerOptions {
  readonly scope: Scope
  readonly busyMs: number
  /** A multiple of `busyMs`. */
  readonly idleMs: number
  /** Returns whether the owner is busy. `lateMs` is how long this tick was overdue. */
  tick(lateMs: number): boolean
}

export class AdaptiveTicker {
  private readonly options: AdaptiveTickerOptions
  private readonly task: PeriodicTask

  constructor(options: AdaptiveTickerOptions) {
    const { scope, busyMs, idleMs } = options
    this.options = options
    this.task = new PeriodicTask(scope, { detectsFailures: true }, (lateMs) =>
      this.tickAtMultipleOf(options.tick(lateMs) ? busyMs : idleMs),
    )
  }

  /** Starts the ticker, or brings its next tick forward to the busy interval. */
  wake(): void {
    this.tickAtMultipleOf(this.options.busyMs)
  }

  private tickAtMultipleOf(intervalMs: number): void {
    const { scope, busyMs } = this.options
    // The margin keeps a late tick from being followed immediately by another.
    const earliestMs = scope.clock.monotonic() + busyMs / 2
    this.task.runBy(Math.ceil(earliestMs / intervalMs) * intervalMs)
  }
}
