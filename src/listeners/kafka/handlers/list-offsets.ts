import type { OffsetQuery } from '../../../broker/api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { LIST_OFFSETS } from '../../../wire/kafka/messages/list-offsets.ts'
import type { Item, RequestOf, ResponseOf } from '../../../wire/kafka/schema.ts'
import { epochAt } from '../epochs.ts'
import { failureOf } from '../errors.ts'
import { findOffset, type TimedOffset } from '../find-offset.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { distinct, mapInChunks } from '../items.ts'
import { checkRole, findTopic, openSegment } from '../topics.ts'

type TopicRequest = Item<RequestOf<typeof LIST_OFFSETS>['topics']>
type PartitionResponse = Item<Item<ResponseOf<typeof LIST_OFFSETS>['topics']>['partitions']>

const LATEST = -1
const EARLIEST = -2
const MAX_TIMESTAMP = -3

export const listOffsets: Handler = handler(LIST_OFFSETS, async (request, session) => ({
  topics: await mapInChunks(session, request.topics, async ({ name, partitions }) => {
    const topic = await findTopic(session, { name })
    const unique = distinct(partitions, ({ partitionIndex }) => String(partitionIndex))
    return {
      name,
      partitions: await mapInChunks(session, unique, async (requested) => ({
        partitionIndex: requested.partitionIndex,
        ...('errorCode' in topic ? topic : await lookUp(session, topic, requested)),
      })),
    }
  }),
}))

async function lookUp(
  session: KafkaClientSession,
  topic: TopicView,
  { partitionIndex: partition, currentLeaderEpoch, timestamp }: Item<TopicRequest['partitions']>,
): Promise<PartitionResponse> {
  const errorCode = checkRole(session, openSegment(topic, partition), currentLeaderEpoch, 'leader')
  if (errorCode !== KAFKA_ERROR.NONE) return { errorCode }
  if (timestamp < MAX_TIMESTAMP) return { errorCode: KAFKA_ERROR.UNSUPPORTED_VERSION }
  try {
    const found = await search(
      (at) => findOffset(session, { topicId: topic.topicId, partition, at }),
      timestamp,
    )
    if (found === undefined) return {}
    // The segment may have rolled meanwhile, and too old an epoch looks like a truncated log.
    const current = await findTopic(session, { name: topic.name })
    if ('errorCode' in current) return current
    return { ...found, leaderEpoch: epochAt(current, partition, found.offset)?.epoch }
  } catch (error) {
    return failureOf(error, 'NOT_LEADER_OR_FOLLOWER')
  }
}

async function search(
  find: (at: OffsetQuery['at']) => Promise<TimedOffset>,
  timestamp: number,
): Promise<TimedOffset | undefined> {
  if (timestamp === LATEST) return await find('latest')
  if (timestamp === EARLIEST) return await find('earliest')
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
