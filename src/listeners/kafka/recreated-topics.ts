// Takes a consumer that fetches by topic id, but does not handle leader changes, from a deleted topic
// to the start of a new one of that name. @platformatic/kafka repeats a failed fetch unchanged until
// it gives up, and applies its offsets to the new topic once it has refreshed its metadata by age.

import { placeBatch } from '../../model/batch/header.ts'
import { emptyBatch } from '../../model/batch/sparse.ts'
import type { TopicId } from '../../model/ids.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { currentEpoch } from './epochs.ts'
import { type KafkaClientSession, perSession } from './handler.ts'
import { findTopic } from './topics.ts'

/** @platformatic/kafka refreshes its metadata after 5 s. */
const REFRESH_MS_MAX = 30_000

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
  fetched.set(topicId, { name, untilMs: nowMs + REFRESH_MS_MAX })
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
