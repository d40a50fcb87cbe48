// Adaptive limit on the rolls that a coordinator runs at once. Many rolls share their messages and
// syncs, but each then waits for all the others. On brokers that are short of CPU they would all
// time out, and would delay the heartbeats that keep the coordinator elected. Small stagings move
// almost no data, so their duration measures that wait.

import type { SegmentTiming } from './types.ts'

const INITIAL_LIMIT = 256
const MIN = 48
const MAX = 512
/** QUICK and SLOW are fractions of the time that a frozen leader waits for its roll. */
const QUICK = 0.1
const SLOW = 0.2
/** A full round of slow stagings halves the limit. */
const STEP = 0.5

export class RollLimiter {
  private limit = INITIAL_LIMIT
  private readonly timing: SegmentTiming

  constructor(timing: SegmentTiming) {
    this.timing = timing
  }

  /** The current number of concurrent rolls allowed. */
  get count(): number {
    return Math.floor(this.limit)
  }

  /** Adjusts the limit by the duration of a small staging. */
  recordDuration(ms: number): void {
    const { frozenTimeoutMs } = this.timing
    if (ms >= frozenTimeoutMs * SLOW) this.limit = Math.max(MIN, this.limit - STEP)
    else if (ms <= frozenTimeoutMs * QUICK) this.limit = Math.min(MAX, this.limit + STEP)
  }
}
