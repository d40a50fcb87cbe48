// A group's partitions with their owners and lag, and its totals.

import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasHiddenTopics } from '../../model/group/hidden-topics.ts'
import { backlogOf, hasBacklog, type PartitionEnd, totalBacklog } from '../../model/group/lag.ts'
import type { GroupOffsets } from '../../model/group/offsets.ts'
import type { ApiGroupPartition, ApiGroupStatus } from '../../model/http-api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { partitionsOf } from './offsets.ts'
import type { Call } from './route.ts'

interface TopicEnds {
  readonly topic: TopicView
  /** By partition. */
  readonly ends: readonly (PartitionEnd | null)[]
}

/** Undefined for a deleted topic, or one that the caller may not see. An assignment can name both. */
export type EndLookup = (name: string) => Promise<TopicEnds | undefined>

export function ifMissing(error: unknown): undefined {
  const code = error instanceof EastGuardError && error.code
  if (code === 'UNKNOWN_TOPIC' || code === 'NOT_AUTHORIZED') return undefined
  throw error
}

/** Waits for each partition's leader. */
export function currentEnds({ api, context }: Call): EndLookup {
  return async (name) => {
    const topic = await api.topics.route(context, { name }).catch(ifMissing)
    if (topic === undefined) return undefined
    const { topicId } = topic
    const found = await api.records.findOffsets(
      context,
      partitionsOf(topic).map((partition) => ({ topicId, partition, at: 'latest' })),
    )
    return { topic, ends: found.map((each) => (each instanceof EastGuardError ? null : each)) }
  }
}

/** For a list: asks once per topic and broker, and waits for no leader. */
export function reportedEnds({ api, context }: Call): EndLookup {
  const known = new Map<string, ReturnType<EndLookup>>()
  const lookUp: EndLookup = async (name) => {
    if (!api.access.allows(context, { operation: 'describe', resource: 'topic', name })) return
    const topic =
      api.topics.local(context, { name }) ??
      (await api.topics.route(context, { name }).catch(ifMissing))
    return (
      topic && {
        topic,
        ends: await api.topics.endOffsets(context, topic.topicId, { forLag: true }),
      }
    )
  }
  return (name) => {
    return getOrAdd(known, name, () => lookUp(name))
  }
}

function commitsOf(group: GroupOffsets | undefined, name: string): Map<number, number> {
  const commits = group?.offsets.filter(({ topic }) => topic === name)
  return new Map(commits?.map(({ partition, offset }) => [partition, offset]))
}

function partitionsIn(group: GroupOffsets, { topic, ends }: TopicEnds): ApiGroupPartition[] {
  const commits = commitsOf(group, topic.name)
  const owners = new Map<number, string>()
  for (const { memberId, assignment } of group.members) {
    const owned = assignment.filter((each) => each.topic === topic.name)
    for (const partition of owned.flatMap((each) => each.partitions))
      owners.set(partition, memberId)
  }
  const hasLag = hasBacklog(group.group)
  return partitionsOf(topic).map((partition) => {
    const committed = commits.get(partition) ?? null
    const end = ends[partition] ?? null
    return {
      topic: topic.name,
      partition,
      committed,
      start: topic.logStartOffsets[partition] ?? 0,
      end: end?.offset ?? null,
      ...(hasLag && end !== null ? backlogOf(end, committed) : { lag: null, heldBack: null }),
      memberId: owners.get(partition) ?? null,
    }
  })
}

/** All partitions of the topics that the group reads, or of `only`. */
export async function groupPartitions(
  group: GroupOffsets,
  lookUp: EndLookup,
  only?: string,
): Promise<ApiGroupPartition[]> {
  const used = [...group.offsets, ...group.members.flatMap(({ assignment }) => assignment)]
  const names = only === undefined ? [...new Set(used.map(({ topic }) => topic))].sort() : [only]
  const topics = await Promise.all(names.map(lookUp))
  return topics.flatMap((found) => (found === undefined ? [] : partitionsIn(group, found)))
}

/** The totals of all the group's topics, or of `only`. */
export function statusOf(
  found: GroupOffsets,
  partitions: readonly ApiGroupPartition[],
  only?: string,
): ApiGroupStatus {
  const { group, members } = found
  const state = members.length > 0 ? 'active' : 'empty'
  const uncommitted = { partitions: 0, records: 0 }
  if (!hasBacklog(group)) return { state, lag: null, heldBack: null, uncommitted }
  for (const { committed, start, end } of partitions) {
    if (committed !== null || end === null || end <= start) continue
    uncommitted.partitions++
    uncommitted.records += end - start
  }
  if (only === undefined && hasHiddenTopics(found))
    return { state, lag: null, heldBack: null, uncommitted, hasHiddenTopics: true }
  const isKnown = partitions.every(({ end }) => end !== null)
  return {
    state,
    ...(isKnown ? totalBacklog(partitions) : { lag: null, heldBack: null }),
    uncommitted,
  }
}
