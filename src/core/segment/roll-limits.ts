// Adaptive limits on the rolls and stagings that a coordinator runs at once.
//
// A broker failure rolls all of its ranges, and staging them all at once would make each time out.
// Small stagings share their syncs and take about as long however many there are, so only their
// time-outs lower the limit on stagings.
//
// Many rolls share their messages and syncs, but each then waits for all the others. On brokers that
// are short of CPU they would all time out, and would delay the heartbeats that keep the coordinator
// elected. Small stagings move almost no data, so their duration measures that wait.

import { AdaptiveLimit } from '../../base/limits/adaptive-limit.ts'
import type { SegmentTiming } from './types.ts'

const SMALL_STAGINGS_MAX = 256

export class RollLimits {
  readonly rolls: AdaptiveLimit
  readonly stagings: AdaptiveLimit
  private readonly stageTimeoutMs: number

  constructor({ frozenTimeoutMs, stageTimeoutMs }: SegmentTiming) {
    this.stageTimeoutMs = stageTimeoutMs
    this.rolls = new AdaptiveLimit({
      initial: 256,
      min: 48,
      max: 512,
      quickMs: frozenTimeoutMs * 0.1,
      slowMs: frozenTimeoutMs * 0.2,
    })
    this.stagings = new AdaptiveLimit({
      initial: 16,
      min: 4,
      max: 64,
      quickMs: stageTimeoutMs * 0.1,
      slowMs: stageTimeoutMs * 0.3,
    })
  }

  /** For a staging that has completed or timed out. */
  recordStaging(ms: number, isSmall: boolean): void {
    const { rolls, stagings } = this
    const max = isSmall ? SMALL_STAGINGS_MAX : undefined
    if (ms >= this.stageTimeoutMs) stagings.adjust((limit) => limit / 2, max)
    else if (isSmall) stagings.adjust((limit) => limit + 1, max)
    else stagings.recordDuration(ms)
    if (isSmall) rolls.recordDuration(ms)
  }
}
