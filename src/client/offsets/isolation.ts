// The isolation levels of the SDK's reads.

import { EastGuardError } from '../../base/errors.ts'

export const ISOLATION_LEVELS = ['read-committed', 'read-uncommitted'] as const

/** Explains the UNKNOWN_OPERATION with which an older broker answers an uncommitted read. */
export function uncommittedError(what: string, cause: EastGuardError): EastGuardError {
  const message = `${what}: the isolation 'read-uncommitted' needs brokers of 0.3.0 or later`
  const hint = "upgrade the brokers, or use the isolation 'read-committed'"
  return new EastGuardError('UNKNOWN_OPERATION', message, { hint, cause })
}
