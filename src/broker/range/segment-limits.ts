// The size and age at which an open segment rolls. Retention and compaction work on sealed segments
// only, so their limits can make a segment roll before `segment_bytes` and `segment_ms`.

import type { Topic } from '../../core/metadata/types.ts'
import { compactionLagLimit, compactionPolicy, retentionLimits } from '../../model/policy.ts'

/** The open segments of a topic hold at most this share of `retention_bytes`. */
const RETENTION_SHARE = 0.25
/** Earlier rolls would cost more than they gain. */
const EARLY_ROLL_BYTES_MIN = 256 * 1024
const EARLY_ROLL_MS_MIN = 250

export interface SegmentLimits {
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
  const lagMs = (compactionLagLimit(policy) - compactionPolicy(policy).minCompactionLagMs) / 2
  return {
    bytes: retentionBytes < 0 ? policy.segmentBytes : Math.min(policy.segmentBytes, shareBytes),
    ms: Math.min(policy.segmentMs, Math.max(EARLY_ROLL_MS_MIN, lagMs)),
    needsTimer: Number.isFinite(lagMs),
  }
}
