// Describes and deletes groups of any kind.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, remainingMs } from '../../base/timing.ts'
import { unknownGroup } from '../../model/group/errors.ts'
import { hasHiddenTopics } from '../../model/group/hidden-topics.ts'
import { backlogOf, hasBacklog, totalBacklog } from '../../model/group/lag.ts'
import { checkGroupName } from '../../model/group/name.ts'
import type { GroupOffsets } from '../../model/group/offsets.ts'
import { readerOf } from '../../model/group/readers.ts'
import type { GroupSummary } from '../../model/group/summary.ts'
import * as wire from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'
import { fetchOffsets } from '../offsets/committed.ts'
import { type FoundOffset, highWatermarks, offsetsAt, recordEndsOf } from '../offsets/lookup.ts'
import { invalidArgument } from '../validation/arguments.ts'
import type { GroupDescription, GroupPartition, TopicReaders } from './groups-api.ts'

const GROUPS_IN_FLIGHT = 32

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
    topics.map((topic) => groupPartitionsIn(cluster, found, topic, deadline)),
  )
  const partitions = byTopic.flat()
  const state = members.length > 0 ? 'active' : 'empty'
  const hidden = hasHiddenTopics(found) && { hasHiddenTopics: true as const }
  return { group, kind, state, members, partitions, ...totalBacklog(partitions), ...hidden }
}

export async function groupPartitionsIn(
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
      const reader = readerOf(found, topic)
      if (reader.offsets.length > 0) groups.push(reader)
    } catch (error) {
      if (!isPartial(error)) throw error
    }
  })
  groups.sort((a, b) => (a.group < b.group ? -1 : 1))
  return { groups, unavailable: [...unavailable] }
}

/** Whether the rest of a description can still be returned. */
function isPartial(error: unknown): boolean {
  return error instanceof EastGuardError && !['ABORTED', 'CLOSED'].includes(error.code)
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

export function topicsIn(items: readonly { readonly topic: string }[]): string[] {
  return [...new Set(items.map(({ topic }) => topic))].sort()
}

export function groupArgument(value: unknown): string {
  if (typeof value !== 'string') throw invalidArgument('the group', value, 'a string is needed')
  checkGroupName(value)
  return value
}
