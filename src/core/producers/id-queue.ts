// Deduplication ids in the order of their expiry, with a hash index. An entry is stored as it is
// encoded:
//
//   12 bytes of the id's hash, u32 partition, i64 offset, i64 log time at which it expires,
//   and for a strict id: i64 hash of the value
//
// Each bucket links its entries from the newest to the oldest. A search stops at the first expired
// position, so expiry only advances `first`, and never has to edit the index.

import { assert } from '../../base/assert.ts'
import { getI32, getI64, getU32, putI64 } from '../../base/bytes.ts'

export const ID_HASH_BYTES = 12
/** The hash and the partition, which identify an entry. */
export const ID_KEY_BYTES = 16
export const ID_ENTRY_BYTES = 32
export const STRICT_ENTRY_BYTES = 40
export const EXPIRY_AT = 24
const VALUE_HASH_AT = 32
const CAPACITY_MIN = 4
const GROWTH = 1.25

/** The first record with an id. */
export interface FirstRecord {
  readonly offset: number
  /** Only for a strict id. */
  readonly valueHash: number | undefined
}

export class IdQueue {
  readonly entryBytes: number
  /** A sum over the entries, for the range state's digest. */
  checksum = 0
  private entries = new Uint8Array(0)
  /** The position of each bucket's newest entry, and of the next older entry in an entry's bucket. */
  private buckets = new Int32Array(1).fill(-1)
  private older = new Int32Array(0)
  private first = 0
  private end = 0

  /** Copies the encoded entries, which must be in the order of their expiry. */
  constructor(entryBytes: number, encoded?: Uint8Array) {
    this.entryBytes = entryBytes
    if (encoded === undefined) return
    this.rebuild(encoded)
    for (let at = 0; at < this.end; at++) this.count(at, 1)
  }

  get size(): number {
    return this.end - this.first
  }

  get nextExpiryMs(): number {
    return this.size === 0 ? Infinity : this.expiryAt(this.first)
  }

  /** A view of the encoded entries. */
  get bytes(): Uint8Array {
    return this.entries.subarray(this.first * this.entryBytes, this.end * this.entryBytes)
  }

  /** `key` has one character for each of its ID_KEY_BYTES bytes. */
  push(key: string, offset: number, expiryMs: number, valueHash?: number): void {
    assert(this.size === 0 || expiryMs >= this.expiryAt(this.end - 1), 'ids expire in order')
    if (this.end === this.older.length) this.rebuild(this.bytes)
    const { entries } = this
    const from = this.end * this.entryBytes
    for (let i = 0; i < ID_KEY_BYTES; i++) entries[from + i] = key.charCodeAt(i)
    putI64(entries, from + ID_KEY_BYTES, offset)
    putI64(entries, from + EXPIRY_AT, expiryMs)
    if (valueHash !== undefined) putI64(entries, from + VALUE_HASH_AT, valueHash)
    this.link(this.end)
    this.count(this.end++, 1)
  }

  /** The record with this key, unless its id has expired at `timeMs`. */
  find(key: string, timeMs: number): FirstRecord | undefined {
    const { entries, buckets, older } = this
    let at = buckets[this.bucketOf(wordOf(key, 4), wordOf(key, ID_HASH_BYTES))] as number
    for (; at >= this.first; at = older[at] as number) {
      const from = at * this.entryBytes
      let equal = 0
      while (equal < ID_KEY_BYTES && entries[from + equal] === key.charCodeAt(equal)) equal++
      if (equal < ID_KEY_BYTES) continue
      if (this.expiryAt(at) <= timeMs) return undefined
      const isStrict = this.entryBytes === STRICT_ENTRY_BYTES
      const valueHash = isStrict ? getI64(entries, from + VALUE_HASH_AT) : undefined
      return { offset: getI64(entries, from + ID_KEY_BYTES), valueHash }
    }
    return undefined
  }

  /** The number of ids that have not expired at `timeMs`. */
  sizeAt(timeMs: number): number {
    let [low, high] = [this.first, this.end]
    while (low < high) {
      const middle = (low + high) >>> 1
      if (this.expiryAt(middle) > timeMs) high = middle
      else low = middle + 1
    }
    return this.end - low
  }

  expire(timeMs: number): void {
    while (this.nextExpiryMs <= timeMs) this.count(this.first++, -1)
    if (this.size * 4 + CAPACITY_MIN < this.older.length) this.rebuild(this.bytes)
  }

  private expiryAt(position: number): number {
    return getI64(this.entries, position * this.entryBytes + EXPIRY_AT)
  }

  private rebuild(encoded: Uint8Array): void {
    this.first = 0
    this.end = encoded.length / this.entryBytes
    const capacity = Math.ceil(this.end * GROWTH) + CAPACITY_MIN
    this.entries = new Uint8Array(capacity * this.entryBytes)
    this.entries.set(encoded)
    this.older = new Int32Array(capacity)
    this.buckets = new Int32Array(2 ** (31 - Math.clz32(capacity))).fill(-1)
    for (let at = 0; at < this.end; at++) this.link(at)
  }

  private link(position: number): void {
    const { entries, buckets } = this
    const from = position * this.entryBytes
    const bucket = this.bucketOf(getI32(entries, from + 4), getU32(entries, from + ID_HASH_BYTES))
    this.older[position] = buckets[bucket] as number
    buckets[bucket] = position
  }

  private bucketOf(hash: number, partition: number): number {
    return (hash ^ partition) & (this.buckets.length - 1)
  }

  private count(position: number, sign: number): void {
    const from = position * this.entryBytes
    let hash = 0
    for (let at = from + 8; at < from + this.entryBytes; at += 4)
      hash = Math.imul(hash ^ getI32(this.entries, at), 0x9e3779b1)
    this.checksum = (this.checksum + sign * hash) | 0
  }
}

function wordOf(key: string, at: number): number {
  let word = 0
  for (let i = at; i < at + 4; i++) word = (word << 8) | key.charCodeAt(i)
  return word
}
