import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { TXN_OFFSET_COMMIT } from '../../../wire/kafka/messages/txn-offset-commit.ts'
import { unlessStopping } from '../coordinator-redirect.ts'
import { type Handler, handler } from '../handler.ts'
import { commitValid } from '../offset-commits.ts'
import { producerOf, transactionFailure, WITHOUT_PRODUCER_FENCED } from '../transactions.ts'

const ABORTABLE_VERSION = 4
/** Clients send it under `transaction.version=2`, without AddOffsetsToTxn. */
const IMPLICIT_ADD_VERSION = 5

export const txnOffsetCommit: Handler = handler(
  TXN_OFFSET_COMMIT,
  (request, session, { version }) => {
    const { groupId: group, generationId, memberId, groupInstanceId } = request
    const producer = { ...producerOf(request), addsPartition: version >= IMPLICIT_ADD_VERSION }
    return commitValid(session, request.topics, async (offsets) => {
      try {
        const commit = { group, generationId, memberId, groupInstanceId, offsets }
        const { broker, context } = session
        const status = await unlessStopping(session, { group }, () =>
          broker.transactions.commitKafkaOffsets(context, producer, commit),
        )
        return KAFKA_ERROR[status]
      } catch (error) {
        return transactionFailure(error, {
          ...WITHOUT_PRODUCER_FENCED,
          ...(version >= ABORTABLE_VERSION && {
            INVALID_TRANSACTION_STATE: 'TRANSACTION_ABORTABLE',
          }),
          CONCURRENT_TRANSACTIONS: 'COORDINATOR_LOAD_IN_PROGRESS',
          OFFSETS_TOO_LARGE: 'INVALID_COMMIT_OFFSET_SIZE',
        }).errorCode
      }
    })
  },
)
