import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { INIT_PRODUCER_ID } from '../../../wire/kafka/messages/init-producer-id.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { failureOf } from '../errors.ts'
import { type Handler, handler } from '../handler.ts'
import { producerOf, transactionFailure, WITHOUT_PRODUCER_FENCED } from '../transactions.ts'

const PRODUCER_FENCED_VERSION = 4

export const initProducerId: Handler = handler(
  INIT_PRODUCER_ID,
  async (request, session, { version }) => {
    const { broker, context } = session
    const { transactionalId, producerId, producerEpoch } = request
    if (transactionalId === '' || (producerId === -1) !== (producerEpoch === -1))
      return refusal(KAFKA_ERROR.INVALID_REQUEST)
    if (transactionalId === null) {
      return await broker.records.allocateProducerId(context).then(
        (id) => ({ producerId: id, producerEpoch: 0 }),
        (error: unknown) => refusal(failureOf(error, 'COORDINATOR_LOAD_IN_PROGRESS').errorCode),
      )
    }
    // @platformatic/kafka starts with id 0, which is never allocated. As a repeated request, its
    // restart would keep the epoch, and its first batches would pass for duplicates.
    const isNew = producerId === -1 || (producerId === 0 && producerEpoch === 0)
    try {
      const next = await unlessStopping(session, { transactionalId }, () =>
        broker.transactions.init(context, {
          transactionalId,
          timeoutMs: Math.max(0, request.transactionTimeoutMs),
          resume: isNew ? undefined : producerOf({ ...request, transactionalId }),
        }),
      )
      return { producerId: next.producerId, producerEpoch: next.epoch }
    } catch (error) {
      const overrides = version < PRODUCER_FENCED_VERSION ? WITHOUT_PRODUCER_FENCED : {}
      return refusal(transactionFailure(error, overrides).errorCode)
    }
  },
)

function refusal(errorCode: number): { errorCode: number; producerEpoch: number } {
  return { errorCode, producerEpoch: -1 }
}
