import type { OffsetQuery } from '../../../broker/api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import type { Isolation } from '../../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LIST_OFFSETS } from '../../../wire/kafka/messages/list-offsets.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { epochAt } from '../epochs.ts'
import { failureOf } from '../errors.ts'
import { findOffset, type TimedOffset } from '../find-offset.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { isolationOf } from '../isolation.ts'
import { mapInChunks } from '../items.ts'
import { checkRole, findTopicAt } from '../leader-check.ts'
import { findTopic, rangesOf } from '../topics.ts'

type TopicRequest = Item<RequestOf<typeof LIST_OFFSETS>['topics']>
type PartitionRequest = Item<TopicRequest['partitions']>
type PartitionResponse = Item<Item<ResponseOf<typeof LIST_OFFSETS>['topics']>['partitions']>

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3
const EARLIEST_LOCAL = -4

function leastTimestampOf(version: number): number {
  if (version >= 8) return EARLIEST_LOCAL
  return version >= 7 ? MAX_TIMESTAMP : EARLIEST
}

export const listOffsets: Handler = handler(LIST_OFFSETS, async (request, session, { version }) => {
  const leastTimestamp = leastTimestampOf(version)
  const requested = groupByTopic(request.topics)
  return {
    topics: await mapInChunks(session, [...requested], async ([name, partitions]) => {
      const epochs = [...partitions].flatMap(([partition, asked]) =>
        asked === 'repeated' ? [] : { partition, currentLeaderEpoch: asked.currentLeaderEpoch },
      )
      const topic = await findTopicAt(session, { name }, epochs)
      return {
        name,
        partitions: await mapInChunks(session, [...partitions], async ([partitionIndex, asked]) => {
          if (asked === 'repeated')
            return { partitionIndex, errorCode: KAFKA_ERROR.INVALID_REQUEST }
          if (asked.timestamp < leastTimestamp)
            return { partitionIndex, errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION }
          if ('errorCode' in topic) return { partitionIndex, ...topic }
          return { partitionIndex, ...(await lookUp(session, topic, asked, isolationOf(request))) }
        }),
      }
    }),
  }
})

/** Kafka does not look up a partition that the request names more than once. */
function groupByTopic(
  topics: readonly TopicRequest[],
): Map<string, Map<number, PartitionRequest | 'repeated'>> {
  const byTopic = new Map<string, Map<number, PartitionRequest | 'repeated'>>()
  for (const { name, partitions } of topics) {
    const byIndex = byTopic.get(name) ?? new Map<number, PartitionRequest | 'repeated'>()
    for (const asked of partitions)
      byIndex.set(asked.partitionIndex, byIndex.has(asked.partitionIndex) ? 'repeated' : asked)
    byTopic.set(name, byIndex)
  }
  return byTopic
}

async function lookUp(
  session: KafkaClientSession,
  topic: TopicView,
  { partitionIndex: partition, currentLeaderEpoch, timestamp }: PartitionRequest,
  isolation: Isolation,
): Promise<PartitionResponse> {
  const errorCode = checkRole(session, topic, { partition, currentLeaderEpoch }, 'leader')
  if (errorCode !== KAFKA_ERROR.NONE) return { errorCode }
  try {
    const found = await search(
      (at) => findOffset(session, { topicId: topic.topicId, partition, at, isolation }),
      timestamp,
    )
    if (found === undefined) return {}
    // The segment may have rolled meanwhile, and too old an epoch looks like a truncated log.
    const current = await findTopic(session, { name: topic.name })
    if ('errorCode' in current) return current
    const least = timestamp === EARLIEST_LOCAL ? offloadedEnd(current, partition) : 0
    const offset = Math.max(found.offset, least)
    return { ...found, offset, leaderEpoch: epochAt(current, partition, offset)?.epoch }
  } catch (error) {
    return failureOf(error, 'NOT_LEADER_OR_FOLLOWER')
  }
}

/** The offset after the partition's last record that only the object store has, or 0. */
function offloadedEnd(topic: TopicView, partition: number): number {
  let end = Infinity
  for (const { segments, firstPartition } of rangesOf(topic, partition).reverse()) {
    for (const { firstOffsets, replicas } of segments.toReversed()) {
      const start = firstOffsets[partition - firstPartition] ?? 0
      if (replicas.length === 0 && start < end) return end
      end = start
    }
  }
  return 0
}

async function search(
  find: (at: OffsetQuery['at']) => Promise<TimedOffset>,
  timestamp: number,
): Promise<TimedOffset | undefined> {
  if (timestamp === LATEST) return await find('latest')
  if (timestamp === EARLIEST || timestamp === EARLIEST_LOCAL) return await find('earliest')
  let found = await find(Math.max(0, timestamp))
  if (found.timestamp < 0) return undefined
  if (timestamp !== MAX_TIMESTAMP) return found
  // Bisect for the greatest timestamp. A search that finds nothing reads only the time indexes.
  for (let high = Number.MAX_SAFE_INTEGER; found.timestamp < high; ) {
    const middle: number = found.timestamp + Math.ceil((high - found.timestamp) / 2)
    const later = await find(middle)
    if (later.timestamp < middle) high = middle - 1
    else found = later
  }
  return found
}
