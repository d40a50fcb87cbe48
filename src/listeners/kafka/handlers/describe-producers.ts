import { topicNameFault } from '../../../model/topic/name.ts'
import { DESCRIBE_PRODUCERS } from '../../../wire/kafka/messages/describe-producers.ts'
import { failure, failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks, partitionsByTopic } from '../items.ts'
import { findTopic } from '../topics.ts'

export const describeProducers: Handler = handler(DESCRIBE_PRODUCERS, async (request, session) => ({
  topics: await mapInChunks(
    session,
    [...partitionsByTopic(request.topics)],
    async ([name, partitions]) => {
      const { broker, context } = session
      const fault = topicNameFault(name)
      const topic =
        fault === undefined
          ? await findTopic(session, { name })
          : failure('INVALID_TOPIC_EXCEPTION', fault)
      return {
        name,
        partitions: await mapInChunks(session, [...partitions], async (partitionIndex) => {
          if ('errorCode' in topic) return { partitionIndex, ...topic }
          try {
            const producers = await broker.records.producers(context, topic.topicId, partitionIndex)
            const activeProducers = producers.map(
              ({ id, epoch, lastSequence, lastTimeMs, transactionOffset }) => ({
                producerId: id,
                producerEpoch: epoch,
                lastSequence,
                lastTimestamp: lastTimeMs,
                currentTxnStartOffset: transactionOffset,
              }),
            )
            return { partitionIndex, activeProducers }
          } catch (error) {
            return { partitionIndex, ...failureOf(error, 'NOT_LEADER_OR_FOLLOWER') }
          }
        }),
      }
    },
  ),
}))
