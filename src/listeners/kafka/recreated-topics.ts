// Takes a consumer that fetches by topic id, but does not handle leader changes, from a deleted topic
// to the start of a new one of that name. @platformatic/kafka repeats a failed fetch unchanged until
// it gives up, and applies its offsets to the new topic once it has refreshed its metadata by age.

import { placeBatch } from '../../model/batch/header.ts'
import { emptyBatch } from '../../model/batch/sparse.ts'
import { topicId as asTopicId, type TopicId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { currentEpoch } from './epochs.ts'
import { type KafkaClientSession, perSession } from './handler.ts'
import { mapInChunks } from './items.ts'
import { FETCHED_TOPIC_MEMORY_MS, RECREATED_TOPIC_REFRESH_MS } from './timings.ts'
import { findTopic } from './topics.ts'

/** The topics that a connection has recently fetched, the least recent first. */
const fetchedOf = perSession(() => new Map<TopicId, { name: string; untilMs: number }>())

export function onTopicFetched(session: KafkaClientSession, { topicId, name }: TopicView): void {
  const fetched = fetchedOf(session)
  const nowMs = session.ports.clock.monotonic()
  fetched.delete(topicId)
  for (const [id, { untilMs }] of fetched) {
    if (untilMs > nowMs) break
    fetched.delete(id)
  }
  fetched.set(topicId, { name, untilMs: nowMs + FETCHED_TOPIC_MEMORY_MS })
}

/** The topic that the consumer of a deleted one will find when it refreshes its metadata. */
export async function successorOf(
  session: KafkaClientSession,
  deleted: TopicId,
): Promise<TopicView | undefined> {
  const known = fetchedOf(session).get(deleted)
  if (known === undefined || known.untilMs <= session.ports.clock.monotonic()) return undefined
  const found = await findTopic(session, { name: known.name })
  return 'errorCode' in found ? undefined : found
}

type Assignment = readonly { readonly topicId: string }[]

/** The topics that the connection's group member has, or had until recently. */
const assignedOf = perSession(() => new Map<string, { name: string; untilMs: number }>())

export async function onTopicsAssigned(
  session: KafkaClientSession,
  assignment: Assignment,
): Promise<void> {
  const assigned = assignedOf(session)
  const added = assignment.filter(({ topicId }) => !assigned.has(topicId))
  await mapInChunks(session, added, async ({ topicId }) => {
    const found = await findTopic(session, { topicId: asTopicId(topicId) })
    if (!('errorCode' in found)) assigned.set(topicId, { name: found.name, untilMs: Infinity })
  })
}

/**
 * The successors of the topics that the member no longer has, with the time for which its metadata
 * may still show the deleted one. Until then, @platformatic/kafka would find no name for the new id
 * in an assignment, and never read the topic.
 */
export async function unknownSuccessors(
  session: KafkaClientSession,
  owned: Assignment,
): Promise<{ readonly topicId: string; readonly forMs: number }[]> {
  const { clock } = session.ports
  const assigned = assignedOf(session)
  const kept = new Set(owned.map(({ topicId }) => topicId))
  for (const [topicId, entry] of assigned) {
    const nowMs = clock.monotonic()
    entry.untilMs = kept.has(topicId)
      ? Infinity
      : Math.min(entry.untilMs, nowMs + FETCHED_TOPIC_MEMORY_MS)
    if (entry.untilMs <= nowMs) assigned.delete(topicId)
  }
  const dropped = [...assigned].filter(([topicId]) => !kept.has(topicId))
  const successors = await mapInChunks(session, dropped, async ([topicId, entry]) => {
    const found = await findTopic(session, { name: entry.name })
    if ('errorCode' in found || found.topicId === topicId) return []
    // The creator's clock may be ahead.
    entry.untilMs = Math.min(entry.untilMs, clock.monotonic() + RECREATED_TOPIC_REFRESH_MS)
    const forMs = Math.min(
      RECREATED_TOPIC_REFRESH_MS,
      found.createdAtMs + RECREATED_TOPIC_REFRESH_MS - clock.wall(),
    )
    return forMs > 0 ? [{ topicId: found.topicId, forMs: Math.ceil(forMs) }] : []
  })
  return successors.flat()
}

/** A batch without records that ends at the log start offset, where the consumer then continues. */
export function rewindingBatch(topic: TopicView, partition: number): Uint8Array {
  const batch = emptyBatch(0, 1)
  placeBatch(
    batch,
    (topic.logStartOffsets[partition] ?? 0) - 1,
    currentEpoch(topic, partition) ?? 0,
  )
  return batch
}
