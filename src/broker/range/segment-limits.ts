// The size and age at which an open segment rolls. Retention and compaction work on sealed segments
// only, so their limits can make a segment roll before `segment_bytes` and `segment_ms`.

import type { Topic } from '../../core/metadata/types.ts'
import { compactionLagLimit, compactionPolicy, retentionLimits } from '../../model/topic/policy.ts'

/** The open segments of a topic hold at most this share of `retention_bytes`. */
const RETENTION_SHARE = 0.25
/** Earlier rolls would cost more than they gain. */
const EARLY_ROLL_BYTES_MIN = 256 * 1024
const EARLY_ROLL_MS_MIN = 250
const LAG_SHARE_MIN = 0.05
/** Each roll pauses writes, so after a burst of this many, early rolls by size are spaced out. */
const EARLY_ROLLS_BURST = 32
const EARLY_ROLL_INTERVAL_MS = 1000

export interface SegmentLimits {
  /** Below `segment_bytes`, an EarlyRollBudget applies. */
  readonly bytes: number
  /** Counted from the first entry. */
  readonly ms: number
  /** The age limit is a deadline, which cannot wait for the next write or retention check. */
  readonly needsTimer: boolean
}

export function segmentLimits({ policy, active }: Topic): SegmentLimits {
  const { retentionBytes } = retentionLimits(policy)
  const shareBytes = Math.max(
    EARLY_ROLL_BYTES_MIN,
    (retentionBytes * RETENTION_SHARE) / active.length,
  )
  // Half of the time between the two lags is left for settling and for the job.
  const maxMs = compactionLagLimit(policy)
  const lagMs = Math.max(
    (maxMs - compactionPolicy(policy).minCompactionLagMs) / 2,
    maxMs * LAG_SHARE_MIN,
  )
  return {
    bytes: retentionBytes < 0 ? policy.segmentBytes : Math.min(policy.segmentBytes, shareBytes),
    ms: Math.min(policy.segmentMs, Math.max(EARLY_ROLL_MS_MIN, lagMs)),
    needsTimer: Number.isFinite(lagMs),
  }
}

/** A token bucket for the rolls of one range. */
export class EarlyRollBudget {
  /** When the bucket is full again. */
  private fullAtMs = -Infinity

  /** Takes a roll from the budget, if it has one. */
  take(nowMs: number): boolean {
    if (this.fullAtMs - nowMs > (EARLY_ROLLS_BURST - 1) * EARLY_ROLL_INTERVAL_MS) return false
    this.fullAtMs = Math.max(this.fullAtMs, nowMs) + EARLY_ROLL_INTERVAL_MS
    return true
  }
}
