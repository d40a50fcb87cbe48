// A transactional producer's calls, and listing and aborting transactions.

import * as s from '../../base/schema.ts'
import { COMMIT_REQUEST, TOPIC_PARTITION } from '../../model/group/offsets.ts'
import {
  INIT_REQUEST,
  PRODUCER_EPOCH,
  TRANSACTION_SUMMARY,
  TRANSACTIONAL_PRODUCER,
} from '../../model/transaction/types.ts'
import { OPERATION } from './operations.ts'

/** Fences the id's earlier producers, and aborts their transaction. */
export const initTransactions = {
  operation: OPERATION.INIT_TRANSACTIONS,
  request: s.struct(INIT_REQUEST),
  response: s.struct(PRODUCER_EPOCH),
}

/** Like COMMIT_OFFSETS, taking effect with the transaction. */
export const commitTransactionOffsets = {
  operation: OPERATION.COMMIT_TRANSACTION_OFFSETS,
  request: s.struct({ producer: s.struct(TRANSACTIONAL_PRODUCER), ...COMMIT_REQUEST }),
  response: s.empty,
}

/** Returns the producer id and epoch for the next transaction. */
export const endTransaction = {
  operation: OPERATION.END_TRANSACTION,
  request: s.struct({ ...TRANSACTIONAL_PRODUCER, commit: s.bool }),
  response: s.struct(PRODUCER_EPOCH),
}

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
