import { END_TXN } from '../../../wire/kafka/messages/end-txn.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { type Handler, handler } from '../handler.ts'
import { producerOf, transactionFailure, WITHOUT_PRODUCER_FENCED } from '../transactions.ts'

const PRODUCER_FENCED_VERSION = 2
/** Clients send it under `transaction.version=2`. */
const EPOCH_BUMP_VERSION = 5

export const endTxn: Handler = handler(END_TXN, async (request, session, { version }) => {
  const { broker, context } = session
  try {
    const { producerId, epoch } = await unlessStopping(session, request, () =>
      broker.transactions.end(context, {
        ...producerOf(request),
        commit: request.committed,
        raisesEpoch: version >= EPOCH_BUMP_VERSION,
        awaitsMarkers: false,
      }),
    )
    return { producerId, producerEpoch: epoch }
  } catch (error) {
    return transactionFailure(
      error,
      version < PRODUCER_FENCED_VERSION ? WITHOUT_PRODUCER_FENCED : {},
    )
  }
})
