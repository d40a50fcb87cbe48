// Logins and user management.

import { ByteReader, ByteWriter } from '../../base/cursor.ts'
import * as s from '../../base/schema.ts'
import { ACCESS_CHANGE, ACTION, USER_INFO } from '../../model/access/codec.ts'
import { AUTH_MODES } from '../../model/access/types.ts'
import { OPERATION } from './operations.ts'

/** One step of a SASL exchange. */
export const authenticate = {
  operation: OPERATION.AUTHENTICATE,
  request: s.struct({ mechanism: s.text, message: s.blob }),
  response: s.struct({ response: s.blob, done: s.bool }),
}

/** The SASL response to a JWT: the milliseconds within which the client should renew its session. */
export function encodeLifetime(lifetimeMs: number): Uint8Array {
  return new ByteWriter(4).u32(lifetimeMs).finish()
}

/** Later versions may append fields. Throws Truncated. */
export function decodeLifetime(response: Uint8Array): number {
  return new ByteReader(response).u32()
}

/** Returns whether anything changed. */
export const alterAccess = {
  operation: OPERATION.ALTER_ACCESS,
  request: ACCESS_CHANGE,
  response: s.bool,
}

export const describeAccounts = {
  operation: OPERATION.DESCRIBE_ACCOUNTS,
  request: s.struct({ after: s.text }),
  response: s.struct({ users: s.list(USER_INFO), more: s.bool }),
}

export const whoami = {
  operation: OPERATION.WHOAMI,
  request: s.empty,
  response: s.struct({ auth: s.choice(AUTH_MODES), user: s.text, method: s.text }),
}

export const checkAccess = {
  operation: OPERATION.CHECK_ACCESS,
  /** An empty user means the caller. */
  request: s.struct({ action: s.struct(ACTION), user: s.text }),
  response: s.struct({ allowed: s.bool, reason: s.text }),
}
