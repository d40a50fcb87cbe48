// Handlers that run, list and abort transactions.

import { EastGuardError } from '../../../base/errors.ts'
import { SYSTEM_PARTITIONS } from '../../../model/segment/state-section.ts'
import {
  abortHangingTransaction,
  abortTransaction,
  commitTransactionOffsets,
  endTransaction,
  initTransactions,
  listTransactions,
} from '../../../wire/native/transactions.ts'
import { type HandlerEntry, handler } from './handler.ts'

export const TRANSACTION_HANDLERS: readonly HandlerEntry[] = [
  handler(initTransactions, (api, context, request) => api.transactions.init(context, request)),
  handler(commitTransactionOffsets, async (api, context, { producer, ...request }) => {
    await api.transactions.commitOffsets(context, producer, request)
    return {}
  }),
  handler(endTransaction, (api, context, request) =>
    api.transactions.end(context, { ...request, raisesEpoch: true, awaitsMarkers: true }),
  ),
  handler(listTransactions, async (api, context, query) => {
    if (query.logPartition >= SYSTEM_PARTITIONS) {
      const message = `the transaction log has partitions 0 to ${SYSTEM_PARTITIONS - 1}, not ${query.logPartition}`
      throw new EastGuardError('INVALID_ARGUMENT', message)
    }
    return { transactions: await api.transactions.list(context, query) }
  }),
  handler(abortTransaction, async (api, context, { transactionalId }) => {
    await api.transactions.abort(context, transactionalId)
    return {}
  }),
  handler(abortHangingTransaction, async (api, context, partition) => ({
    firstOffset: await api.transactions.abortHanging(context, partition),
  })),
]
