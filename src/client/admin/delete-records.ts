// Checks the position of Admin.deleteRecords, and applies its plan.

import type { Deadline } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import type { TrimPosition } from '../../model/plan/trim.ts'
import type { TrimPlan } from '../../model/plan/types.ts'
import { deleteRecords } from '../../wire/native/records.ts'
import type { TrimmedPartition } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { hasFields, invalidArgument, wholeArgument } from '../validation/arguments.ts'
import { offsetAtArgument } from './arguments.ts'

export const DELETION_MET_TRANSACTION =
  'deleteRecords reached an open transaction; see heldBack and deletedUnstable in its result'

export function trimPositionArgument(before: unknown): TrimPosition {
  if (hasFields(before) && 'previewed' in before) return { previewed: planIn(before['previewed']) }
  const isOffset =
    typeof before === 'number' ||
    typeof before === 'bigint' ||
    (typeof before === 'string' && /^\d+$/.test(before))
  if (!isOffset) return offsetAtArgument(before)
  return { offset: wholeArgument('the offset', before, Number.MAX_SAFE_INTEGER) }
}

function planIn(value: unknown): TrimPlan {
  const { topicId, partitions } = hasFields(value) ? value : ({} as Record<string, unknown>)
  const isCut = (cut: unknown): boolean =>
    hasFields(cut) &&
    [cut['partition'], cut['offset']].every((n) => Number.isSafeInteger(n) && Number(n) >= 0)
  if (typeof topicId === 'string' && Array.isArray(partitions) && partitions.every(isCut))
    return { topicId, partitions }
  throw invalidArgument('previewed', value, 'the result of a dry run of deleteRecords is needed')
}

export async function applyTrim(
  cluster: Cluster,
  topic: string,
  { topicId, partitions: cuts }: TrimPlan,
  deadline: Deadline,
): Promise<readonly TrimmedPartition[]> {
  const what = `deleting records of '${topic}'`
  const starts: TrimmedPartition[] = []
  const byPartition = new Map(cuts.map(({ start: _start, ...cut }) => [cut.partition, cut]))
  for (let i = 0; i < cuts.length; i += REQUEST_PARTITIONS_MAX) {
    const partitions = cuts.slice(i, i + REQUEST_PARTITIONS_MAX)
    const request = { topicId: topicId as TopicId, partitions }
    const response = await cluster.call(what, deleteRecords, request, deadline)
    for (const start of response.partitions)
      starts.push({ ...byPartition.get(start.partition), ...start, timestamp: -1 })
  }
  const heldBack = starts.reduce((sum, each) => sum + (each.heldBack ?? 0), 0)
  const deletedUnstable = starts.reduce((sum, each) => sum + (each.deletedUnstable ?? 0), 0)
  if (heldBack + deletedUnstable > 0)
    cluster.ports.log.warn(DELETION_MET_TRANSACTION, { topic, heldBack, deletedUnstable })
  return starts
}
