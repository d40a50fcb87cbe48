import type { TopicId } from '../../../model/ids.ts'
import { DESCRIBE_TRANSACTIONS } from '../../../wire/kafka/messages/describe-transactions.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks } from '../items.ts'
import { visibleTopic } from '../topics.ts'
import { transactionFailure } from '../transactions.ts'

export const describeTransactions: Handler = handler(
  DESCRIBE_TRANSACTIONS,
  async (request, session) => ({
    transactionStates: await mapInChunks(
      session,
      [...new Set(request.transactionalIds)],
      async (transactionalId) => {
        try {
          const found = await session.broker.transactions.describe(session.context, transactionalId)
          const byTopic = new Map<TopicId, number[]>()
          for (const { topicId, partition } of found.partitions) {
            if (!byTopic.has(topicId)) byTopic.set(topicId, [])
            byTopic.get(topicId)?.push(partition)
          }
          const topics = []
          for (const [topicId, partitions] of byTopic) {
            const topic = await visibleTopic(session, { topicId })
            if (topic !== undefined) topics.push({ topic: topic.name, partitions })
          }
          return {
            transactionalId,
            transactionState: found.phase,
            transactionTimeoutMs: found.timeoutMs,
            transactionStartTimeMs: found.startedAtMs,
            producerId: found.producerId,
            producerEpoch: found.epoch,
            topics,
          }
        } catch (error) {
          const unknown = 'TRANSACTIONAL_ID_NOT_FOUND'
          return {
            transactionalId,
            ...transactionFailure(error, { UNKNOWN_TRANSACTIONAL_ID: unknown }),
          }
        }
      },
    ),
  }),
)
