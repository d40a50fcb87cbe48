// Adaptive concurrency limit for a coordinator's stagings. A broker failure rolls all of its
// ranges, and staging them all at once would make each time out. Fast stagings raise the limit and
// slow ones lower it. Small ones that share their syncs take about as long however many there are,
// so only their time-outs lower it.

import type { SegmentTiming } from './types.ts'

const INITIAL_LIMIT = 16
const MIN = 4
const MAX = 64
const SHARED_SYNCS_MAX = 256
/** QUICK and SLOW are fractions of the staging time-out. */
const QUICK = 0.1
const SLOW = 0.3
const STEP = 0.5

export class StagingLimiter {
  private limit = INITIAL_LIMIT
  private readonly timing: SegmentTiming

  constructor(timing: SegmentTiming) {
    this.timing = timing
  }

  /** The current number of concurrent stagings allowed. */
  get count(): number {
    return Math.floor(this.limit)
  }

  /** Adjusts the limit by the duration of a completed or timed-out staging. */
  recordDuration(ms: number, sharesSyncs: boolean): void {
    const { stageTimeoutMs } = this.timing
    if (ms >= stageTimeoutMs) this.limit /= 2
    else if (sharesSyncs) this.limit++
    else if (ms >= stageTimeoutMs * SLOW) this.limit -= STEP
    else if (ms <= stageTimeoutMs * QUICK) this.limit += STEP
    this.limit = Math.min(sharesSyncs ? SHARED_SYNCS_MAX : MAX, Math.max(MIN, this.limit))
  }
}
