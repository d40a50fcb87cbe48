// A batch asks for deduplication with a high byte of its attributes that is not 0. Such a batch is
// uncompressed, and a record's id is its last header, if that has the key ID_HEADER and a value.
//
// The sender sets that byte to 1, DEDUPLICATED or UNSCOPED. The leader replaces it with the
// code of the topic's window, and puts the topic's mode into the entry's envelope, so that every
// replica treats the ids alike, whenever it learns of a change of the policy.

import { equalBytes, putU16, utf8 } from '../../base/bytes.ts'
import { EastGuardError, ERRORS } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import type { RecordHeaderBytes } from './encode.ts'
import { attributes, BATCH_HEADER_BYTES, recordCount, setBatchCrc } from './header.ts'
import { skipField } from './validate.ts'
import { VarintReader } from './varint.ts'

export const ID_HEADER = 'eastguard.deduplication-id'
/** Directly before the id, it says whose id that is. Only the strict mode compares it. */
const SCOPE_HEADER = 'eastguard.deduplication-scope'
/** Directly before the scope, a digest of the record's request. It is compared with the value. */
const REQUEST_HEADER = 'eastguard.deduplication-request'
export const ID_BYTES_MAX = 512
/** The attribute of a sender that understands CONFLICT. */
export const DEDUPLICATED = 0x200
/**
 * The attribute of a sender that has left out scopes because it expects the mode `id`. A leader
 * that needs them refuses the batch with DEDUPLICATION_CONFLICT.
 */
export const UNSCOPED = 0x300
/** In place of a duplicate's offset: the first record has another value. */
export const CONFLICT = -0x8000
/**
 * In place of an offset: an earlier record of the batch has the id with another value. That one may
 * yet fail, so the sender must start a new batch at this one.
 */
export const NEW_BATCH = -0x8001
/** Every replica hashes a batch's ids in one step. */
export const DEDUPLICATED_RECORDS_MAX = 4096
/** A million per window, plus the ids that stay because the window is rounded up. */
export const RANGE_IDS_MAX = 1_100_000

const ID_HEADER_BYTES = utf8(ID_HEADER)
const SCOPE_HEADER_BYTES = utf8(SCOPE_HEADER)
const REQUEST_HEADER_BYTES = utf8(REQUEST_HEADER)
/** By code. Each window is 6 % longer than the one before, from a second to over 30 days. */
const WINDOWS_MS = [0, 1000]
for (let ms = 1000; WINDOWS_MS.length < 256; WINDOWS_MS.push(ms)) ms += Math.ceil((ms * 6) / 100)

/** The records of a refused batch that are duplicates, in the order of their indexes. */
export const DUPLICATE_RECORDS = s.list(
  s.struct({
    index: s.u16,
    /** Of the first record with that id; `-1 - i` if that is the batch's own record at index `i`. */
    offset: s.i64,
  }),
  { max: [DEDUPLICATED_RECORDS_MAX, 'duplicates'] },
)
export type DuplicateRecord = s.ValueOf<typeof DUPLICATE_RECORDS>[number]

export function isDeduplicated(batch: Uint8Array): boolean {
  return windowCode(batch) !== 0
}

/** For a batch that the leader has not marked yet. If not, its sender takes a conflict for a duplicate. */
export function understandsConflicts(batch: Uint8Array): boolean {
  return (attributes(batch) & 0xff00) === DEDUPLICATED
}

/** For a batch that the leader has not marked yet. */
export function isUnscoped(batch: Uint8Array): boolean {
  return (attributes(batch) & 0xff00) === UNSCOPED
}

export function conflictError(): EastGuardError {
  const { meaning } = ERRORS.DEDUPLICATION_CONFLICT
  return new EastGuardError('DEDUPLICATION_CONFLICT', meaning, { detail: { maybeStored: false } })
}

export function windowCode(batch: Uint8Array): number {
  return attributes(batch) >>> 8
}

export function windowMsOf(code: number): number {
  return WINDOWS_MS[code] as number
}

/** Stores the shortest window that is at least `windowMs`. Only the header changes. */
export function setWindow(batch: Uint8Array, windowMs: number): void {
  const code = WINDOWS_MS.findIndex((ms) => ms >= windowMs)
  putU16(batch, 21, (code << 8) | (attributes(batch) & 0xff))
  setBatchCrc(batch)
}

/** The fields of a record that deduplication compares. */
export interface IdentifiedRecord {
  readonly id: Uint8Array
  readonly scope: Uint8Array | null
  readonly request: Uint8Array | null
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
}

/**
 * Each record of a valid batch, or undefined for one without an id. Keys and values are null
 * unless `isStrict`.
 */
export function idsIn(batch: Uint8Array, isStrict: boolean): (IdentifiedRecord | undefined)[] {
  // Every replica runs this, so it steps over the other fields instead of decoding them.
  const input = new VarintReader(batch, BATCH_HEADER_BYTES, batch.length)
  const field = (isWanted: boolean): Uint8Array | null => {
    const length = skipField(input)
    return isWanted && length >= 0 ? batch.subarray(input.at - length, input.at) : null
  }
  const records: (IdentifiedRecord | undefined)[] = []
  for (let left = recordCount(batch); left > 0; left--) {
    input.varint() // The record's length.
    input.at++ // Its attributes.
    input.varlong() // Its timestamp.
    input.varint() // Its offset.
    const key = field(isStrict)
    const value = field(isStrict)
    let request: Uint8Array | null = null
    let scope: Uint8Array | null = null
    let id: Uint8Array | null = null
    for (let headers = input.varint(); headers > 0; headers--) {
      if (headers > 2) request = field(readsName(input, REQUEST_HEADER_BYTES))
      else if (headers > 1) scope = field(readsName(input, SCOPE_HEADER_BYTES))
      else id = field(readsName(input, ID_HEADER_BYTES))
    }
    records.push(id === null || id.length === 0 ? undefined : { id, scope, request, key, value })
  }
  return records
}

/** Steps over a header's key, and returns whether it is `name`. */
function readsName(input: VarintReader, name: Uint8Array): boolean {
  const { length } = name
  if (skipField(input) !== length) return false
  for (let i = 0; i < length; i++) if (input.bytes[input.at - length + i] !== name[i]) return false
  return true
}

/** Replaces any copied headers of deduplication. Throws INVALID_ARGUMENT. */
export function withId(
  headers: readonly RecordHeaderBytes[],
  id: Uint8Array,
  scope?: Uint8Array,
  request?: Uint8Array,
): RecordHeaderBytes[] {
  if (id.length === 0 || id.length > ID_BYTES_MAX) {
    const message = `a deduplication id needs 1 to ${ID_BYTES_MAX} bytes, and this one has ${id.length}`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }
  const result = headers.filter((header) => !isIdHeader(header) && !isStrictHeader(header))
  if (request !== undefined) result.push({ key: REQUEST_HEADER_BYTES, value: request })
  if (scope !== undefined) result.push({ key: SCOPE_HEADER_BYTES, value: scope })
  result.push({ key: ID_HEADER_BYTES, value: id })
  return result
}

/** A record that has only copied such a header must stay out of a batch that is deduplicated. */
export function endsWithIdHeader(headers: readonly RecordHeaderBytes[]): boolean {
  return headers.length > 0 && isIdHeader(headers.at(-1) as RecordHeaderBytes)
}

function isIdHeader({ key }: RecordHeaderBytes): boolean {
  return typeof key === 'string' ? key === ID_HEADER : equalBytes(key, ID_HEADER_BYTES)
}

function isStrictHeader({ key }: RecordHeaderBytes): boolean {
  if (typeof key === 'string') return key === SCOPE_HEADER || key === REQUEST_HEADER
  return equalBytes(key, SCOPE_HEADER_BYTES) || equalBytes(key, REQUEST_HEADER_BYTES)
}
