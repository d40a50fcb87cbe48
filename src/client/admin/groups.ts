// Describes, resets and deletes groups of any kind.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, remainingMs } from '../../base/timing.ts'
import { groupActive, positionKey, unknownGroup } from '../../core/offsets/rules.ts'
import { withDropped } from '../../model/group/dropped-records.ts'
import { hasHiddenTopics } from '../../model/group/hidden-topics.ts'
import { backlogOf, hasBacklog, totalBacklog } from '../../model/group/lag.ts'
import { checkGroupName } from '../../model/group/name.ts'
import { type CommittedOffset, type GroupOffsets, NO_OFFSET } from '../../model/group/offsets.ts'
import { pinOf } from '../../model/group/output-pin.ts'
import type { GroupOffset, GroupSummary } from '../../model/group/summary.ts'
import { checkPositionTime } from '../../model/topic/position-time.ts'
import * as wire from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { fetchOffsets } from '../offsets/committed.ts'
import {
  type FoundOffset,
  highWatermarks,
  offsetsAt,
  outOfRange,
  recordEndsOf,
} from '../offsets/lookup.ts'
import { fetchGroupProgress } from '../offsets/progress.ts'
import {
  type Fields,
  hasFields,
  invalidArgument,
  objectArgument,
  partitionsArgument,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { flagArgument, offsetAtArgument } from './arguments.ts'
import type {
  GroupDescription,
  GroupPartition,
  OffsetReset,
  ResetTarget,
  TopicReaders,
} from './groups-api.ts'

const GROUPS_IN_FLIGHT = 32

interface Selection {
  readonly only: string | undefined
  readonly chosen: readonly number[] | undefined
  readonly dryRun: boolean
}

export async function describeGroup(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<GroupDescription> {
  const found = await fetchOffsets(cluster, groupArgument(group), deadline, true)
  if (found === undefined) throw unknownGroup(group)
  const { kind, members, offsets } = found
  const topics = topicsIn([...offsets, ...members.flatMap(({ assignment }) => assignment)])
  const byTopic = await Promise.all(
    topics.map((topic) => progress(cluster, found, topic, deadline)),
  )
  const partitions = byTopic.flat()
  const state = members.length > 0 ? 'active' : 'empty'
  const hidden = hasHiddenTopics(found) && { hasHiddenTopics: true as const }
  return { group, kind, state, members, partitions, ...totalBacklog(partitions), ...hidden }
}

async function progress(
  cluster: Cluster,
  { group, members, offsets }: GroupOffsets,
  topic: string,
  deadline: Deadline,
): Promise<GroupPartition[]> {
  const commits = new Map(offsets.filter((c) => c.topic === topic).map((c) => [c.partition, c]))
  const owners = new Map<number, string>()
  for (const { memberId, assignment } of members) {
    const owned = assignment.flatMap((each) => (each.topic === topic ? each.partitions : []))
    for (const partition of owned) owners.set(partition, memberId)
  }
  const partitions = [...new Set([...commits.keys(), ...owners.keys()])].sort((a, b) => a - b)
  const [watermarks = [], ends = []] = await cluster
    .freshRoute(topic, deadline)
    // In this order, so that records which arrive meanwhile do not count as held back.
    .then(
      async (route): Promise<FoundOffset[][]> => [
        await highWatermarks(cluster, route, partitions, deadline),
        await offsetsAt(cluster, route, partitions, 'latest', deadline),
      ],
    )
    .catch((error: unknown) => {
      // One unavailable topic must not hide the rest of the group.
      if (isPartial(error)) return []
      throw error
    })
  const behind = partitions.flatMap((partition, i) => {
    const commit = commits.get(partition)
    return commit !== undefined && commit.offset < (ends[i]?.offset ?? 0) ? commit : []
  })
  const recordEnds = await recordEndsOf(cluster, behind, deadline).catch((error: unknown) => {
    if (isPartial(error)) return new Map<number, number>()
    throw error
  })
  return partitions.map((partition, i) => {
    const { offset: committed = null, metadata = '' } = commits.get(partition) ?? {}
    const end = ends[i]?.offset ?? null
    const recordsEnd = recordEnds.get(partition)
    const watermark = watermarks[i]
    const backlog =
      end === null || !hasBacklog(group)
        ? undefined
        : backlogOf({ offset: end, recordsEnd, highWatermark: watermark?.offset }, committed)
    const lag = backlog?.lag ?? null
    const heldBack = backlog?.heldBack ?? null
    const memberId = owners.get(partition) ?? null
    return { topic, partition, committed, metadata, end, lag, heldBack, memberId }
  })
}

export async function readersAmong(
  cluster: Cluster,
  all: readonly GroupSummary[],
  topic: string,
  deadline: Deadline,
): Promise<TopicReaders> {
  const names = all.map(({ group }) => group).filter(hasBacklog)
  const unavailable = new Set(names)
  const groups: TopicReaders['groups'][number][] = []
  await forEachConcurrently(names, GROUPS_IN_FLIGHT, async (group) => {
    if (remainingMs(cluster.ports.clock, deadline) <= 0) return
    try {
      const found = await fetchOffsets(cluster, group, deadline, true)
      unavailable.delete(group)
      if (found === undefined) return
      const offsets = offsetsIn(found, topic)
      const state = found.members.length > 0 ? 'active' : 'empty'
      if (offsets.length > 0) groups.push({ group, kind: found.kind, state, offsets })
    } catch (error) {
      if (!isPartial(error)) throw error
    }
  })
  groups.sort((a, b) => (a.group < b.group ? -1 : 1))
  return { groups, unavailable: [...unavailable] }
}

function offsetsIn({ members, offsets }: GroupOffsets, topic: string): GroupOffset[] {
  const byPartition = new Map<number, number | null>()
  for (const each of members.flatMap(({ assignment }) => assignment))
    if (each.topic === topic)
      for (const partition of each.partitions) byPartition.set(partition, null)
  for (const each of offsets) if (each.topic === topic) byPartition.set(each.partition, each.offset)
  return Array.from(byPartition, ([partition, offset]) => ({ topic, partition, offset })).sort(
    (a, b) => a.partition - b.partition,
  )
}

/** Whether the rest of a description can still be returned. */
function isPartial(error: unknown): boolean {
  return error instanceof EastGuardError && !['ABORTED', 'CLOSED'].includes(error.code)
}

export async function resetOffsets(
  cluster: Cluster,
  group: string,
  to: ResetTarget,
  options: Fields,
  deadline: Deadline,
): Promise<readonly OffsetReset[]> {
  const target = targetArgument(to)
  const only = options['topic'] === undefined ? undefined : topicArgument(options['topic'])
  const chosen = partitionsArgument(options['partitions'])
  const dryRun = flagArgument('dryRun', options['dryRun'])
  if (chosen !== undefined && only === undefined) {
    throw invalidArgument('partitions', chosen, 'a topic is needed as well')
  }
  const listed = typeof target === 'object' && 'offsets' in target ? target.offsets : undefined
  if (listed !== undefined && only !== undefined)
    throw invalidArgument('the topic', only, 'a list of offsets names its own topics')
  const found = await fetchOffsets(cluster, groupArgument(group), deadline, true)
  if (found === undefined && only === undefined && listed === undefined)
    throw unknownGroup(
      group,
      'check the name with list-groups, or give a topic to create the group',
    )
  const { members = [], offsets: current = [] } = found ?? {}
  if (members.length > 0) throw groupActive(group)
  if (target === 'current') {
    if (found === undefined) throw unknownGroup(group)
    return await eraseOutputCounts(cluster, found, { only, chosen, dryRun }, deadline)
  }
  const topics = only === undefined ? topicsIn(listed ?? current) : [only]
  const byTopic = await Promise.all(
    topics.map((topic) => resolveTarget(cluster, topic, chosen, target, deadline)),
  )
  const offsets = byTopic.flat()
  const hasProgress = found?.kind === 'native'
  const annotate = withDropped(
    hasProgress ? await fetchGroupProgress(cluster, group, deadline) : [],
  )
  if (!dryRun) await store(cluster, group, offsets, deadline)
  const before = new Map(current.map((commit) => [positionKey(commit), commit.offset]))
  return offsets.map((next) => {
    const { topic, partition, offset } = next
    return annotate({ topic, partition, previous: before.get(positionKey(next)) ?? null, offset })
  })
}

/**
 * The reset to `current`. Only a pipeline's offsets are stored again, because a reset would also
 * erase another group's metadata and its pending transactional offsets.
 */
async function eraseOutputCounts(
  cluster: Cluster,
  found: GroupOffsets,
  { only, chosen, dryRun }: Selection,
  deadline: Deadline,
): Promise<OffsetReset[]> {
  const { group } = found
  const wanted = chosen && new Set(chosen)
  const commits = found.offsets
    .filter(({ topic, partition }) => topic === (only ?? topic) && wanted?.has(partition) !== false)
    .sort((a, b) => (a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1))
  if (only !== undefined && commits.length < (wanted?.size ?? 1))
    throw invalidArgument('the topic', only, `group '${group}' lacks committed offsets there`)
  const pinned = commits.filter(({ metadata }) => pinOf(metadata) !== undefined)
  for (const topic of topicsIn(pinned)) {
    const partitions = await progress(cluster, { ...found, offsets: pinned }, topic, deadline)
    const behind = partitions.find(({ lag, heldBack }) => lag !== 0 || (heldBack ?? 0) > 0)
    if (behind !== undefined) throw notCaughtUp(group, behind)
  }
  const offsets = pinned.map((commit) => ({ ...commit, metadata: '' }))
  if (!dryRun && offsets.length > 0) await store(cluster, group, offsets, deadline)
  return commits.map(({ topic, partition, offset }) => ({
    topic,
    partition,
    previous: offset,
    offset,
  }))
}

function notCaughtUp(group: string, { topic, partition, lag }: GroupPartition): EastGuardError {
  const has = lag === null ? 'may not have' : 'has not'
  return new EastGuardError(
    'NOT_READY',
    `the pipeline '${group}' ${has} read all of '${topic}', partition ${partition}; nothing was changed`,
    {
      hint: 'run it until describe-group shows no lag and no held-back records, close it, and try again',
    },
  )
}

async function store(
  cluster: Cluster,
  group: string,
  offsets: readonly CommittedOffset[],
  deadline: Deadline,
): Promise<void> {
  const what = `resetting the offsets of group '${group}'`
  await cluster.checkSeeds(what, deadline)
  await cluster.call(what, wire.resetOffsets, { group, kind: 'native', offsets }, deadline)
}

async function resolveTarget(
  cluster: Cluster,
  topic: string,
  chosen: readonly number[] | undefined,
  target: Exclude<ResetTarget, 'current'>,
  deadline: Deadline,
): Promise<CommittedOffset[]> {
  const route = await cluster.freshRoute(topic, deadline)
  const { topicId, policy } = route.view
  const partitions = chosen ?? Array.from({ length: policy.partitions }, (_, i) => i)
  const common = { topic, topicId, metadata: '' }
  if (typeof target === 'string' || 'timestampMs' in target) {
    const found = await offsetsAt(cluster, route, partitions, target, deadline)
    return found.map(({ partition, offset }) => ({ ...common, partition, offset }))
  }
  if ('offsets' in target) {
    const listed = target.offsets.filter((each) => each.topic === topic)
    return (await withinLog(cluster, route, listed, deadline)).map((each) => ({
      ...common,
      ...each,
    }))
  }
  const { offset } = target
  const starts = await offsetsAt(cluster, route, partitions, 'earliest', deadline)
  const ends = await offsetsAt(cluster, route, partitions, 'latest', deadline)
  return ends.map(({ partition, offset: latest }, i) => {
    const earliest = starts[i]?.offset ?? 0
    if (offset >= earliest && offset <= latest) return { ...common, partition, offset }
    throw outOfRange(topic, partition, offset, { earliest, latest })
  })
}

/** Retention may have passed an offset since it was noted, which must not keep the others from being set. */
async function withinLog(
  cluster: Cluster,
  route: TopicRoute,
  listed: readonly GroupOffset[],
  deadline: Deadline,
): Promise<{ partition: number; offset: number }[]> {
  const partitions = listed.map(({ partition }) => partition)
  const starts = await offsetsAt(cluster, route, partitions, 'earliest', deadline)
  const ends = await highWatermarks(cluster, route, partitions, deadline)
  return listed.map(({ topic, partition, offset }, i) => {
    if (offset === null) return { partition, offset: NO_OFFSET }
    const [earliest, latest] = [starts[i]?.offset ?? 0, ends[i]?.offset ?? 0]
    if (offset > latest) throw outOfRange(topic, partition, offset, { earliest, latest })
    return { partition, offset: Math.max(offset, earliest) }
  })
}

export async function deleteGroup(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
): Promise<void> {
  const what = `deleting group '${groupArgument(group)}'`
  await cluster.checkSeeds(what, deadline)
  if ((await fetchOffsets(cluster, group, deadline)) === undefined) throw unknownGroup(group)
  try {
    await cluster.call(what, wire.deleteGroup, { group }, deadline)
  } catch (error) {
    // The group existed, so an earlier attempt or another client has deleted it.
    if (!(error instanceof EastGuardError) || error.code !== 'UNKNOWN_GROUP') throw error
  }
}

function topicsIn(items: readonly { readonly topic: string }[]): string[] {
  return [...new Set(items.map(({ topic }) => topic))].sort()
}

export function groupArgument(value: unknown): string {
  if (typeof value !== 'string') throw invalidArgument('the group', value, 'a string is needed')
  checkGroupName(value)
  return value
}

function targetArgument(value: unknown): ResetTarget {
  if (value === 'current' || value === 'earliest' || value === 'latest') return value
  if (typeof value === 'string') {
    const allowed = "'earliest', 'latest', 'current', { offset } or { timestampMs } is allowed"
    throw invalidArgument('the position', value, allowed)
  }
  if (typeof value === 'number') {
    throw invalidArgument('the position', value, 'write { offset } or { timestampMs }')
  }
  if (hasFields(value) && 'offsets' in value) return { offsets: offsetsArgument(value['offsets']) }
  if (hasFields(value) && 'offset' in value)
    return { offset: wholeArgument('offset', value['offset'], Number.MAX_SAFE_INTEGER) }
  const at = offsetAtArgument(value)
  if (typeof at === 'object') checkPositionTime(at.timestampMs)
  return at
}

function offsetsArgument(value: unknown): GroupOffset[] {
  if (!Array.isArray(value) || value.length === 0)
    throw invalidArgument('offsets', value, 'a list of { topic, partition, offset } is needed')
  const seen = new Set<string>()
  return Array.from(value, (each: unknown) => {
    const input = objectArgument('{ topic, partition, offset }', each)
    const topic = topicArgument(input['topic'])
    const partition = wholeArgument('partition', input['partition'])
    const key = `${topic}:${partition}`
    if (seen.has(key)) throw invalidArgument('the partition', key, 'it may be listed only once')
    seen.add(key)
    const given = input['offset']
    const offset = given === null ? null : wholeArgument('offset', given, Number.MAX_SAFE_INTEGER)
    return { topic, partition, offset }
  })
}
