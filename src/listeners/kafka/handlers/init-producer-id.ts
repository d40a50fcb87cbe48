import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { INIT_PRODUCER_ID } from '../../../wire/kafka/messages/init-producer-id.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

export const initProducerId: Handler = handler(
  INIT_PRODUCER_ID,
  async ({ transactionalId }, { broker, context }) => {
    // Transactions are not supported, and clients treat this code as fatal instead of retrying.
    if (transactionalId) return { errorCode: KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED }
    try {
      return { producerId: await broker.records.allocateProducerId(context), producerEpoch: 0 }
    } catch (error) {
      return failureOf(error, 'COORDINATOR_LOAD_IN_PROGRESS')
    }
  },
)
