import { ADD_OFFSETS_TO_TXN } from '../../../wire/kafka/messages/add-offsets-to-txn.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { type Handler, handler } from '../handler.ts'
import { producerOf, transactionFailure, WITHOUT_PRODUCER_FENCED } from '../transactions.ts'

const PRODUCER_FENCED_VERSION = 2

export const addOffsetsToTxn: Handler = handler(
  ADD_OFFSETS_TO_TXN,
  async (request, session, { version }) => {
    const { broker, context } = session
    try {
      await unlessStopping(session, request, () =>
        broker.transactions.addGroup(context, producerOf(request), request.groupId),
      )
      return {}
    } catch (error) {
      return transactionFailure(
        error,
        version < PRODUCER_FENCED_VERSION ? WITHOUT_PRODUCER_FENCED : {},
      )
    }
  },
)
