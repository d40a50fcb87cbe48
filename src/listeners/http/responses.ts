// JSON responses, and the HTTP status of each error.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError, ERRORS, type ErrorCode } from '../../base/errors.ts'
import type { ApiError } from '../../model/http-api.ts'
import type { HttpResponse } from '../../ports/http.ts'

/** Other errors are 503 if retriable, otherwise 400. */
const STATUS: Partial<Record<ErrorCode, number>> = {
  AUTHENTICATION_REQUIRED: 401,
  AUTHENTICATION_FAILED: 401,
  NOT_AUTHORIZED: 403,
  TOPIC_PROTECTED: 403,
  UNKNOWN_TOPIC: 404,
  UNKNOWN_PARTITION: 404,
  UNKNOWN_GROUP: 404,
  UNKNOWN_USER: 404,
  UNKNOWN_BROKER: 404,
  UNKNOWN_TRANSACTIONAL_ID: 404,
  INVALID_TRANSACTION_STATE: 409,
  NO_PENDING_REMOVAL: 404,
  TOPIC_EXISTS: 409,
  TOPIC_DELETED: 409,
  USER_EXISTS: 409,
  RANGE_FIXED: 409,
  GROUP_ACTIVE: 409,
  PREVIEW_OUTDATED: 409,
  RECORD_NOT_WAITING: 409,
  TOO_MANY_RECORD_REQUESTS: 409,
  RECORDS_LOST: 410,
  BATCH_TOO_LARGE: 413,
  DEDUPLICATION_CONFLICT: 422,
  PARTIALLY_STORED: 424,
  TOO_MANY_REQUESTS: 429,
  LOGIN_THROTTLED: 429,
  CONNECTION_QUOTA: 429,
  INTERNAL: 500,
  DAMAGED: 500,
  DECODE_FAILED: 500,
  DISK_FAILED: 500,
  DEDUPLICATION_FULL: 507,
  SCHEDULES_FULL: 507,
}

/** Replaces hints that name options of the command line. */
const HINTS: Partial<Record<ErrorCode, string>> = {
  AUTHENTICATION_REQUIRED: 'send "Authorization: Bearer TOKEN", or Basic credentials over TLS',
  IDEMPOTENCE_REQUIRED: "write with another client, or set the topic's idempotence to optional",
  INVALID_TRANSACTION_STATE: 'check the list of open transactions',
  RECORDS_LOST: 'add skipLost=true to continue after the lost offsets',
  UNKNOWN_TRANSACTIONAL_ID: 'check the id in the list of open transactions',
  TOPIC_EXISTS: 'use another name, or "ifNotExists": true to accept the existing topic',
}

/** The same for errors that have no more specific hint. */
const DEFAULT_HINTS: Partial<Record<ErrorCode, string>> = {
  AUTH_DISABLED: 'set auth on the brokers to manage users',
  DEDUPLICATION_CONFLICT:
    'use a new Idempotency-Key or deduplicationId for a new record, and repeat a record with exactly the same value',
  DEDUPLICATION_DISABLED: "set deduplication_window_ms in the topic's policy",
  DEDUPLICATION_FULL:
    'make room as the message says, or wait until ids expire; then send the record again',
  INVALID_ARGUMENT: 'correct the request and send it again',
  NOT_AUTHORIZED: 'ask an administrator for the grant',
  UNKNOWN_BROKER: 'use a number or node id from the list of brokers',
  UNKNOWN_USER: 'check the name in the list of users',
  USER_EXISTS: "use another name, or change that user's password",
}

/** An error of the HTTP layer itself. */
export class HttpError extends EastGuardError {
  readonly status: number

  constructor(status: number, code: ErrorCode, message: string, hint: string) {
    super(code, message, { hint })
    this.status = status
  }
}

export function invalid(message: string, hint: string): EastGuardError {
  return new EastGuardError('INVALID_ARGUMENT', message, { hint })
}

function json(status: number, value: unknown): HttpResponse {
  return { status, contentType: 'application/json', body: `${JSON.stringify(value)}\n` }
}

export function jsonBytes(value: unknown): Uint8Array {
  return utf8(`${JSON.stringify(value)}\n`)
}

export function errorBody({ code, message, hint, retriable }: EastGuardError): ApiError {
  const fallback = hint === ERRORS[code].hint ? DEFAULT_HINTS[code] : undefined
  return { code, message, hint: HINTS[code] ?? fallback ?? hint, retriable }
}

export function statusOf({ code, retriable }: Pick<ApiError, 'code' | 'retriable'>): number {
  return STATUS[code as ErrorCode] ?? (retriable ? 503 : 400)
}

export function errorResponse(error: EastGuardError): HttpResponse {
  const status = error instanceof HttpError ? error.status : statusOf(error)
  // A Basic challenge would make browsers store the password and send it unasked.
  const headers = status === 401 ? { 'www-authenticate': 'Bearer' } : {}
  return { ...json(status, { error: errorBody(error) }), headers }
}
