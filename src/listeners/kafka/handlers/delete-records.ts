import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { DELETE_RECORDS } from '../../../wire/kafka/messages/delete-records.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'

const HIGH_WATERMARK = -1

/** Each partition is a call of its own, because Kafka lets partitions fail independently. */
export const deleteRecords: Handler = handler(DELETE_RECORDS, async (request, session) => ({
  topics: await mapInChunks(session, request.topics, async ({ name, partitions }) => ({
    name,
    partitions: await mapInChunks(session, partitions, async ({ partitionIndex, offset }) => {
      const failed = { partitionIndex, lowWatermark: -1 }
      if (offset < HIGH_WATERMARK) return { ...failed, errorCode: KAFKA_ERROR.OFFSET_OUT_OF_RANGE }
      try {
        const [start] = await session.broker.topics.deleteRecords(session.context, { name }, [
          { partition: partitionIndex, offset: offset === HIGH_WATERMARK ? 'latest' : offset },
        ])
        return { partitionIndex, lowWatermark: start?.offset }
      } catch (error) {
        return { ...failed, ...failureOf(error, 'REQUEST_TIMED_OUT') }
      }
    }),
  })),
}))
