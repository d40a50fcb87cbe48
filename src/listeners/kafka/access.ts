// Helpers shared by the ACL, quota and SCRAM credential handlers.

import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import type { ScramCredential, ScramMechanism, UserInfo } from '../../model/access/types.ts'
import { changeFault } from '../../model/access/validate.ts'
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

/** The keys of Kafka's client quotas that a user's quota has. */
export const QUOTA_KEYS: ReadonlyMap<string, 'produceBytesPerSecond' | 'consumeBytesPerSecond'> =
  new Map([
    ['producer_byte_rate', 'produceBytesPerSecond'],
    ['consumer_byte_rate', 'consumeBytesPerSecond'],
  ])

/** Throws INVALID_ARGUMENT. */
export function checkChange({ ports }: KafkaClientSession, change: AccessChange): void {
  const fault = changeFault(change, ports.clock.wall())
  if (fault !== undefined) throw new EastGuardError('INVALID_ARGUMENT', fault)
}

/**
 * In Kafka a principal has ACLs and quotas whether or not it has a credential. A missing user is
 * therefore created, without a password, but not for a change that is invalid.
 */
export async function alterOrCreateUser(
  session: KafkaClientSession,
  change: AccessChange,
  exists: boolean,
): Promise<void> {
  const { broker, context } = session
  checkChange(session, change)
  if (!exists) await tryCreateUser(session, change.user, [])
  await broker.access.alter(context, change)
}

/** False if another request has created it: tools send a user's ACLs and credential in parallel. */
export async function tryCreateUser(
  { broker, context }: KafkaClientSession,
  user: string,
  credentials: readonly ScramCredential[],
): Promise<boolean> {
  try {
    await broker.access.alter(context, { kind: 'createUser', user, credentials })
    return true
  } catch (error) {
    if (error instanceof EastGuardError && error.code === 'USER_EXISTS') return false
    throw error
  }
}
