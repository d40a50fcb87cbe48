// The keys of a partition whose unfinished records are outside the task queue: keys that wait for a
// retry, and keys that an earlier owner left unfinished. A key stays here until it has caught up.
//
//   [ records in memory ] [ records that must be read again ]
//   ^ offset              ^ unreadFrom           lastOffset ^
//
// A read for one key passes the records of many others. So when a key that has waited needs a read,
// the same pass reads ahead for the keys that are due next, as far as a separate limit allows.

import { assert } from '../../../base/assert.ts'
import { Deque } from '../../../base/collections/deque.ts'
import type { UnfinishedKey } from '../../../model/group/progress.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { ConsumerRecord } from '../../api.ts'
import { bytesOf, detached, independentId, keyId } from '../records.ts'

/** The bytes of the records that all backlogs of a consumer hold. */
export class BacklogMemory {
  bytes = 0
  /** Of the records that were read ahead, which are not part of `bytes`. */
  aheadBytes = 0
  readonly backlogs: Set<Backlog> = new Set()
  /** The keys that have or want such records, by due time. The last is the first to lose them. */
  aheadKeys: { readonly backlog: Backlog; readonly key: BacklogKey }[] = []
}

/**
 * A record is kept while the consumer holds fewer bytes than this. Records that are needed sooner
 * have higher limits, so that keys which wait cannot take the room of keys which run.
 */
const BYTES_MAX = {
  waiting: { later: 8 * MIB, first: 16 * MIB },
  due: { later: 24 * MIB, first: 32 * MIB },
}
const KEY_BYTES_MAX = 2 * MIB
const AHEAD_BYTES_MAX = 24 * MIB

export class BacklogKey implements UnfinishedKey {
  readonly id: number
  /** Its first record waits for its due time, must be read again, or has been offered to the queue. */
  state: 'waiting' | 'unread' | 'queued' = 'waiting'
  readonly records: Deque<ConsumerRecord> = new Deque()
  bytes = 0
  /** The part of `bytes` that was read ahead. */
  aheadBytes = 0
  /** While it waits, it is read ahead until it has this many records in memory. */
  wanted = 0
  /** The end of its latest wait. Undefined once that has led to reading ahead for whole keys. */
  dueAtMs: number | undefined
  unreadFrom: number = Infinity
  /** `unreadFrom` was the offset of one of its records, so a single read should find that. */
  isLocated = true
  lastOffset = -1
  /** Its unfinished records, including any that compaction has removed unnoticed. NaN if unknown. */
  unfinished = 0
  /** Of its first record, or of an earlier one while that is unread. */
  timestamp: number

  constructor(id: number, timestamp: number) {
    this.id = id
    this.timestamp = timestamp
  }

  /** The partition has no unread record of the key before `offset`. */
  skipTo(offset: number): void {
    this.unreadFrom = offset > this.lastOffset ? Infinity : offset
    this.isLocated = false
    if (this.unreadFrom === Infinity) this.unfinished = this.records.size
  }

  get count(): number {
    const span = this.lastOffset - this.offset + 1
    return span === 1 ? 1 : Math.max(0, Math.min(span, this.unfinished)) || 0
  }

  get wantsRead(): boolean {
    return (
      this.state === 'waiting' && this.records.size < this.wanted && this.unreadFrom !== Infinity
    )
  }

  /** Otherwise `offset` is where its search has got to, which may be a record of another key. */
  get isAtOwnRecord(): boolean {
    return this.records.size > 0 || this.isLocated
  }

  /** Infinity once all its records have finished. */
  get offset(): number {
    return this.records.peek()?.offset ?? this.unreadFrom
  }
}

export class Backlog {
  readonly keys: Map<number, BacklogKey> = new Map()
  private readonly memory: BacklogMemory
  private isReleased = false
  /** The `wanted` of the keys in the current pass, or 0. */
  private readingAhead = 0

  constructor(memory: BacklogMemory) {
    this.memory = memory
  }

  add(id: number, timestamp: number): BacklogKey {
    assert(!this.keys.has(id), 'a key enters the backlog once')
    const key = new BacklogKey(id, timestamp)
    this.keys.set(id, key)
    return key
  }

  append(key: BacklogKey, record: ConsumerRecord): void {
    assert(record.offset > key.lastOffset, 'the records of a key arrive in order')
    key.lastOffset = record.offset
    key.unfinished++
    if (key.unreadFrom !== Infinity) return
    if (this.hasRoom(key, key.records.size)) this.keep(key, record)
    else unreadFrom(key, record)
  }

  /** The key's first record has finished. */
  shift(key: BacklogKey): void {
    const record = key.records.shift()
    assert(record !== undefined, 'a record stays in memory while it is queued')
    this.count(key, -bytesOf(record))
    key.unfinished--
    key.timestamp = key.records.peek()?.timestamp ?? key.timestamp
  }

  /** Drops the records for which a key that starts to wait has no room. */
  wait(key: BacklogKey, dueAtMs: number): void {
    if (key.state === 'waiting' && key.dueAtMs !== undefined) return
    key.state = 'waiting'
    key.dueAtMs = dueAtMs
    key.wanted = 0
    this.countAhead(key, -key.aheadBytes)
    while (key.records.size > 0 && !this.hasRoom(key, key.records.size - 1)) this.dropLast(key)
  }

  /**
   * The key is due, and has no record in memory. While retries keep failing, only the first record
   * of each key is needed.
   */
  onMissing(key: BacklogKey, isRetry: boolean): void {
    if (key.state === 'unread') return
    key.state = 'unread'
    if (key.dueAtMs === undefined) return
    if (!isRetry) key.dueAtMs = undefined
    this.readAhead(isRetry ? 1 : Infinity)
  }

  private readAhead(wanted: number): void {
    if (wanted <= this.readingAhead) return
    this.readingAhead = wanted
    for (const key of this.keys.values()) key.wanted = wanted
    const { memory } = this
    memory.backlogs.add(this)
    memory.aheadKeys = [...memory.backlogs]
      .flatMap((backlog) => Array.from(backlog.keys.values(), (key) => ({ backlog, key })))
      .filter(({ key }) => key.aheadBytes > 0 || key.wantsRead)
      .sort((a, b) => (a.key.dueAtMs ?? 0) - (b.key.dueAtMs ?? 0))
  }

  /** Takes room from the keys that are due later, which leave `reading`. */
  private makeRoomAhead(key: BacklogKey, reading: Set<BacklogKey>): boolean {
    const { memory } = this
    while (memory.aheadBytes >= AHEAD_BYTES_MAX) {
      const last = memory.aheadKeys.at(-1)
      if (last === undefined || last.key === key) return false
      memory.aheadKeys.pop()
      last.key.wanted = 0
      if (last.key.state !== 'waiting' || last.key.aheadBytes === 0) continue
      while (last.key.aheadBytes > 0) last.backlog.dropLast(last.key)
      reading.delete(last.key)
    }
    return true
  }

  private dropLast(key: BacklogKey): void {
    const record = key.records.pop() as ConsumerRecord
    this.count(key, -bytesOf(record))
    unreadFrom(key, record)
  }

  /** Returns the memory of a partition that is given up. The keys stay for its last commit. */
  release(): void {
    const { memory } = this
    for (const key of this.keys.values()) {
      this.countAhead(key, -key.aheadBytes)
      memory.bytes -= key.bytes
    }
    if (memory.backlogs.delete(this))
      memory.aheadKeys = memory.aheadKeys.filter(({ backlog }) => backlog !== this)
    this.isReleased = true
  }

  /**
   * The key for which to read next. Located keys go first, so that a long search does not delay
   * them. Searches start at the lowest offset, and serve the other keys when they reach them.
   */
  nextToRead(position: number): BacklogKey | undefined {
    let next: BacklogKey | undefined
    for (const key of this.keys.values()) {
      // The end of that key's record makes room, and the reader then asks again.
      if (key.state === 'queued' && this.memory.bytes >= BYTES_MAX.due.first) return undefined
      if (key.state !== 'unread') continue
      const isBetter =
        next === undefined ||
        (key.isLocated === next.isLocated ? key.unreadFrom < next.unreadFrom : key.isLocated)
      if (isBetter) next = key
    }
    if (this.readingAhead === 0) return next
    const lowest = this.firstWanted(0)
    if (lowest === undefined) this.readingAhead = 0
    if (next === undefined) return this.firstWanted(position) ?? lowest
    if (next.dueAtMs !== undefined) return next
    // A search starts earlier to take waiting keys along, which makes it at most twice as long.
    const earlier = this.firstWanted(2 * next.unreadFrom - next.lastOffset)
    return earlier !== undefined && earlier.unreadFrom < next.unreadFrom ? earlier : next
  }

  private firstWanted(from: number): BacklogKey | undefined {
    let first: BacklogKey | undefined
    for (const key of this.keys.values())
      if (
        key.wantsRead &&
        key.unreadFrom >= from &&
        key.unreadFrom < (first?.unreadFrom ?? Infinity)
      )
        first = key
    return first
  }

  /** Whether a key that does not wait has unread records. */
  get expectsReads(): boolean {
    for (const key of this.keys.values())
      if (key.state !== 'waiting' && key.unreadFrom !== Infinity) return true
    return false
  }

  /**
   * Takes all that the partition still has at the offsets [from, end), which were read for `target`.
   * Returns the keys that this concerns.
   */
  onRead(
    target: BacklogKey,
    from: number,
    end: number,
    records: readonly ConsumerRecord[],
  ): BacklogKey[] {
    const reached: BacklogKey[] = []
    for (const key of this.keys.values())
      if (key.unreadFrom >= from && key.unreadFrom < end) reached.push(key)
    const reading = new Set(reached)
    for (const record of records) {
      if (reading.size === 0) break
      const key = this.keyOf(record)
      if (key === undefined || !reading.has(key)) continue
      if (record.offset < key.unreadFrom || record.offset > key.lastOffset) continue
      const { size } = key.records
      const isNeeded = key === target && size === 0 && key.state !== 'waiting'
      if (isNeeded || this.hasRoom(key, size)) this.keep(key, record)
      else if (key.wantsRead && this.makeRoomAhead(key, reading)) {
        this.keep(key, record)
        this.countAhead(key, bytesOf(record))
      } else {
        key.wanted = 0
        unreadFrom(key, record)
        reading.delete(key)
      }
    }
    for (const key of reading) key.skipTo(end)
    return reached
  }

  /** The previous owner may have had another setting for keyless records, so both ids are tried. */
  private keyOf(record: ConsumerRecord): BacklogKey | undefined {
    const independent = record.key === null ? this.keys.get(independentId(record)) : undefined
    return independent ?? this.keys.get(keyId(record))
  }

  private hasRoom(key: BacklogKey, index: number): boolean {
    const limits = key.state === 'waiting' ? BYTES_MAX.waiting : BYTES_MAX.due
    if (index === 0) return this.memory.bytes < limits.first
    return this.memory.bytes < limits.later && key.bytes < KEY_BYTES_MAX
  }

  private keep(key: BacklogKey, record: ConsumerRecord): void {
    if (key.records.size === 0) key.timestamp = record.timestamp
    key.records.push(detached(record))
    this.count(key, bytesOf(record))
  }

  private count(key: BacklogKey, bytes: number): void {
    key.bytes += bytes
    if (!this.isReleased) this.memory.bytes += bytes
    if (bytes < 0 && key.aheadBytes > 0) this.countAhead(key, Math.max(bytes, -key.aheadBytes))
  }

  /** Moves bytes of the key to the limit for reading ahead, or back. */
  private countAhead(key: BacklogKey, bytes: number): void {
    key.aheadBytes += bytes
    this.memory.aheadBytes += bytes
    this.memory.bytes -= bytes
  }
}

function unreadFrom(key: BacklogKey, { offset }: ConsumerRecord): void {
  key.unreadFrom = offset
  key.isLocated = true
}
