// The Idempotency-Key header, which gives each record of a request a deduplication id.

import { Buffer } from 'node:buffer'
import { hash } from 'node:crypto'
import type { EastGuardError } from '../../base/errors.ts'
import type { HttpRequest } from '../../ports/http.ts'
import { invalid } from './responses.ts'

/** With the prefix and a record's index, it fits into an id. */
const KEY_BYTES_MAX = 490
const SCOPE_CHARACTERS = 16
/** A string of RFC 8941, the form that the header's specification uses. Most clients omit the quotes. */
const QUOTED = /^"((?:[^"\\]|\\["\\])*)"$/

export const IDEMPOTENCY_KEY_HELP: string = `On a topic with a deduplication window, a repeated request with this key stores nothing twice. It has 1 to ${KEY_BYTES_MAX} bytes. Other topics ignore it. A strict topic keeps the keys of each user apart, and refuses another value with status 422.`

/** Returns the error for an invalid key, because only a topic with a window refuses it. */
export function idempotencyKey({ headers }: HttpRequest): string | EastGuardError | undefined {
  const sent = headers['idempotency-key']
  if (sent === undefined) return undefined
  const key = QUOTED.exec(sent)?.[1]?.replace(/\\(.)/g, '$1') ?? sent
  if (key.length > 0 && key.length <= KEY_BYTES_MAX) return key
  return invalid(
    `an Idempotency-Key needs 1 to ${KEY_BYTES_MAX} bytes, and this one has ${key.length}`,
    'send a value that only this request and its retries have, such as a UUID',
  )
}

/** The prefix keeps these ids apart from those of records. A header has one character per byte. */
export function idOfRecord(key: string, index: number): Uint8Array {
  return Buffer.from(`idempotency-key:${key}:${index}`, 'latin1')
}

/** Readers see the scope, so it is a short hash of the name. Anonymous callers share one. */
export function scopeOfUser(name: string = ''): Uint8Array {
  return Buffer.from(hash('sha256', name, 'base64url').slice(0, SCOPE_CHARACTERS))
}
