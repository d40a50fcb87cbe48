// Derives from the event loop's load how long a reader at the end of the log waits between responses.
//
// The delay itself lowers the load. It therefore rises quickly at saturation, but falls slowly until
// the loop has time to spare. It always falls, or a short peak would leave it on.

import { SATURATED } from '../../model/limits.ts'
import { ACTIVITY_MEMORY_MS } from './timings.ts'

const RELAXED = 0.5
/** Shares of the limit per second. */
const RISE = 1
const FALL = 1 / 30
/** The further fall of an idle loop. It shrinks to 0 at RELAXED. */
const IDLE_FALL = 0.5

export class ReadDelayControl {
  /** The delay, as a share of its limit. */
  share = 0
  /** Averaged, so that one pause of the process starts no delay. */
  private load = 0

  /** `load` is the share of the period for which the loop was busy. */
  onPeriod(ms: number, load: number): void {
    this.load = load + (this.load - load) * Math.exp(-ms / ACTIVITY_MEMORY_MS)
    const fall = FALL + IDLE_FALL * Math.max(0, 1 - this.load / RELAXED)
    const change = ((this.load >= SATURATED ? RISE : -fall) * ms) / 1000
    this.share = Math.min(1, Math.max(0, this.share + change))
  }
}
