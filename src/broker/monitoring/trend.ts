// Detects a value whose mean rises in consecutive one-minute windows.

import { TREND_WINDOW_MS } from './timings.ts'

export class Trend {
  /** The number of consecutive completed windows with a higher mean than the one before. */
  rises = 0
  private window: number | undefined
  private previousMean = Number.POSITIVE_INFINITY
  private sum = 0
  private count = 0

  add(value: number, nowMs: number): void {
    const window = Math.floor(nowMs / TREND_WINDOW_MS)
    if (window !== this.window && this.count > 0) {
      const mean = this.sum / this.count
      this.rises = mean > this.previousMean ? this.rises + 1 : 0
      this.previousMean = mean
      this.sum = 0
      this.count = 0
    }
    this.window = window
    this.sum += value
    this.count++
  }
}
