// The ids of a table at one moment. A broker may have no room for a second copy of its ids, so a
// snapshot refers to the table's pages, whose entries never change. The snapshots for a fail-over,
// a split or a merge are derived from it page by page, each time that they are read.
//
//   u32 queues, then each, by number: u16 number, u32 ids, entries (id-queue.ts)

import { getI64, putI64 } from '../../base/bytes.ts'
import { ByteWriter } from '../../base/cursor.ts'
import type { Steps } from '../../base/steps.ts'
import { EXPIRY_AT, entryChecksum, isWithin, STRICT_ENTRY_BYTES } from './id-queue.ts'
import { mix } from './producer-table.ts'

export const QUEUE_HEAD_BYTES = 6
const MERGED_PART_ENTRIES = 512

/** Whole entries in the order of their expiry. The reader owns a part until it takes the next. */
type Parts = Generator<Uint8Array, void>
type EntryTest = (entries: Uint8Array, at: number) => boolean

export interface QueueSnapshot {
  readonly number: number
  readonly entryBytes: number
  readonly size: number
  readonly checksum: number
  parts(): Parts
}

export class IdSnapshot {
  /** By number. None is empty. */
  private readonly queues: readonly QueueSnapshot[]

  constructor(queues: readonly QueueSnapshot[]) {
    this.queues = queues.filter(({ size }) => size > 0).sort((a, b) => a.number - b.number)
  }

  get size(): number {
    return this.queues.reduce((sum, { size }) => sum + size, 0)
  }

  get hasStrictIds(): boolean {
    return this.queues.some(({ entryBytes }) => entryBytes === STRICT_ENTRY_BYTES)
  }

  get encodedBytes(): number {
    return this.queues.reduce(
      (sum, each) => sum + QUEUE_HEAD_BYTES + each.size * each.entryBytes,
      4,
    )
  }

  /** Returns `seed` unchanged if there are no ids. */
  digest(seed: number): number {
    return this.queues.reduce(
      (hash, each) => mix(mix(hash, each.number), each.checksum >>> 0),
      seed,
    )
  }

  /** Each part is valid until the next one is taken. */
  *encode(): Generator<Uint8Array, void> {
    yield new ByteWriter().u32(this.queues.length).finish()
    for (const queue of this.queues) {
      yield new ByteWriter().u16(queue.number).u32(queue.size).finish()
      yield* queue.parts()
    }
  }

  /** The ids of the partitions in [from, to). */
  within(from: number, to: number): Steps<IdSnapshot> {
    return this.derive((queue) => filtered(queue, (entries, at) => isWithin(entries, at, from, to)))
  }

  unexpiredAt(timeMs: number): Steps<IdSnapshot> {
    const isKept: EntryTest = (entries, at) => getI64(entries, at + EXPIRY_AT) > timeMs
    return this.derive((queue) => filtered(queue, isKept))
  }

  expiringLater(shiftMs: number): Steps<IdSnapshot> {
    return this.derive((queue) => shifted(queue, shiftMs))
  }

  /** No id of `newer` may expire before one of the same queue here. */
  followedBy(newer: IdSnapshot): IdSnapshot {
    return this.combine(newer, concatenated)
  }

  /** Of ids with the same expiry, those of `other` come last. */
  mergedWith(other: IdSnapshot): IdSnapshot {
    return this.combine(other, merged)
  }

  private *derive(partsOf: (queue: QueueSnapshot) => Parts): Steps<IdSnapshot> {
    const queues: QueueSnapshot[] = []
    for (const queue of this.queues) {
      const { number, entryBytes } = queue
      let [size, checksum] = [0, 0]
      for (const part of partsOf(queue)) {
        size += part.length / entryBytes
        checksum = (checksum + checksumOf(part, entryBytes)) | 0
      }
      queues.push({ number, entryBytes, size, checksum, parts: () => partsOf(queue) })
      yield
    }
    return new IdSnapshot(queues)
  }

  private combine(
    other: IdSnapshot,
    partsOf: (a: QueueSnapshot, b: QueueSnapshot) => Parts,
  ): IdSnapshot {
    const queues = new Map(other.queues.map((queue) => [queue.number, queue]))
    for (const a of this.queues) {
      const b = queues.get(a.number)
      const both = b && {
        ...a,
        size: a.size + b.size,
        checksum: (a.checksum + b.checksum) | 0,
        parts: () => partsOf(a, b),
      }
      queues.set(a.number, both ?? a)
    }
    return new IdSnapshot([...queues.values()])
  }
}

export const NO_IDS: IdSnapshot = new IdSnapshot([])

function checksumOf(part: Uint8Array, entryBytes: number): number {
  let sum = 0
  for (let at = 0; at < part.length; at += entryBytes)
    sum = (sum + entryChecksum(part, at, entryBytes)) | 0
  return sum
}

function* filtered(queue: QueueSnapshot, isKept: EntryTest): Parts {
  const { entryBytes } = queue
  for (const part of queue.parts()) {
    let end = 0
    for (let at = 0; at < part.length; at += entryBytes) {
      if (!isKept(part, at)) continue
      if (end < at) part.copyWithin(end, at, at + entryBytes)
      end += entryBytes
    }
    yield part.subarray(0, end)
  }
}

function* shifted(queue: QueueSnapshot, shiftMs: number): Parts {
  for (const part of queue.parts()) {
    for (let at = EXPIRY_AT; at < part.length; at += queue.entryBytes)
      putI64(part, at, getI64(part, at) + shiftMs)
    yield part
  }
}

function* concatenated(first: QueueSnapshot, second: QueueSnapshot): Parts {
  yield* first.parts()
  yield* second.parts()
}

function* merged(first: QueueSnapshot, second: QueueSnapshot): Parts {
  const { entryBytes } = first
  const [a, b] = [new EntryCursor(first), new EntryCursor(second)]
  const buffer = new Uint8Array(MERGED_PART_ENTRIES * entryBytes)
  for (let left = (first.size + second.size) * entryBytes; left > 0; left -= buffer.length) {
    const part = buffer.subarray(0, left)
    for (let at = 0; at < part.length; at += entryBytes) {
      const next = a.nextExpiryMs() <= b.nextExpiryMs() ? a : b
      next.take(part, at)
    }
    yield part
  }
}

class EntryCursor {
  private readonly parts: Parts
  private readonly entryBytes: number
  private part: Uint8Array = new Uint8Array(0)
  private at = 0

  constructor(queue: QueueSnapshot) {
    this.parts = queue.parts()
    this.entryBytes = queue.entryBytes
  }

  /** Infinity at the end. */
  nextExpiryMs(): number {
    while (this.at === this.part.length) {
      const next = this.parts.next()
      if (next.done === true) return Infinity
      this.part = next.value
      this.at = 0
    }
    return getI64(this.part, this.at + EXPIRY_AT)
  }

  /** Copies the entry that `nextExpiryMs` has found. */
  take(into: Uint8Array, to: number): void {
    const { part, at, entryBytes } = this
    for (let i = 0; i < entryBytes; i++) into[to + i] = part[at + i] as number
    this.at += entryBytes
  }
}
