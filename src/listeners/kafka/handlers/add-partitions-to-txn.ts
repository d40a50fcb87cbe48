import { isSystemTopic } from '../../../model/topic/name.ts'
import { TRANSACTION_PARTITIONS_MAX } from '../../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { ADD_PARTITIONS_TO_TXN } from '../../../wire/kafka/messages/add-partitions-to-txn.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { partitionError } from '../groups.ts'
import { type Handler, handler } from '../handler.ts'
import { mapInChunks, partitionsByTopic } from '../items.ts'
import { findTopic } from '../topics.ts'
import { producerOf, transactionFailure, WITHOUT_PRODUCER_FENCED } from '../transactions.ts'

const PRODUCER_FENCED_VERSION = 2

/** All partitions are added, or none. */
export const addPartitionsToTxn: Handler = handler(
  ADD_PARTITIONS_TO_TXN,
  async (request, session, { version }) => {
    const { broker, context } = session
    const producer = producerOf({
      transactionalId: request.v3AndBelowTransactionalId,
      producerId: request.v3AndBelowProducerId,
      producerEpoch: request.v3AndBelowProducerEpoch,
    })
    const requested = partitionsByTopic(
      request.v3AndBelowTopics.map(({ name, partitions }) => ({
        name,
        partitionIndexes: partitions,
      })),
    )
    const topics = await mapInChunks(session, [...requested], async ([name, partitions]) => {
      const topic = await findTopic(session, { name })
      const topicId = 'errorCode' in topic ? undefined : topic.topicId
      const isDenied =
        isSystemTopic(name) ||
        (topicId !== undefined && broker.records.produceDenial(context, topicId) !== undefined)
      const checked = Array.from(partitions, (partition) => ({
        target: topicId && { topicId, partition },
        partition,
        errorCode: isDenied
          ? KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED
          : partitionError(topic, partition),
      }))
      return { name, checked }
    })
    const all = topics.flatMap(({ checked }) => checked)
    const add = async (): Promise<number> => {
      if (all.some(({ errorCode }) => errorCode !== undefined))
        return KAFKA_ERROR.OPERATION_NOT_ATTEMPTED
      if (all.length > TRANSACTION_PARTITIONS_MAX) return KAFKA_ERROR.POLICY_VIOLATION
      const partitions = all.flatMap(({ target }) => target ?? [])
      await unlessStopping(session, producer, () =>
        broker.transactions.addPartitions(context, producer, partitions),
      )
      return KAFKA_ERROR.NONE
    }
    const overrides = version < PRODUCER_FENCED_VERSION ? WITHOUT_PRODUCER_FENCED : {}
    const outcome = await add().catch(
      (error: unknown) => transactionFailure(error, overrides).errorCode,
    )
    return {
      resultsByTopicV3AndBelow: topics.map(({ name, checked }) => ({
        name,
        resultsByPartition: checked.map(({ partition, errorCode = outcome }) => ({
          partitionIndex: partition,
          partitionErrorCode: errorCode,
        })),
      })),
    }
  },
)
