// A schedule log is compacted by its index instead of by key. A job takes the segments below the
// index's horizon, and keeps the records that the index still holds.

import { firstDirtyOffset } from '../../core/metadata/compaction.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import type { ClusterTime } from '../common/wall-clocks.ts'
import { hasManySegments, inputsOf, isUrgent, type Plan, planJobs, totalBytes } from './plan.ts'

/** An upper bound on what a kept record takes beside its own bytes: a batch and an entry. */
const OVERHEAD_BYTES = 160
const SLACK_BYTES = 4096

/** The job that is due, if any. `isPaused` leaves only one that was `requested`. */
export function planScheduleLog(
  topic: Topic,
  index: ScheduleIndex | undefined,
  now: ClusterTime,
  requested: readonly number[],
  isPaused: boolean,
): Plan[] {
  if (index === undefined || index.horizon < firstDirtyOffset(topic, 0)) return []
  const heldBytes = index.heldBytes + OVERHEAD_BYTES * index.heldCount
  const isWorthwhile = (plan: Plan): boolean =>
    hasManySegments(plan) || totalBytes(inputsOf(plan)) > 2 * heldBytes + SLACK_BYTES
  return planJobs(topic, now, { stableOffsets: new Map([[0, index.horizon]]) })
    .filter((plan) => isUrgent(plan, requested) || (!isPaused && isWorthwhile(plan)))
    .map((plan) => ({ ...plan, index }))
}
