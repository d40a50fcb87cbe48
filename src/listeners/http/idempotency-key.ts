// The Idempotency-Key header, which gives each record of a request a deduplication id.

import { Buffer } from 'node:buffer'
import { createHash, hash } from 'node:crypto'
import type { HttpRequest } from '../../ports/http.ts'
import { fromJsonBytes } from './json-bytes.ts'
import type { NewRecord } from './record-body.ts'
import { invalid } from './responses.ts'

/** With the prefix and a record's index, it fits into an id. */
const KEY_BYTES_MAX = 490
const HASH_CHARACTERS = 16
/** A string of RFC 8941, the form that the header's specification uses. Most clients omit the quotes. */
const QUOTED = /^"((?:[^"\\]|\\["\\])*)"$/

export const IDEMPOTENCY_KEY_HELP: string = `On a topic with a deduplication window, a repeated request with this key stores nothing twice. It has 1 to ${KEY_BYTES_MAX} bytes. Other topics refuse it. A strict topic keeps the keys of each user apart, and refuses a changed request with status 422.`

/** Throws INVALID_ARGUMENT. */
export function idempotencyKey({ headers }: HttpRequest): string | undefined {
  const sent = headers['idempotency-key']
  if (sent === undefined) return undefined
  const key = QUOTED.exec(sent)?.[1]?.replace(/\\(.)/g, '$1') ?? sent
  if (key.length > 0 && key.length <= KEY_BYTES_MAX) return key
  throw invalid(
    `an Idempotency-Key needs 1 to ${KEY_BYTES_MAX} bytes, and this one has ${key.length}`,
    'send a value that only this request and its retries have, such as a UUID',
  )
}

/** The prefix keeps these ids apart from those of records. A header has one character per byte. */
export function idOfRecord(key: string, index: number): Uint8Array {
  return Buffer.from(`idempotency-key:${key}:${index}`, 'latin1')
}

/** The scopes of a request's ids on a strict topic. Readers see them, so they are short hashes. */
export interface RequestScopes {
  /** The first record without an id of its own, which stands for the request; -1 if there is none. */
  readonly first: number
  /** The scope of that record. Anonymous callers share one. */
  readonly user: Uint8Array
  /**
   * Compared with that record's value. It is also the scope of the later records, so that none is
   * taken for a record of another request. A request of one record needs none.
   */
  readonly digest: Uint8Array | undefined
}

export function scopesOf(records: readonly NewRecord[], userName: string = ''): RequestScopes {
  const user = shortened(hash('sha256', userName, 'base64url'))
  return {
    first: records.findIndex(({ deduplicationId }) => deduplicationId === null),
    user,
    digest: records.length > 1 ? digestOf(records, user) : undefined,
  }
}

/** Retries may change timestamps and headers. Stored ids depend on the input, so never change it. */
function digestOf(records: readonly NewRecord[], user: Uint8Array): Uint8Array {
  const digest = createHash('sha256').update(user)
  for (const { partition = -1, deduplicationId, key, value } of records) {
    const fields = [deduplicationId, key, value].map(fromJsonBytes)
    digest.update(`${partition},${fields.map((field) => field?.length ?? -1).join()}:`)
    for (const field of fields) if (field !== null) digest.update(field)
  }
  return shortened(digest.digest('base64url'))
}

function shortened(digest: string): Uint8Array {
  return Buffer.from(digest.slice(0, HASH_CHARACTERS))
}
