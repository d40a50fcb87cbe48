// Translates broker errors to Kafka error codes.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'

const CODES: Partial<Record<ErrorCode, number>> = {
  UNKNOWN_TOPIC: KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  UNKNOWN_PARTITION: KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  NOT_AUTHORIZED: KAFKA_ERROR.TOPIC_AUTHORIZATION_FAILED,
  TOPIC_EXISTS: KAFKA_ERROR.TOPIC_ALREADY_EXISTS,
  // As in Kafka with ZooKeeper, for a topic that is marked for deletion.
  TOPIC_DELETED: KAFKA_ERROR.TOPIC_ALREADY_EXISTS,
  INVALID_TOPIC_NAME: KAFKA_ERROR.INVALID_TOPIC_EXCEPTION,
  TOPIC_PROTECTED: KAFKA_ERROR.INVALID_TOPIC_EXCEPTION,
  INVALID_POLICY: KAFKA_ERROR.INVALID_CONFIG,
  // A topic config that the cluster's feature level does not have yet.
  UNSUPPORTED_VERSION: KAFKA_ERROR.INVALID_CONFIG,
  INVALID_ARGUMENT: KAFKA_ERROR.INVALID_REQUEST,
  NOT_ENOUGH_BROKERS: KAFKA_ERROR.INVALID_REPLICATION_FACTOR,
  BATCH_TOO_LARGE: KAFKA_ERROR.MESSAGE_TOO_LARGE,
  CORRUPT_BATCH: KAFKA_ERROR.INVALID_RECORD,
  INVALID_SCHEDULE: KAFKA_ERROR.INVALID_RECORD,
  SCHEDULES_FULL: KAFKA_ERROR.POLICY_VIOLATION,
  KEY_REQUIRED: KAFKA_ERROR.INVALID_RECORD,
  UNSUPPORTED_BATCH: KAFKA_ERROR.INVALID_RECORD,
  NOT_ENOUGH_REPLICAS: KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  STORAGE_FULL: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  DAMAGED: KAFKA_ERROR.KAFKA_STORAGE_ERROR,
  // A Kafka producer may start at any sequence, so an old sequence is no proof of a stored batch.
  DUPLICATE_SEQUENCE: KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER,
  OUT_OF_ORDER_SEQUENCE: KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER,
  UNKNOWN_PRODUCER_ID: KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER,
  IDEMPOTENCE_REQUIRED: KAFKA_ERROR.INVALID_RECORD,
  PRODUCER_FENCED: KAFKA_ERROR.INVALID_PRODUCER_EPOCH,
  TRANSACTION_ABORTED: KAFKA_ERROR.INVALID_PRODUCER_EPOCH,
  INVALID_TRANSACTION_STATE: KAFKA_ERROR.INVALID_TXN_STATE,
  UNKNOWN_TRANSACTIONAL_ID: KAFKA_ERROR.INVALID_PRODUCER_ID_MAPPING,
  TRANSACTION_LIMIT: KAFKA_ERROR.POLICY_VIOLATION,
  // Producers do not retry on this code, and can abort their transaction after it.
  TRANSACTIONS_DISABLED: KAFKA_ERROR.POLICY_VIOLATION,
  // As in Kafka: every producer retries on this code.
  CONCURRENT_TRANSACTIONS: KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  OFFSET_OUT_OF_RANGE: KAFKA_ERROR.OFFSET_OUT_OF_RANGE,
  NOT_LEADER: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  NOT_REPLICA: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
}

/** Messages quote client input, and must still fit a protocol string. */
const MESSAGE_CHARS_MAX = 1000

interface RecordError {
  readonly batchIndex: number
  readonly batchIndexErrorMessage: string
}

export interface Failure {
  readonly errorCode: number
  readonly errorMessage: string
  /** For a produced batch: the records that caused the failure. */
  readonly recordErrors?: readonly RecordError[]
}

export function failure(name: keyof typeof KAFKA_ERROR, message: string): Failure {
  return { errorCode: KAFKA_ERROR[name], errorMessage: message.slice(0, MESSAGE_CHARS_MAX) }
}

/**
 * Clients retry on different codes in each API, so the caller names the code for transient errors
 * that have no Kafka equivalent. Rethrows anything but an EastGuardError.
 */
export function failureOf(error: unknown, transient: keyof typeof KAFKA_ERROR): Failure {
  if (!(error instanceof EastGuardError)) throw error
  if (error.code === 'TOPIC_PROTECTED' && 'protection' in error.detail)
    return failure('POLICY_VIOLATION', error.message)
  const message =
    error.code === 'UNSUPPORTED_VERSION' ? `${error.message}; ${error.hint}` : error.message
  const isTransient = error.retriable || error.code === 'BROKER_STOPPED'
  const fallback = failure(isTransient ? transient : 'UNKNOWN_SERVER_ERROR', message)
  return { ...fallback, errorCode: CODES[error.code] ?? fallback.errorCode }
}

/** The failure of a config request about any type of resource. Rethrows like `failureOf`. */
export function configFailure(error: unknown): Failure {
  if (!(error instanceof EastGuardError)) throw error
  const { code, message, detail } = error
  if (code === 'NOT_AUTHORIZED' && detail['resource'] === 'group')
    return failure('GROUP_AUTHORIZATION_FAILED', message)
  if (code === 'INVALID_GROUP_NAME') return failure('INVALID_REQUEST', message)
  return code === 'INVALID_CONFIG' ? failure(code, message) : failureOf(error, 'REQUEST_TIMED_OUT')
}
