import type { TopicView } from '../../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { DELETE_RECORDS } from '../../../wire/kafka/messages/delete-records.ts'
import { type Failure, failureOf } from '../errors.ts'
import { type Handler, handler, type KafkaClientSession } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { findTopic, openSegment } from '../topics.ts'

const HIGH_WATERMARK = -1

interface Result {
  readonly partitionIndex: number
  readonly lowWatermark: number
  readonly errorCode?: number
}

export const deleteRecords: Handler = handler(DELETE_RECORDS, async (request, session) => {
  // As in Kafka, the last offset of a repeated partition counts.
  const requested = new Map<string, Map<number, number>>()
  for (const { name, partitions } of request.topics) {
    const offsets = requested.get(name) ?? new Map<number, number>()
    for (const { partitionIndex, offset } of partitions) offsets.set(partitionIndex, offset)
    requested.set(name, offsets)
  }
  return {
    topics: await mapInChunks(session, [...requested], async ([name, offsets]) => ({
      name,
      partitions: await trim(session, name, offsets),
    })),
  }
})

/** Makes one change for the topic, because each change costs time in proportion to its partitions. */
async function trim(
  session: KafkaClientSession,
  name: string,
  offsets: ReadonlyMap<number, number>,
): Promise<Result[]> {
  const topic = await findTopic(session, { name })
  const results = new Map<number, Result>()
  const fail = (partitionIndex: number, errorCode: number): void =>
    void results.set(partitionIndex, { partitionIndex, lowWatermark: -1, errorCode })
  const codeOf = (error: unknown): number => failureOf(error, 'REQUEST_TIMED_OUT').errorCode
  const before: { partition: number; offset: number | 'latest' }[] = []
  for (const [partition, offset] of offsets) {
    const errorCode = refusal(topic, partition, offset)
    if (errorCode !== undefined) fail(partition, errorCode)
    else before.push({ partition, offset: offset === HIGH_WATERMARK ? 'latest' : offset })
  }
  if (before.length === 0) return [...results.values()]
  try {
    const { broker, context } = session
    const starts = await broker.topics.deleteRecords(
      context,
      { name },
      before,
      (partition, error) => fail(partition, codeOf(error)),
    )
    for (const { partition, offset } of starts)
      results.set(partition, { partitionIndex: partition, lowWatermark: offset })
  } catch (error) {
    const errorCode = codeOf(error)
    for (const { partition } of before) if (!results.has(partition)) fail(partition, errorCode)
  }
  return Array.from(offsets.keys(), (partition) => results.get(partition) as Result)
}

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
