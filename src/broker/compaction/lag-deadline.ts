// Computes when `max_compaction_lag_ms` makes a job due. The leader rolls a segment halfway between
// the minimum and the maximum compaction lag (range/segment-limits.ts), so a job that starts on
// time has the other half to finish.

import type { Topic } from '../../core/metadata/types.ts'
import { compactionLagLimit, compactionPolicy } from '../../model/topic/policy.ts'
import { ageOf, type ClusterTime } from '../common/wall-clocks.ts'
import { segmentTimes } from '../maintenance/segment-times.ts'
import type { RangePlan } from './plan.ts'
import { COMPACTION_SKEW_MS_MAX } from './timings.ts'

export interface LagDeadline {
  /** The time until a job should start; negative if it is due. */
  readonly dueInMs: number
  /** The time until even the newest record of a segment is past the lag; negative if it is. */
  readonly missedInMs: number
}

const NONE: LagDeadline = { dueInMs: Infinity, missedInMs: Infinity }

/** The earliest deadline among the sealed, uncompacted inputs. */
export function lagDeadline(
  topic: Topic,
  ranges: readonly Pick<RangePlan, 'range' | 'inputs'>[],
  now: ClusterTime,
): LagDeadline {
  const maxMs = compactionLagLimit(topic.policy)
  if (maxMs === Infinity) return NONE
  const { minCompactionLagMs: minMs } = compactionPolicy(topic.policy)
  const timeOf = segmentTimes(topic, now.latestMs)
  let { dueInMs, missedInMs } = NONE
  for (const { range, inputs } of ranges) {
    const oldest = inputs.findIndex(
      ({ generation, endEntry = 0 }) => generation === undefined && endEntry > 0,
    )
    if (oldest < 0) continue
    const { openedMs, sealedMs = now.latestMs } = timeOf(range, oldest)
    // The clock skew is added, because a plan measures the minimum lag by the earliest clock and
    // would leave the segment out if the job started sooner.
    const skewMs = minMs > 0 ? now.latestMs - sealedMs - ageOf(sealedMs, now) : 0
    const eligibleAtMs = sealedMs + minMs + Math.min(COMPACTION_SKEW_MS_MAX, Math.max(0, skewMs))
    const dueAtMs = Math.max(openedMs + (minMs + maxMs) / 2, eligibleAtMs)
    dueInMs = Math.min(dueInMs, dueAtMs - now.latestMs)
    missedInMs = Math.min(missedInMs, sealedMs + maxMs - now.latestMs)
  }
  return { dueInMs, missedInMs }
}
