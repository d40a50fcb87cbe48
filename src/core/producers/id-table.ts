// The committed deduplication ids of a range. Ids with the same window expire in the order of their
// arrival, so each window has its own queues. It has several, chosen by the hash, so that growing,
// encoding or decoding one is a short step.
//
// A queue's number is its window code * 16 + its shard. Strict ids have longer entries, and queues
// of their own, whose numbers are 4096 higher. id-snapshot.ts has the encoding.

import { getI64 } from '../../base/bytes.ts'
import { type ByteReader, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Steps } from '../../base/steps.ts'
import { RANGE_IDS_MAX, windowMsOf } from '../../model/batch/deduplication.ts'
import { isStrictKey } from './id-keys.ts'
import {
  EXPIRY_AT,
  type FirstRecord,
  ID_ENTRY_BYTES,
  IdQueue,
  isWithin,
  STRICT_ENTRY_BYTES,
} from './id-queue.ts'
import { IdSnapshot, QUEUE_HEAD_BYTES } from './id-snapshot.ts'

const SHARDS = 16
const QUEUES_PER_MODE = 256 * SHARDS
const QUEUES_MAX = 2 * QUEUES_PER_MODE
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
  private isReleased = false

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

  get encodedBytes(): number {
    return 4 + this.queues.size * QUEUE_HEAD_BYTES + this.entriesBytes
  }

  get memoryBytes(): number {
    return this.entriesBytes * MEMORY_PER_ENTRY_BYTE
  }

  private get entriesBytes(): number {
    return (this.size - this.strictSize) * ID_ENTRY_BYTES + this.strictSize * STRICT_ENTRY_BYTES
  }

  /** Later changes of the table do not affect it. */
  snapshot(): IdSnapshot {
    this.checkNotReleased()
    return new IdSnapshot(
      Array.from(this.queues, ([number, { entryBytes, size, checksum, parts }]) => ({
        number,
        entryBytes,
        size,
        checksum,
        parts: () => this.copiesOf(parts),
      })),
    )
  }

  /** Gives the memory to other tables. Taking or reading a snapshot then throws NOT_LEADER. */
  release(): void {
    this.isReleased = true
    for (const queue of this.queues.values()) queue.release()
    this.queues.clear()
    this.recount()
  }

  private checkNotReleased(): void {
    if (this.isReleased) throw new EastGuardError('NOT_LEADER', 'the range state has been closed')
  }

  /** Readers get copies, because they may edit a part, or still hold it at the release. */
  private *copiesOf(pages: readonly Uint8Array[]): Generator<Uint8Array, void> {
    const copy = new Uint8Array(pages.reduce((most, { length }) => Math.max(most, length), 0))
    for (const page of pages) {
      this.checkNotReleased()
      copy.set(page)
      yield copy.subarray(0, page.length)
    }
  }

  /** Adds a decoded queue. Throws Truncated. */
  restore(number: number, queue: IdQueue): void {
    if (number % QUEUES_PER_MODE < SHARDS || number >= QUEUES_MAX || this.queues.has(number))
      throw new Truncated(`unexpected queue ${number} of deduplication ids`)
    this.set(number, queue)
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
}

/** Fills an empty table from the pieces of its encoding. Throws Truncated. */
export class IdDecoder {
  private readonly table: IdTable
  private readonly from: number
  private readonly to: number
  private queuesLeft: number
  private current: PartialQueue | undefined

  /** The ids must belong to the partitions in [from, to). */
  constructor(table: IdTable, queues: number, from: number, to: number) {
    this.table = table
    this.queuesLeft = queues
    this.from = from
    this.to = to
  }

  /** `laterBytes` follow this piece. The next piece must begin with the bytes that stay unread. */
  *read(r: ByteReader, laterBytes: number): Steps<void> {
    for (; this.queuesLeft > 0; this.queuesLeft--) {
      if (r.left < QUEUE_HEAD_BYTES && laterBytes > 0) return
      const current = (this.current ??= readQueueHead(r, laterBytes))
      this.readEntries(r, current)
      if (current.queue.size < current.size) return
      this.table.restore(current.number, current.queue)
      this.current = undefined
      yield
    }
    if (r.left + laterBytes > 0)
      throw new Truncated('unexpected bytes follow the deduplication ids')
  }

  private readEntries(r: ByteReader, current: PartialQueue): void {
    const { queue, size } = current
    const { entryBytes } = queue
    const bytes = r.raw(Math.min(size - queue.size, Math.floor(r.left / entryBytes)) * entryBytes)
    for (let at = 0; at < bytes.length; at += entryBytes) {
      const expiryMs = getI64(bytes, at + EXPIRY_AT)
      if (!isWithin(bytes, at, this.from, this.to) || expiryMs < current.lastExpiryMs)
        throw new Truncated('a deduplication id is out of order, or of another range')
      current.lastExpiryMs = expiryMs
    }
    queue.load(bytes)
  }
}

interface PartialQueue {
  readonly number: number
  readonly size: number
  readonly queue: IdQueue
  lastExpiryMs: number
}

function readQueueHead(r: ByteReader, laterBytes: number): PartialQueue {
  const [number, size] = [r.u16(), r.u32()]
  const [entryBytes, left] = [entryBytesOf(number), r.left + laterBytes]
  if (size * entryBytes > left) throw new Truncated(`${size} ids declared, ${left} bytes left`)
  return { number, size, queue: new IdQueue(entryBytes, size), lastExpiryMs: 0 }
}

function queueNumber(windowCode: number, key: string): number {
  const first = isStrictKey(key) ? QUEUES_PER_MODE : 0
  return first + windowCode * SHARDS + (key.charCodeAt(0) % SHARDS)
}

function entryBytesOf(queue: number): number {
  return queue < QUEUES_PER_MODE ? ID_ENTRY_BYTES : STRICT_ENTRY_BYTES
}
