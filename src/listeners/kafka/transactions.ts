// Helpers shared by the transaction handlers.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { TransactionalProducer } from '../../model/transaction/types.ts'
import type { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type Failure, failure } from './errors.ts'
import { groupFailure } from './groups.ts'

type Codes = Partial<Record<ErrorCode, keyof typeof KAFKA_ERROR>>

const CODES: Codes = {
  CONCURRENT_TRANSACTIONS: 'CONCURRENT_TRANSACTIONS',
  INVALID_TRANSACTION_STATE: 'INVALID_TXN_STATE',
  UNKNOWN_TRANSACTIONAL_ID: 'INVALID_PRODUCER_ID_MAPPING',
  INVALID_TRANSACTION_TIMEOUT: 'INVALID_TRANSACTION_TIMEOUT',
  TRANSACTION_LIMIT: 'POLICY_VIOLATION',
  PRODUCER_FENCED: 'PRODUCER_FENCED',
  TRANSACTION_ABORTED: 'PRODUCER_FENCED',
}

/** For the request versions that predate the code PRODUCER_FENCED. */
export const WITHOUT_PRODUCER_FENCED: Codes = {
  PRODUCER_FENCED: 'INVALID_PRODUCER_EPOCH',
  TRANSACTION_ABORTED: 'INVALID_PRODUCER_EPOCH',
}

/** Transient errors become NOT_COORDINATOR, on which clients find the coordinator and retry. */
export function transactionFailure(error: unknown, overrides: Codes = {}): Failure {
  const isDenied = error instanceof EastGuardError && error.code === 'NOT_AUTHORIZED'
  return isDenied && error.detail['resource'] === 'transactional-id'
    ? failure('TRANSACTIONAL_ID_AUTHORIZATION_FAILED', error.message)
    : groupFailure(error, { ...CODES, ...overrides })
}

/** A negative id or epoch matches no producer, like the highest ones. */
export function producerOf(request: {
  readonly transactionalId: string
  readonly producerId: number
  readonly producerEpoch: number
}): TransactionalProducer {
  const { transactionalId, producerId, producerEpoch } = request
  return {
    transactionalId,
    producerId: producerId < 0 ? Number.MAX_SAFE_INTEGER : producerId,
    epoch: producerEpoch < 0 ? 0xffff : producerEpoch,
  }
}
