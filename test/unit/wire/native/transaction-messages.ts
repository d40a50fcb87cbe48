// Generators for the messages that list and abort transactions.

import fc from 'fast-check'
import { TRANSACTION_PHASES } from '../../../../src/model/transaction/types.ts'
import * as wire from '../../../../src/wire/native/transactions.ts'
import type { MessageCase } from './messages.ts'

const transactionalId = fc.string({ unit: 'binary', maxLength: 8 })
const summary = fc.record({
  transactionalId,
  producerId: fc.maxSafeNat(),
  epoch: fc.nat(0xffff),
  phase: fc.constantFrom(...TRANSACTION_PHASES),
  timeoutMs: fc.nat(),
  startedAtMs: fc.maxSafeInteger(),
})

export const TRANSACTION_MESSAGES: readonly MessageCase[] = [
  {
    name: 'LIST_TRANSACTIONS',
    message: wire.listTransactions,
    request: fc.record({ logPartition: fc.nat(), all: fc.boolean() }),
    response: fc.record({ transactions: fc.array(summary, { maxLength: 2 }) }),
  },
  {
    name: 'ABORT_TRANSACTION',
    message: wire.abortTransaction,
    request: fc.record({ transactionalId }),
    response: fc.constant({}),
  },
  {
    name: 'ABORT_HANGING_TRANSACTION',
    message: wire.abortHangingTransaction,
    request: fc.record({ topicId: fc.stringMatching(/^[0-9a-f]{32}$/), partition: fc.nat() }),
    response: fc.record({ firstOffset: fc.maxSafeNat() }),
  },
]
