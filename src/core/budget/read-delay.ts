// Derives from the event loop's load how long a reader at the end of the log waits between responses.
//
// The delay itself lowers the load. It therefore begins only at saturation, but keeps rising while the
// loop is busy, and falls slowly once the loop has time to spare.

import { BUSY, SATURATED } from '../placement/relief-planner.ts'
import { ACTIVITY_MEMORY_MS } from './timings.ts'

const RELAXED = 0.5
/** Shares of the limit per second. The fall is that of an idle loop; it is 0 at RELAXED. */
const RISE = 1
const FALL = 0.5

export class ReadDelayControl {
  /** The delay, as a share of its limit. */
  share = 0
  /** Averaged, so that one pause of the process starts no delay. */
  private load = 0

  /** `load` is the share of the period for which the loop was busy. */
  onPeriod(ms: number, load: number): void {
    this.load = load + (this.load - load) * Math.exp(-ms / ACTIVITY_MEMORY_MS)
    const seconds = ms / 1000
    if (this.load >= (this.share > 0 ? BUSY : SATURATED))
      this.share = Math.min(1, this.share + RISE * seconds)
    else if (this.load < RELAXED)
      this.share = Math.max(0, this.share - FALL * seconds * (1 - this.load / RELAXED))
  }
}
