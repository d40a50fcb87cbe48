// Adaptive concurrency limit for a coordinator's stagings. A broker failure rolls all of its
// ranges, and staging them all at once would make each time out. Fast stagings raise the limit and
// slow ones lower it.

import type { SegmentTiming } from './types.ts'

const FIRST = 16
const LEAST = 4
const MOST = 64
/** QUICK and SLOW are fractions of the staging time-out. */
const QUICK = 0.1
const SLOW = 0.3
const STEP = 0.5

export class StagingLimiter {
  private now = FIRST
  private readonly timing: SegmentTiming

  constructor(timing: SegmentTiming) {
    this.timing = timing
  }

  /** The current number of concurrent stagings allowed. */
  get count(): number {
    return Math.floor(this.now)
  }

  /** Adjusts the limit by the duration of a completed or timed-out staging. */
  took(ms: number): void {
    const { stageTimeoutMs } = this.timing
    if (ms >= stageTimeoutMs) this.now /= 2
    else if (ms >= stageTimeoutMs * SLOW) this.now -= STEP
    else if (ms <= stageTimeoutMs * QUICK) this.now += STEP
    this.now = Math.min(MOST, Math.max(LEAST, this.now))
  }
}
