// Generators for the messages that run, list and abort transactions.

import { TRANSACTION_PHASES } from '../../../../src/model/transaction/types.ts'
import { consumeUncommitted } from '../../../../src/wire/native/consume.ts'
import { listRecordEnds, listUncommittedOffsets } from '../../../../src/wire/native/records.ts'
import * as wire from '../../../../src/wire/native/transactions.ts'
import { fc } from '../../fast-check.ts'
import type { MessageCase } from './messages.ts'

const transactionalId = fc.string({ unit: 'binary', maxLength: 8 })
const topicId = fc.stringMatching(/^[0-9a-f]{32}$/)
const producerEpoch = { producerId: fc.maxSafeNat(), epoch: fc.nat(0xffff) }
const offset = fc.maxSafeInteger()
const error = fc.constantFrom(undefined, 'UNKNOWN_TOPIC')
const few = (fields: Record<string, fc.Arbitrary<unknown>>): fc.Arbitrary<unknown[]> =>
  fc.array(fc.record(fields), { maxLength: 2 })
const summary = fc.record({
  transactionalId,
  ...producerEpoch,
  phase: fc.constantFrom(...TRANSACTION_PHASES),
  timeoutMs: fc.nat(),
  startedAtMs: fc.maxSafeInteger(),
})

export const TRANSACTION_MESSAGES: readonly MessageCase[] = [
  {
    name: 'LIST_RECORD_ENDS',
    message: listRecordEnds,
    request: fc.record({
      partitions: fc.array(fc.record({ topicId, partition: fc.nat() }), { maxLength: 2 }),
    }),
    response: fc.record({
      partitions: fc.array(
        fc.record({
          error: fc.constantFrom(undefined, 'UNKNOWN_TOPIC'),
          offset: fc.maxSafeInteger(),
        }),
        { maxLength: 2 },
      ),
    }),
  },
  {
    name: 'LIST_UNCOMMITTED_OFFSETS',
    message: listUncommittedOffsets,
    request: fc.record({
      partitions: few({ topicId, partition: fc.nat(), at: offset, fromSegment: offset }),
    }),
    response: fc.record({
      partitions: few({ error, offset, timestamp: offset, recordsEnd: offset }),
    }),
  },
  {
    name: 'CONSUME_UNCOMMITTED',
    message: consumeUncommitted,
    request: fc.record({
      creditBytes: fc.nat(),
      keySpan: fc.constant(undefined),
      partitions: few({ topicId, partition: fc.nat(), offset }),
    }),
    response: fc.record({ partitions: few({ error, highWatermark: offset, logStart: offset }) }),
  },
  {
    name: 'INIT_TRANSACTIONS',
    message: wire.initTransactions,
    request: fc.record({
      transactionalId,
      timeoutMs: fc.nat(),
      resume: fc.option(fc.record(producerEpoch), { nil: undefined }),
    }),
    response: fc.record(producerEpoch),
  },
  {
    name: 'COMMIT_TRANSACTION_OFFSETS',
    message: wire.commitTransactionOffsets,
    request: fc.record({
      producer: fc.record({ transactionalId, ...producerEpoch }),
      group: transactionalId,
      incarnation: fc.maxSafeNat(),
      rewind: fc.boolean(),
      offsets: fc.array(
        fc.record({
          topicId,
          partition: fc.nat(),
          offset: fc.maxSafeNat(),
          metadata: transactionalId,
          epoch: fc.maxSafeNat(),
        }),
        { maxLength: 2 },
      ),
    }),
    response: fc.constant({}),
  },
  {
    name: 'END_TRANSACTION',
    message: wire.endTransaction,
    request: fc.record({ transactionalId, ...producerEpoch, commit: fc.boolean() }),
    response: fc.record(producerEpoch),
  },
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
    request: fc.record({ topicId, partition: fc.nat() }),
    response: fc.record({ firstOffset: fc.maxSafeNat() }),
  },
]
