// Helpers shared by the ACL and SCRAM credential handlers.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { ScramMechanism, UserInfo } from '../../model/access/types.ts'
import type { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

type Codes = Partial<Record<ErrorCode, keyof typeof KAFKA_ERROR>>

export const MECHANISM_CODE: Readonly<Record<ScramMechanism, number>> = {
  'SCRAM-SHA-256': 1,
  'SCRAM-SHA-512': 2,
}

const CODES: Codes = {
  AUTH_DISABLED: 'SECURITY_DISABLED',
  AUTHENTICATION_REQUIRED: 'CLUSTER_AUTHORIZATION_FAILED',
  NOT_AUTHORIZED: 'CLUSTER_AUTHORIZATION_FAILED',
  UNKNOWN_USER: 'RESOURCE_NOT_FOUND',
  USER_EXISTS: 'DUPLICATE_RESOURCE',
}

export function accessFailure(error: unknown, overrides: Codes = {}): Failure {
  if (!(error instanceof EastGuardError)) throw error
  const name = overrides[error.code] ?? CODES[error.code]
  return name === undefined ? failureOf(error, 'REQUEST_TIMED_OUT') : failure(name, error.message)
}

/** Needs admin, because a Kafka client would mistake a partial list for a complete one. */
export async function allUsers({
  broker,
  context,
}: KafkaClientSession): Promise<readonly UserInfo[]> {
  await broker.access.requireAdmin(context)
  return await broker.access.listUsers(context)
}
