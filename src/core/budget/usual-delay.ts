// Judges a delay against what it is without background work. A fixed threshold would suit only one
// disk, and would hold back the work on a slow one for no gain. So would one based on the median:
// on a shared volume, a fifth of all windows can be several times slower than that.

const SAMPLES_MAX = 128
/**
 * The usual delay is this quantile of the samples. The budget stops growing if a tenth of the windows
 * count as delayed, so ordinary stalls must stay well below that share.
 */
const QUANTILE = 0.95
/** After this many windows below half the median, the samples are discarded. */
const FASTER_IN_A_ROW_MAX = 20
/** A delay is high above this multiple of the usual one, plus the margin. */
const HIGH_FACTOR = 1.5

export class UsualDelay {
  private readonly marginMs: number
  private readonly samples: number[] = []
  private next = 0
  /** Both are 0 without samples. */
  private usualMs = 0
  private medianMs = 0
  private fasterInARow = 0

  constructor(marginMs: number) {
    this.marginMs = marginMs
  }

  /**
   * Returns whether a window's delay is high. `isQuiet`: there was no background work that could
   * have yielded, so the delay has another cause.
   */
  judge(delayMs: number, isQuiet: boolean): boolean {
    const isHigh = delayMs > HIGH_FACTOR * this.usualMs + this.marginMs
    // Work that never pauses would otherwise keep outdated samples.
    this.fasterInARow = 2 * delayMs < this.medianMs ? this.fasterInARow + 1 : 0
    const isOutdated = this.fasterInARow === FASTER_IN_A_ROW_MAX
    if (isOutdated) [this.samples.length, this.next] = [0, 0]
    if (isQuiet || isOutdated) this.add(delayMs)
    return isHigh
  }

  private add(delayMs: number): void {
    this.samples[this.next] = delayMs
    this.next = (this.next + 1) % SAMPLES_MAX
    const sorted = this.samples.toSorted((a, b) => a - b)
    this.usualMs = sorted[Math.floor(QUANTILE * sorted.length)] as number
    this.medianMs = sorted[sorted.length >> 1] as number
  }
}
