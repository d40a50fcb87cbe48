// Implements Admin.deleteRecords. A time or 'latest' is resolved to offsets first, and the topic is
// named by id, so a retry cannot delete records that were written in the meantime.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { backlogOf } from '../../model/group/lag.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { checkTrimTime } from '../../model/topic/position-time.ts'
import { deleteRecords } from '../../wire/native/records.ts'
import type { OffsetAt, TrimmedPartition } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import { wholeArgument } from '../validation/arguments.ts'
import { offsetAtArgument } from './arguments.ts'

export const DELETION_MET_TRANSACTION =
  'deleteRecords reached an open transaction; see heldBack and deletedUnstable in its result'

type Cut = Omit<TrimmedPartition, 'timestamp'>

interface Trim {
  readonly topic: string
  readonly topicId: TopicId
  readonly cuts: readonly Cut[]
}

export async function planTrim(
  cluster: Cluster,
  topic: string,
  before: unknown,
  chosen: readonly number[] | undefined,
  deadline: Deadline,
): Promise<Trim> {
  const isOffset =
    typeof before === 'number' ||
    typeof before === 'bigint' ||
    (typeof before === 'string' && /^\d+$/.test(before))
  const at = isOffset
    ? wholeArgument('the offset', before, Number.MAX_SAFE_INTEGER)
    : offsetAtArgument(before)
  if (typeof at === 'object') checkTrimTime(at.timestampMs, cluster.ports.clock.wall())
  const what = `deleting records of '${topic}'`
  await cluster.checkSeeds(what, deadline)
  const route = await cluster.freshRoute(topic, deadline)
  const { topicId, policy } = route.view
  if (isOffset && chosen === undefined && policy.partitions > 1) {
    const message = `${what}: the topic has ${policy.partitions} partitions, each with its own offsets`
    throw new EastGuardError('INVALID_ARGUMENT', message, { hint: 'name the partition' })
  }
  const partitions = chosen ?? Array.from({ length: policy.partitions }, (_, i) => i)
  const cuts =
    typeof at === 'number'
      ? await cutsAtOffset(cluster, route, partitions, at, deadline)
      : await cutsAtPosition(cluster, route, partitions, at, deadline)
  return { topic, topicId, cuts }
}

export async function applyTrim(
  cluster: Cluster,
  { topic, topicId, cuts }: Trim,
  deadline: Deadline,
): Promise<readonly TrimmedPartition[]> {
  const what = `deleting records of '${topic}'`
  const starts: TrimmedPartition[] = []
  const byPartition = new Map(cuts.map((cut) => [cut.partition, cut]))
  for (let i = 0; i < cuts.length; i += REQUEST_PARTITIONS_MAX) {
    const request = { topicId, partitions: cuts.slice(i, i + REQUEST_PARTITIONS_MAX) }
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

async function cutsAtOffset(
  cluster: Cluster,
  route: TopicRoute,
  partitions: readonly number[],
  offset: number,
  deadline: Deadline,
): Promise<Cut[]> {
  const ends = await offsetsAt(cluster, route, partitions, 'latest', deadline)
  return ends.map(({ partition, offset: stable }) => ({
    partition,
    offset,
    ...(offset > stable && { deletedUnstable: offset - stable }),
  }))
}

async function cutsAtPosition(
  cluster: Cluster,
  route: TopicRoute,
  partitions: readonly number[],
  at: OffsetAt,
  deadline: Deadline,
): Promise<Cut[]> {
  // Looked up first, so that records which arrive meanwhile do not count as held back.
  const ends = at === 'earliest' ? [] : await highWatermarks(cluster, route, partitions, deadline)
  const found = await offsetsAt(cluster, route, partitions, at, deadline)
  const limits = new Map<number, number>()
  for (const [i, { partition, offset, timestamp }] of found.entries()) {
    const end = ends[i]?.offset ?? 0
    if (timestamp === -1 && offset < end) limits.set(partition, end)
  }
  if (typeof at === 'object' && limits.size > 0) {
    const stopped = [...limits.keys()]
    const beyond = await offsetsAt(cluster, route, stopped, at, deadline, 'read-uncommitted')
    for (const { partition, offset } of beyond)
      limits.set(partition, Math.min(offset, limits.get(partition) ?? 0))
  }
  return found.map(({ partition, offset }) => {
    const { heldBack } = backlogOf({ offset, highWatermark: limits.get(partition) })
    return { partition, offset, ...(heldBack > 0 && { heldBack }) }
  })
}
