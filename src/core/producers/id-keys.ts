// Hashes the records of a batch into the keys of the id table. Range states store the results, so
// the inputs of the hashes must never change.
//
//   mode id       the id
//   mode strict   i32 length of the key (-1: null), key, the same for the scope, id

import { putU32 } from '../../base/bytes.ts'
import { type IdentifiedRecord, idsIn } from '../../model/batch/deduplication.ts'
import { ID_HASH_BYTES, ID_KEY_BYTES } from './id-queue.ts'

/** SHA-256, with one character for each byte. */
export type IdHash = (bytes: Uint8Array) => string

/** For each record of a batch, its key in the table if it has an id. */
export type Keys = readonly (string | undefined)[]

export interface HashedBatch {
  readonly isStrict: boolean
  readonly keys: Keys
  /** Empty unless the batch is strict. */
  readonly valueHashes: readonly number[]
}

const VALUE_HASH_BYTES = 6
const NULL_VALUE_HASH = -1
/** Saves an allocation for each record whose key is short enough. */
const scratch = new Uint8Array(2048)

/** A strict key has one more character, which is not stored. */
export function isStrictKey(key: string): boolean {
  return key.length > ID_KEY_BYTES
}

export function hashBatch(
  hash: IdHash,
  partition: number,
  batch: Uint8Array,
  isStrict: boolean,
): HashedBatch {
  const records = idsIn(batch, isStrict)
  return {
    isStrict,
    keys: keysOf(hash, partition, records, isStrict),
    valueHashes: isStrict ? records.map((record) => valueHash(hash, record)) : [],
  }
}

function keysOf(
  hash: IdHash,
  partition: number,
  records: readonly (IdentifiedRecord | undefined)[],
  isStrict: boolean,
): Keys {
  const codes = Array.from({ length: ID_HASH_BYTES }, () => 0)
  for (const bits of [24, 16, 8, 0]) codes.push((partition >>> bits) & 0xff)
  if (isStrict) codes.push(0)
  return records.map((record) => {
    if (record === undefined) return undefined
    const digest = hash(isStrict ? strictInput(record) : record.id)
    for (let i = 0; i < ID_HASH_BYTES; i++) codes[i] = digest.charCodeAt(i)
    // V8 keeps a concatenation in two parts, whose characters are slow to read.
    return String.fromCharCode(...codes)
  })
}

/** Valid until the next call. */
function strictInput({ key, scope, id }: IdentifiedRecord): Uint8Array {
  const length = 8 + (key?.length ?? 0) + (scope?.length ?? 0) + id.length
  const input = length > scratch.length ? new Uint8Array(length) : scratch.subarray(0, length)
  input.set(id, putField(input, putField(input, 0, key), scope))
  return input
}

/** Returns the position after the field. */
function putField(into: Uint8Array, at: number, field: Uint8Array | null): number {
  putU32(into, at, field?.length ?? 0xffff_ffff)
  if (field !== null) into.set(field, at + 4)
  return at + 4 + (field?.length ?? 0)
}

function valueHash(hash: IdHash, record: IdentifiedRecord | undefined): number {
  if (record === undefined) return NULL_VALUE_HASH
  const { value, request } = record
  return shortHash(hash, value) + (request === null ? 0 : shortHash(hash, request))
}

function shortHash(hash: IdHash, value: Uint8Array | null): number {
  if (value === null) return NULL_VALUE_HASH
  const digest = hash(value)
  let number = 0
  for (let i = 0; i < VALUE_HASH_BYTES; i++) number = number * 256 + digest.charCodeAt(i)
  return number
}
