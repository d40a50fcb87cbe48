// Deduplication ids in the order of their expiry, with a hash index. An entry is stored as it is
// encoded:
//
//   12 bytes of the id's hash, u32 partition, i64 offset, i64 log time at which it expires,
//   and for a strict id: i64 hash of the value
//
// Each bucket links its entries from the newest to the oldest. A search stops at the first expired
// position, so expiry only advances `first`, and never has to edit the index.
//
// Entries lie in pages of one size. Copying them into ever larger arrays would leave garbage, and
// free blocks that are too small for the allocator to use again. An entry never changes until its
// queue is released, so snapshots share the pages.

import { assert } from '../../base/assert.ts'
import { concatBytes, getI32, getI64, getU32, putI64 } from '../../base/bytes.ts'

export const ID_HASH_BYTES = 12
/** The hash and the partition, which identify an entry. */
export const ID_KEY_BYTES = 16
export const ID_ENTRY_BYTES = 32
export const STRICT_ENTRY_BYTES = 40
export const EXPIRY_AT = 24
const VALUE_HASH_AT = 32
/** A page has 4 to 512 entries, so that a short queue stays small. */
const PAGE_BITS_MIN = 2
const PAGE_BITS_MAX = 9
/** Positions start again before they outgrow V8's small integers. */
const POSITION_MAX = 2 ** 30 - 1

interface Page {
  readonly entries: Uint8Array
  /** For each entry, the position of the next older one in its bucket. */
  readonly older: Int32Array
}

/**
 * The full-sized pages of released queues, by the size of an entry. V8 frees them only at its next
 * full collection, by when the ranges that replace their owner would have allocated as much again.
 */
const sparePages = new Map<number, WeakRef<Page[]>>()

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
  /** From the page that has `first`. */
  private pages: Page[] = []
  private pageBits: number
  /** The position of each bucket's newest entry. */
  private buckets: Int32Array
  private first = 0
  private end = 0

  constructor(entryBytes: number, expectedSize: number = 0) {
    this.entryBytes = entryBytes
    this.pageBits = pageBitsFor(expectedSize)
    this.buckets = bucketsFor(expectedSize)
  }

  get size(): number {
    return this.end - this.first
  }

  get nextExpiryMs(): number {
    return this.size === 0 ? Infinity : this.expiryAt(this.first)
  }

  /** Views of the encoded entries. */
  get parts(): Uint8Array[] {
    const { first, end, entryBytes } = this
    return this.pages.map(({ entries }, index) => {
      const start = first - this.slotOf(first) + (index << this.pageBits)
      return entries.subarray(Math.max(0, first - start) * entryBytes, (end - start) * entryBytes)
    })
  }

  /** `key` has one character for each of its ID_KEY_BYTES bytes. */
  push(key: string, offset: number, expiryMs: number, valueHash?: number): void {
    assert(this.size === 0 || expiryMs >= this.expiryAt(this.end - 1), 'ids expire in order')
    if (this.size >= 2 * this.buckets.length || this.end === POSITION_MAX) this.reindex()
    const from = this.slotOf(this.end) * this.entryBytes
    const { entries } = from === 0 ? this.addPage() : this.pageOf(this.end)
    for (let i = 0; i < ID_KEY_BYTES; i++) entries[from + i] = key.charCodeAt(i)
    putI64(entries, from + ID_KEY_BYTES, offset)
    putI64(entries, from + EXPIRY_AT, expiryMs)
    if (valueHash !== undefined) putI64(entries, from + VALUE_HASH_AT, valueHash)
    this.link(this.end)
    this.count(this.end++, 1)
  }

  /** Copies encoded entries, up to the expected size. They must be in the order of their expiry. */
  load(encoded: Uint8Array): void {
    const from = this.end
    this.copyIn(encoded)
    for (let at = from; at < this.end; at++) {
      this.link(at)
      this.count(at, 1)
    }
  }

  /** Lets other queues overwrite the pages. This queue must not be used again. */
  release(): void {
    if (this.pageBits < PAGE_BITS_MAX) return
    const spare = sparePages.get(this.entryBytes)?.deref() ?? []
    for (const page of this.pages) spare.push(page)
    sparePages.set(this.entryBytes, new WeakRef(spare))
  }

  /** The record with this key, unless its id has expired at `timeMs`. */
  find(key: string, timeMs: number): FirstRecord | undefined {
    let at = this.buckets[this.bucketOf(wordOf(key, 4), wordOf(key, ID_HASH_BYTES))] as number
    for (; at >= this.first; at = this.pageOf(at).older[this.slotOf(at)] as number) {
      const { entries } = this.pageOf(at)
      const from = this.slotOf(at) * this.entryBytes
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
    while (this.nextExpiryMs <= timeMs) {
      this.count(this.first, -1)
      if (this.slotOf(++this.first) === 0) this.pages.shift()
    }
    if (4 * (this.size + 1) < this.buckets.length) this.reindex()
  }

  private pageOf(position: number): Page {
    return this.pages[(position >> this.pageBits) - (this.first >> this.pageBits)] as Page
  }

  private slotOf(position: number): number {
    return position & ((1 << this.pageBits) - 1)
  }

  private expiryAt(position: number): number {
    return getI64(
      this.pageOf(position).entries,
      this.slotOf(position) * this.entryBytes + EXPIRY_AT,
    )
  }

  private addPage(): Page {
    const { entryBytes, pageBits } = this
    const spare = pageBits === PAGE_BITS_MAX ? sparePages.get(entryBytes)?.deref() : undefined
    const page = spare?.pop() ?? newPage(entryBytes, pageBits)
    this.pages.push(page)
    return page
  }

  /** Replaces the pages. */
  private fill(encoded: Uint8Array): void {
    this.first = 0
    this.end = 0
    this.pageBits = pageBitsFor(encoded.length / this.entryBytes)
    this.pages = []
    this.copyIn(encoded)
  }

  private copyIn(encoded: Uint8Array): void {
    for (let at = 0; at < encoded.length; ) {
      const from = this.slotOf(this.end) * this.entryBytes
      const { entries } = from === 0 ? this.addPage() : this.pageOf(this.end)
      const part = encoded.subarray(at, at + entries.length - from)
      entries.set(part, from)
      at += part.length
      this.end += part.length / this.entryBytes
    }
  }

  /** Fits the buckets and the pages to the size, and counts positions from the first page. */
  private reindex(): void {
    const { size } = this
    if (pageBitsFor(size) !== this.pageBits) this.fill(concatBytes(this.parts))
    this.first = this.slotOf(this.first)
    this.end = this.first + size
    this.buckets = bucketsFor(size)
    for (let at = this.first; at < this.end; at++) this.link(at)
  }

  private link(position: number): void {
    const { buckets } = this
    const { entries, older } = this.pageOf(position)
    const from = this.slotOf(position) * this.entryBytes
    const bucket = this.bucketOf(getI32(entries, from + 4), getU32(entries, from + ID_HASH_BYTES))
    older[this.slotOf(position)] = buckets[bucket] as number
    buckets[bucket] = position
  }

  private bucketOf(hash: number, partition: number): number {
    return (hash ^ partition) & (this.buckets.length - 1)
  }

  private count(position: number, sign: number): void {
    const { entries } = this.pageOf(position)
    const from = this.slotOf(position) * this.entryBytes
    this.checksum = (this.checksum + sign * entryChecksum(entries, from, this.entryBytes)) | 0
  }
}

export function entryChecksum(entries: Uint8Array, from: number, entryBytes: number): number {
  let hash = 0
  for (let at = from + 8; at < from + entryBytes; at += 4)
    hash = Math.imul(hash ^ getI32(entries, at), 0x9e3779b1)
  return hash
}

/** Whether the entry belongs to a partition in [from, to). */
export function isWithin(entries: Uint8Array, at: number, from: number, to: number): boolean {
  const partition = getU32(entries, at + ID_HASH_BYTES)
  return partition >= from && partition < to
}

function newPage(entryBytes: number, pageBits: number): Page {
  const bytes = entryBytes << pageBits
  const buffer = new ArrayBuffer(bytes + (Int32Array.BYTES_PER_ELEMENT << pageBits))
  return { entries: new Uint8Array(buffer, 0, bytes), older: new Int32Array(buffer, bytes) }
}

function bucketsFor(size: number): Int32Array {
  return new Int32Array(1 << log2(size)).fill(-1)
}

/** Rounded down, and 0 for 0. */
function log2(size: number): number {
  return 31 - Math.clz32(size | 1)
}

function pageBitsFor(size: number): number {
  return Math.min(PAGE_BITS_MAX, Math.max(PAGE_BITS_MIN, log2(size) - 1))
}

function wordOf(key: string, at: number): number {
  let word = 0
  for (let i = at; i < at + 4; i++) word = (word << 8) | key.charCodeAt(i)
  return word
}
