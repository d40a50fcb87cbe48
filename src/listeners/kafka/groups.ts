// Helpers shared by the group and offset handlers.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { GroupStatus } from '../../model/group/kafka-group.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

type Codes = Partial<Record<ErrorCode, keyof typeof KAFKA_ERROR>>

const CODES: Codes = {
  INVALID_GROUP_NAME: 'INVALID_GROUP_ID',
  UNKNOWN_GROUP: 'GROUP_ID_NOT_FOUND',
  NOT_AUTHORIZED: 'GROUP_AUTHORIZATION_FAILED',
  UNKNOWN_TOPIC: 'UNKNOWN_TOPIC_OR_PARTITION',
  UNKNOWN_PARTITION: 'UNKNOWN_TOPIC_OR_PARTITION',
  GROUP_ACTIVE: 'INCONSISTENT_GROUP_PROTOCOL',
  OFFSETS_TOO_LARGE: 'GROUP_MAX_SIZE_REACHED',
  STALE_EPOCH: 'NOT_COORDINATOR',
  BROKER_STOPPED: 'NOT_COORDINATOR',
  NOT_ENOUGH_BROKERS: 'COORDINATOR_NOT_AVAILABLE',
  NOT_ENOUGH_REPLICAS: 'COORDINATOR_NOT_AVAILABLE',
  STORAGE_FULL: 'COORDINATOR_NOT_AVAILABLE',
}

/** Transient errors become NOT_COORDINATOR, on which clients find the coordinator and retry. */
export function groupFailure(error: unknown, overrides: Codes = {}): Failure {
  if (!(error instanceof EastGuardError)) throw error
  if (error.code === 'NOT_AUTHORIZED' && error.detail['resource'] === 'topic')
    return failure('TOPIC_AUTHORIZATION_FAILED', error.message)
  const name =
    overrides[error.code] ?? CODES[error.code] ?? (error.retriable ? 'NOT_COORDINATOR' : undefined)
  return name === undefined ? failureOf(error, 'NOT_COORDINATOR') : failure(name, error.message)
}

/** Waits for a join or sync, but does not hold up a broker that is stopping. */
export function awaitRebalance<Result extends { readonly status: GroupStatus }>(
  session: KafkaClientSession,
  pending: Promise<Result>,
): Promise<Failure | (Result & { readonly errorCode: number })> {
  return new Promise((resolve, reject) => {
    const finish = (): void =>
      resolve(failure('NOT_COORDINATOR', 'the broker is stopping or short of memory'))
    session.delay({ finish, cancel: finish })
    pending
      .then((result) => ({ ...result, errorCode: KAFKA_ERROR[result.status] }), groupFailure)
      .then(resolve, reject)
  })
}

/** Why a partition cannot have a committed offset, given the result of `findTopic`. */
export function partitionError(topic: TopicView | Failure, partition: number): number | undefined {
  if ('errorCode' in topic) {
    const isTransient = topic.errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER
    return isTransient ? KAFKA_ERROR.COORDINATOR_LOAD_IN_PROGRESS : topic.errorCode
  }
  const exists = partition >= 0 && partition < topic.policy.partitions
  return exists ? undefined : KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
}

/** As Java prints an address. Tools strip the slash. */
export function javaAddress(host: string): string {
  return host && `/${host}`
}
