import type { TopicView } from '../../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { DELETE_RECORDS } from '../../../wire/kafka/messages/delete-records.ts'
import { type Failure, failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { findTopic, openSegment } from '../topics.ts'

const HIGH_WATERMARK = -1

/** Each partition is a call of its own, because Kafka lets partitions fail independently. */
export const deleteRecords: Handler = handler(DELETE_RECORDS, async (request, session) => ({
  topics: await mapInChunks(session, request.topics, async ({ name, partitions }) => {
    const topic = await findTopic(session, { name })
    return {
      name,
      partitions: await mapInChunks(session, partitions, async ({ partitionIndex, offset }) => {
        const failed = { partitionIndex, lowWatermark: -1 }
        const errorCode = refusal(topic, partitionIndex, offset)
        if (errorCode !== undefined) return { ...failed, errorCode }
        try {
          const [start] = await session.broker.topics.deleteRecords(session.context, { name }, [
            { partition: partitionIndex, offset: offset === HIGH_WATERMARK ? 'latest' : offset },
          ])
          return { partitionIndex, lowWatermark: start?.offset }
        } catch (error) {
          return { ...failed, ...failureOf(error, 'REQUEST_TIMED_OUT') }
        }
      }),
    }
  }),
}))

function refusal(
  topic: TopicView | Failure,
  partition: number,
  offset: number,
): number | undefined {
  if ('errorCode' in topic) return topic.errorCode
  if (openSegment(topic, partition) === undefined) return KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
  // The records before an offset may hold the only value of a key.
  if (topic.policy.cleanupPolicy === 'compact') return KAFKA_ERROR.POLICY_VIOLATION
  return offset < HIGH_WATERMARK ? KAFKA_ERROR.OFFSET_OUT_OF_RANGE : undefined
}
