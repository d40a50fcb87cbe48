// Finds topics in the metadata for clients, to whom a deleted topic that is still kept is unknown.

import { waitAtMost } from '../../base/timing.ts'
import { deletionFault, unlessDeleted } from '../../core/metadata/pending-removals.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { TopicVersion } from '../api/topics.ts'
import type { LeaderWatch } from '../forwarding/leader-watch.ts'
import { refused } from '../metadata/refused.ts'
import { ifPresent, missingTopic, type TopicRef } from '../metadata/topic-lookup.ts'
import type { MetadataLog } from '../metadata/types.ts'

const ROUTE_FRESH_MS = 500

/** A linearizable lookup. Rejects with UNKNOWN_TOPIC or METADATA_UNAVAILABLE. */
export async function findFresh(metadata: MetadataLog, ref: TopicRef): Promise<Topic> {
  return orThrow(ref, await metadata.readBarrier(ref))
}

/**
 * Like `findFresh`, but falls back to local metadata after ROUTE_FRESH_MS, so that local data
 * stays readable during a partition. Redirects correct a stale route.
 */
export async function findRoute(
  metadata: MetadataLog,
  clock: Clock,
  ref: TopicRef,
): Promise<Topic> {
  return (await lookUp(metadata, clock, ref)).topic
}

/** Like `findRoute`. `isFresh` is false if it has fallen back to local metadata. */
export async function lookUp(
  metadata: MetadataLog,
  clock: Clock,
  ref: TopicRef,
): Promise<{ topic: Topic; isFresh: boolean }> {
  let isFresh = false
  const fresh = metadata.readBarrier(ref).then((found) => {
    isFresh = true
    return found
  })
  await waitAtMost(clock, ROUTE_FRESH_MS, Promise.allSettled([fresh]))
  const topic = unlessDeleted(ifPresent(metadata.watch(ref))) ?? orThrow(ref, await fresh)
  return { topic, isFresh }
}

interface Watching {
  readonly metadata: MetadataLog
  readonly leaders: LeaderWatch
}

/** The topic after its leaders that are down have been replaced, or after `waitMs`. */
export async function findWithLeaders(
  { metadata, leaders }: Watching,
  topic: Topic,
  waitMs: number,
): Promise<Topic> {
  const { topicId } = topic
  await leaders.settleForClient({ topicId }, waitMs)
  return unlessDeleted(ifPresent(metadata.topic(topicId))) ?? topic
}

/** See TopicsApi.awaitNewer. A version only grows, so this needs no read barrier. */
export async function findNewer(
  { metadata, leaders }: Watching,
  known: readonly TopicVersion[],
  waitMs: number,
): Promise<Topic[]> {
  const byId = new Map(known.map((each) => [each.topicId, each]))
  const newer = (topicId: TopicId): Topic | undefined => {
    const { name, version } = byId.get(topicId) as TopicVersion
    // The caller is authorised by name.
    const topic = unlessDeleted(ifPresent(metadata.watch({ name })))
    if (topic?.topicId !== topicId) return undefined
    leaders.request({ topicId })
    return topic.version > version ? topic : undefined
  }
  const topicIds = [...byId.keys()]
  await leaders.wait(
    leaders.when(topicIds, (topicId) => newer(topicId) !== undefined),
    waitMs,
  )
  return topicIds.flatMap((topicId) => newer(topicId) ?? [])
}

/** Looks up local metadata, which may be stale. Rejects like `findFresh`. */
export async function findKnown(metadata: MetadataLog, ref: TopicRef): Promise<Topic> {
  return orThrow(ref, await metadata.load(ref))
}

function orThrow(ref: TopicRef, topic: Topic | undefined): Topic {
  if (topic === undefined) throw missingTopic(ref, 'absent')
  const deleted = deletionFault(topic)
  if (deleted !== undefined) throw refused(deleted)
  return topic
}
