import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { INIT_PRODUCER_ID } from '../../../wire/kafka/messages/init-producer-id.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'

export const initProducerId: Handler = handler(
  INIT_PRODUCER_ID,
  async ({ transactionalId, producerId, producerEpoch }, { broker, context }) => {
    // Transactions are not supported, and clients treat this code as fatal instead of retrying.
    if (transactionalId) return refusal(KAFKA_ERROR.TRANSACTIONAL_ID_AUTHORIZATION_FAILED)
    if (transactionalId === '' || (producerId === -1) !== (producerEpoch === -1))
      return refusal(KAFKA_ERROR.INVALID_REQUEST)
    try {
      return { producerId: await broker.records.allocateProducerId(context), producerEpoch: 0 }
    } catch (error) {
      return refusal(failureOf(error, 'COORDINATOR_LOAD_IN_PROGRESS').errorCode)
    }
  },
)

function refusal(errorCode: number): { errorCode: number; producerEpoch: number } {
  return { errorCode, producerEpoch: -1 }
}
