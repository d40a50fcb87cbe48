// The highest recent sample, in constant space. A sample is remembered for one to two windows.

export class RecentPeak {
  private readonly windowMs: number
  private window = 0
  private current = 0
  private previous = 0

  constructor(windowMs: number) {
    this.windowMs = windowMs
  }

  /** Adds a sample and returns the peak. */
  record(sample: number, nowMs: number): number {
    const window = Math.floor(nowMs / this.windowMs)
    if (window !== this.window) {
      this.previous = window === this.window + 1 ? this.current : 0
      this.current = 0
      this.window = window
    }
    this.current = Math.max(this.current, sample)
    return Math.max(this.current, this.previous)
  }
}
