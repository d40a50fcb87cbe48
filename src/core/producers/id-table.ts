// The committed deduplication ids of a range. Ids with the same window expire in the order of their
// arrival, so each window has its own queues. It has several, chosen by the hash, so that growing,
// encoding or decoding one is a short step.
//
//   u32 queues, then each, by number: u16 number (window code * 16 + shard), u32 ids, entries
//
// Strict ids have longer entries, and queues of their own, whose numbers are 4096 higher.

import { concatBytes, getI64, getU32, putI64 } from '../../base/bytes.ts'
import { type ByteReader, type ByteWriter, Truncated } from '../../base/cursor.ts'
import type { Steps } from '../../base/steps.ts'
import { RANGE_IDS_MAX, windowMsOf } from '../../model/batch/deduplication.ts'
import { isStrictKey } from './id-keys.ts'
import {
  EXPIRY_AT,
  type FirstRecord,
  ID_ENTRY_BYTES,
  ID_HASH_BYTES,
  IdQueue,
  STRICT_ENTRY_BYTES,
} from './id-queue.ts'
import { mix } from './producer-table.ts'

const SHARDS = 16
const QUEUES_PER_MODE = 256 * SHARDS
const QUEUES_MAX = 2 * QUEUES_PER_MODE
const QUEUE_HEAD_BYTES = 6
/** An estimate, which includes the index. */
const MEMORY_PER_ENTRY_BYTE = 1.25
export const ID_TABLE_BYTES_MAX: number =
  4 + QUEUES_MAX * QUEUE_HEAD_BYTES + RANGE_IDS_MAX * STRICT_ENTRY_BYTES

export class IdTable {
  /** Includes the ids that have expired since the range's last commit. */
  size = 0
  /** How many of them are strict. */
  strictSize = 0
  /** By number. None is empty. */
  private readonly queues = new Map<number, IdQueue>()
  /** The codes of the windows in `queues`; usually one. */
  private windows: readonly number[] = []
  private nextExpiryMs = Infinity

  /** A strict key needs a `valueHash`. */
  add(key: string, offset: number, windowCode: number, timeMs: number, valueHash?: number): void {
    const number = queueNumber(windowCode, key)
    const expiryMs = timeMs + windowMsOf(windowCode)
    const queue = this.queues.get(number) ?? new IdQueue(entryBytesOf(number))
    queue.push(key, offset, expiryMs, valueHash)
    this.size++
    if (isStrictKey(key)) this.strictSize++
    if (queue.size === 1) this.set(number, queue)
  }

  find(key: string, timeMs: number): FirstRecord | undefined {
    for (const code of this.windows) {
      const first = this.queues.get(queueNumber(code, key))?.find(key, timeMs)
      if (first !== undefined) return first
    }
    return undefined
  }

  sizeAt(timeMs: number): number {
    if (timeMs < this.nextExpiryMs) return this.size
    return [...this.queues.values()].reduce((sum, queue) => sum + queue.sizeAt(timeMs), 0)
  }

  expire(timeMs: number): void {
    if (timeMs < this.nextExpiryMs) return
    for (const queue of this.queues.values()) queue.expire(timeMs)
    this.recount()
  }

  /** Returns `seed` unchanged if there are no ids. */
  digest(seed: number): number {
    return this.sorted().reduce(
      (hash, [number, queue]) => mix(mix(hash, number), queue.checksum >>> 0),
      seed,
    )
  }

  get encodedBytes(): number {
    return 4 + this.queues.size * QUEUE_HEAD_BYTES + this.entriesBytes
  }

  get memoryBytes(): number {
    return this.entriesBytes * MEMORY_PER_ENTRY_BYTE
  }

  private get entriesBytes(): number {
    return (this.size - this.strictSize) * ID_ENTRY_BYTES + this.strictSize * STRICT_ENTRY_BYTES
  }

  *encode(w: ByteWriter): Steps<void> {
    w.u32(this.queues.size)
    for (const [number, queue] of this.sorted()) {
      w.u16(number).u32(queue.size)
      for (const part of queue.parts) w.raw(part)
      yield
    }
  }

  /** Fills an empty table with the ids of the partitions in [from, to). Throws Truncated. */
  *decode(r: ByteReader, from: number, to: number): Steps<void> {
    for (let left = r.count(QUEUE_HEAD_BYTES); left > 0; left--) {
      const number = r.u16()
      if (number % QUEUES_PER_MODE < SHARDS || number >= QUEUES_MAX || this.queues.has(number))
        throw new Truncated(`unexpected queue ${number} of deduplication ids`)
      const entryBytes = entryBytesOf(number)
      const bytes = r.raw(r.count(entryBytes) * entryBytes)
      for (let at = 0, previousMs = 0; at < bytes.length; at += entryBytes) {
        const expiryMs = getI64(bytes, at + EXPIRY_AT)
        if (!isWithin(bytes, at, from, to) || expiryMs < previousMs)
          throw new Truncated('a deduplication id is out of order, or of another range')
        previousMs = expiryMs
      }
      this.set(number, new IdQueue(entryBytes, bytes))
      yield
    }
  }

  /** Adds the source's ids of the partitions in [from, to), which expire `shiftMs` later here. */
  *copyFrom(source: IdTable, from: number, to: number, shiftMs: number): Steps<void> {
    for (const [number, { parts, entryBytes }] of source.queues) {
      const bytes = concatBytes(parts)
      const own = concatBytes(this.queues.get(number)?.parts ?? [])
      const merged = new Uint8Array(own.length + bytes.length)
      let [ownAt, end] = [0, 0]
      for (let at = 0; at < bytes.length; at += entryBytes) {
        if (!isWithin(bytes, at, from, to)) continue
        const expiryMs = getI64(bytes, at + EXPIRY_AT) + shiftMs
        while (ownAt < own.length && getI64(own, ownAt + EXPIRY_AT) <= expiryMs)
          for (let i = 0; i < entryBytes; i++) merged[end++] = own[ownAt++] as number
        for (let i = 0; i < entryBytes; i++) merged[end + i] = bytes[at + i] as number
        putI64(merged, end + EXPIRY_AT, expiryMs)
        end += entryBytes
      }
      merged.set(own.subarray(ownAt), end)
      this.set(number, new IdQueue(entryBytes, merged.subarray(0, end + own.length - ownAt)))
      yield
    }
  }

  private set(number: number, queue: IdQueue): void {
    this.queues.set(number, queue)
    this.recount()
  }

  private recount(): void {
    const windows = new Set<number>()
    this.size = 0
    this.strictSize = 0
    this.nextExpiryMs = Infinity
    for (const [number, queue] of this.queues) {
      if (queue.size === 0) this.queues.delete(number)
      else windows.add(Math.floor((number % QUEUES_PER_MODE) / SHARDS))
      this.size += queue.size
      if (number >= QUEUES_PER_MODE) this.strictSize += queue.size
      this.nextExpiryMs = Math.min(this.nextExpiryMs, queue.nextExpiryMs)
    }
    this.windows = [...windows]
  }

  private sorted(): (readonly [number, IdQueue])[] {
    return [...this.queues].sort(([a], [b]) => a - b)
  }
}

function queueNumber(windowCode: number, key: string): number {
  const first = isStrictKey(key) ? QUEUES_PER_MODE : 0
  return first + windowCode * SHARDS + (key.charCodeAt(0) % SHARDS)
}

function entryBytesOf(queue: number): number {
  return queue < QUEUES_PER_MODE ? ID_ENTRY_BYTES : STRICT_ENTRY_BYTES
}

function isWithin(entries: Uint8Array, at: number, from: number, to: number): boolean {
  const partition = getU32(entries, at + ID_HASH_BYTES)
  return partition >= from && partition < to
}
