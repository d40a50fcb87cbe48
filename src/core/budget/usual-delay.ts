// Judges a delay against what it is without background work. A fixed threshold would suit only one
// disk, and would hold back the work on a slow one for no gain.

/** Windows that are remembered. A lasting change becomes usual after half as many. */
const SAMPLES_MAX = 128
/** A delay is high above this multiple of the usual one, plus the margin. */
const HIGH_FACTOR = 1.5

export class UsualDelay {
  private readonly marginMs: number
  private readonly samples: number[] = []
  private next = 0
  /** The median of the samples, or 0 without any. */
  private usualMs = 0

  constructor(marginMs: number) {
    this.marginMs = marginMs
  }

  /**
   * Returns whether a window's delay is high. `isQuiet`: there was no background work that could
   * have yielded, so the delay has another cause.
   */
  judge(delayMs: number, isQuiet: boolean): boolean {
    const isHigh = delayMs > HIGH_FACTOR * this.usualMs + this.marginMs
    // Without the second case, work that never pauses would keep an outdated value.
    if (isQuiet || 2 * delayMs < this.usualMs) this.add(delayMs)
    return isHigh
  }

  private add(delayMs: number): void {
    this.samples[this.next] = delayMs
    this.next = (this.next + 1) % SAMPLES_MAX
    this.usualMs = this.samples.toSorted((a, b) => a - b)[this.samples.length >> 1] as number
  }
}
