// Listing and aborting transactions.

import * as s from '../../base/schema.ts'
import { TOPIC_PARTITION } from '../../model/group/offsets.ts'
import { TRANSACTION_SUMMARY } from '../../model/transaction/types.ts'
import { OPERATION } from './operations.ts'

/** The ids in one partition of the transaction log. Without `all`, only those with an open transaction. */
export const listTransactions = {
  operation: OPERATION.LIST_TRANSACTIONS,
  request: s.struct({ logPartition: s.u32, all: s.bool }),
  response: s.struct({ transactions: s.list(s.struct(TRANSACTION_SUMMARY)) }),
}

export const abortTransaction = {
  operation: OPERATION.ABORT_TRANSACTION,
  request: s.struct({ transactionalId: s.text }),
  response: s.empty,
}

/** Aborts the partition's oldest open transaction, if no coordinator knows it. */
export const abortHangingTransaction = {
  operation: OPERATION.ABORT_HANGING_TRANSACTION,
  request: s.struct(TOPIC_PARTITION),
  response: s.struct({ firstOffset: s.u53 }),
}
