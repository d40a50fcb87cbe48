// Fetch with long polling. If fewer than `minBytes` are available, it waits for new records or the
// deadline and reads again. An error in one partition does not affect the others. When memory is
// scarce, it returns fewer records, or waits for the memory of the first ones.
//
// As in Kafka, a partition whose next batch exceeds its limit is full, and counts towards `minBytes`
// with the whole limit. One that is full in a sealed segment ends the wait, since its reader is behind.
//
// An error ends the wait, unless it is that the object store does not answer: the fetch then keeps
// trying, and waits for the records of its other partitions.

import { assert } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import { recordCount } from '../../model/batch/header.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { OFFSET_GAP } from '../../model/segment/lost.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { Watcher } from '../common/sinks.ts'
import type { Charge } from '../memory/pool.ts'
import { endOf, gapEntry } from './committed.ts'
import type { PartitionReader } from './partition-reader.ts'
import { bytesToWaitFor, coveredEntries, memoryOf, readableBytes } from './response-memory.ts'

export interface FetchedPartition {
  readonly error: EastGuardError | undefined
  /** -1 when it is not known. */
  readonly highWatermark: number
  readonly logStart: number
  readonly entries: readonly Entry[]
  /** Set if there was no room for its records, so that only its offsets were checked. */
  readonly isUnread?: true
}

export interface FetchPart {
  /** The partition's reader, or the error from opening it. */
  readonly cursor: PartitionReader | EastGuardError
  readonly maxBytes: number
}

export interface FetchLimits {
  readonly minBytes: number
  readonly maxBytes: number
  readonly maxWaitMs: number
  /**
   * Treats lost records as a batch without records, and reports an error that follows such batches
   * instead of returning them.
   */
  readonly skipsGaps?: boolean
  /**
   * Whether the order of the partitions rotates between fetches. The later ones may then be skipped
   * in this fetch without starving.
   */
  readonly isRotated?: boolean
  /** Grows to cover the result. The caller releases it once the response is queued. */
  readonly memory?: Charge | undefined
}

interface Read {
  readonly partitions: FetchedPartition[]
  /** The bytes that each part counts towards `minBytes`. */
  readonly sizes: number[]
  readonly blocked: boolean
}

/** The records that a waiting fetch has counted: the size and the next offset of each part. */
interface Counted {
  readonly sizes: number[]
  readonly ends: number[]
}

interface PartRead {
  readonly partition: FetchedPartition
  /** Whether the next batch exceeds the limit of the read. */
  readonly isCut: boolean
  /** Whether waiting is useless, because only another fetch can get further or report an error. */
  readonly blocked: boolean
}

const NO_ENTRIES: readonly Entry[] = []
/**
 * A waiting fetch that has read this many bytes remembers their size, and reads only the new
 * records when it wakes. Below that, it reads everything again.
 */
const COUNTED_BYTES_MIN = 64 * 1024
/** The reads that one fetch spends on looking for a record after a gap. */
const GAP_READS_MAX = 64
/** Partitions are read in turn, so this many offloaded ones are loaded ahead of their turn. */
const PREFETCHES_MAX = 16
const STORE_RETRY_MS = 500

export class Fetch implements Watcher {
  /** When the latest read began. Earlier time was spent waiting for records. */
  readStartMs = 0
  private readonly clock: Clock
  private readonly parts: FetchPart[]
  /** The parts that the next read adds to `parts`. */
  private added: FetchPart[] = []
  private readonly limits: FetchLimits
  private readonly done: (partitions: FetchedPartition[]) => void
  private deadline: number
  private timer: Timer | undefined
  private running = false
  private rerun = false
  private completed = false
  /** The memory that the entries of the current read use. */
  private usedBytes = 0
  /** Set when entries did not fit: the memory to wait for if the read returns no others. */
  private missingBytes = 0
  private counted: Counted | undefined

  constructor(
    clock: Clock,
    parts: FetchPart[],
    limits: FetchLimits,
    done: (partitions: FetchedPartition[]) => void,
  ) {
    this.clock = clock
    this.parts = parts
    this.limits = limits
    this.done = done
    this.deadline = clock.monotonic() + limits.maxWaitMs
  }

  start(): void {
    const { minBytes, maxWaitMs } = this.limits
    if (this.parts.length === 0 && minBytes > 0 && maxWaitMs > 0) this.wait([])
    else void this.run()
  }

  /**
   * Adds a partition to a running fetch. The results follow the order of the parts, and omit the
   * parts that were added after the last read.
   */
  add(part: FetchPart): void {
    this.added.push(part)
    this.wake()
  }

  /** Stops waiting and completes with the records available now. */
  finish(): void {
    this.deadline = this.clock.monotonic()
    this.wake()
  }

  /** Abandons the fetch without calling `done`. */
  cancel(): void {
    this.completed = true
    this.release()
    this.limits.memory?.release()
    for (const { cursor } of this.parts) {
      if (!(cursor instanceof EastGuardError)) cursor.cancelRead()
    }
  }

  wake(): void {
    if (this.completed) return
    if (this.running) this.rerun = true
    else void this.run()
  }

  private async run(): Promise<void> {
    this.running = true
    do {
      this.release()
      // The read is deferred, because the caller of `wake` may be in the middle of a commit that
      // wakes other parts too.
      await Promise.resolve()
      if (this.completed) return
      this.rerun = false
      this.takeAdded()
      this.readStartMs = this.clock.monotonic()
      if (this.counted !== undefined && this.readStartMs < this.deadline) {
        const isWaiting = await this.countNewRecords(this.counted)
        if (this.completed) return
        if (isWaiting) continue
      }
      this.counted = undefined
      const read = await this.readAll()
      if (this.completed) return
      const { memory, maxWaitMs } = this.limits
      const last = maxWaitMs === 0 || this.clock.monotonic() >= this.deadline
      const lacksMemory = memory !== undefined && this.missingBytes > 0
      if (lacksMemory && this.usedBytes === 0) {
        memory.release()
        this.rerun = await memory.add(this.missingBytes)
        if (this.completed) return
        if (this.rerun) continue
      }
      if (last || read.blocked || lacksMemory || this.isEnough(read.sizes)) {
        return this.complete(read.partitions)
      }
      memory?.release()
      if (sumOf(read.sizes) >= COUNTED_BYTES_MIN)
        this.counted = {
          sizes: read.sizes,
          ends: read.partitions.map((each) => endOf(each.entries)),
        }
      this.wait(read.partitions)
    } while (this.rerun)
    this.running = false
  }

  private takeAdded(): void {
    const { added, counted } = this
    if (added.length === 0) return
    this.added = []
    for (const part of added) {
      this.parts.push(part)
      counted?.sizes.push(0)
      counted?.ends.push(0)
    }
  }

  private isEnough(sizes: readonly number[]): boolean {
    if (sumOf(sizes) >= this.limits.minBytes) return true
    return this.parts.some(({ cursor, maxBytes }, i) => {
      const isFull = maxBytes > 0 && (sizes[i] as number) >= maxBytes
      return isFull && !(cursor instanceof EastGuardError) && cursor.isInSealedSegment
    })
  }

  private complete(partitions: FetchedPartition[]): void {
    assert(!this.completed, 'a fetch is answered once, and never after it was cancelled')
    assert(partitions.length === this.parts.length, 'a fetch has one result for each of its parts')
    this.completed = true
    for (const [i, { cursor }] of this.parts.entries()) {
      if (!(cursor instanceof EastGuardError)) cursor.advance(partitions[i]?.entries ?? NO_ENTRIES)
    }
    this.done(partitions)
  }

  /** Reads only what follows the counted records. Waits again and returns true if that is too little. */
  private async countNewRecords(counted: Counted): Promise<boolean> {
    assert(
      counted.sizes.length === this.parts.length,
      'a waiting fetch has counted each of its parts',
    )
    // A part without a reader has an error, which ends the fetch before it waits.
    const cursors = this.parts.map(({ cursor }) => cursor as PartitionReader)
    const offsets = cursors.map(({ offset }) => offset)
    const advanced = [...counted.ends.keys()].filter((i) => counted.ends[i] !== 0)
    for (const i of advanced) cursors[i]?.seek(counted.ends[i] as number)
    const read = await this.readAll(counted.sizes)
    for (const i of advanced) cursors[i]?.seek(offsets[i] as number)
    if (this.completed) return false
    this.limits.memory?.release()
    // The first new batch is read whole, but counts only as far as it fits after the earlier ones.
    const sizes = counted.sizes.map((before, i) => {
      const total = before + (read.sizes[i] as number)
      const { maxBytes } = this.parts[i] as FetchPart
      return before === 0 ? total : Math.max(before, Math.min(total, maxBytes))
    })
    if (read.blocked || this.missingBytes > 0 || this.isEnough(sizes)) return false
    const ends = read.partitions.map(({ entries }, i) => endOf(entries) || (counted.ends[i] ?? 0))
    this.counted = { sizes, ends }
    this.wait(read.partitions)
    return true
  }

  private wait(read: readonly FetchedPartition[]): void {
    for (let i = 0; i < this.parts.length; i++) {
      const { cursor } = this.parts[i] as FetchPart
      if (cursor instanceof EastGuardError || awaitsStore(read[i])) continue
      try {
        cursor.watch(this)
        // A commit between the read and the watch triggers no wake-up, so check for one.
        if (cursor.committedEnd() !== read[i]?.highWatermark) this.rerun = true
      } catch {
        this.rerun = true
      }
    }
    const leftMs = Math.max(0, this.deadline - this.clock.monotonic())
    const waitMs = read.some(awaitsStore) ? Math.min(leftMs, STORE_RETRY_MS) : leftMs
    this.timer = this.clock.after(waitMs, () => this.wake())
  }

  private release(): void {
    this.timer?.cancel()
    this.timer = undefined
    for (const { cursor } of this.parts) {
      if (!(cursor instanceof EastGuardError)) cursor.unwatch(this)
    }
  }

  /** `earlierSizes` have already been counted, and are deducted from the parts' limits. */
  private async readAll(earlierSizes?: readonly number[]): Promise<Read> {
    const partitions: FetchedPartition[] = []
    const sizes: number[] = []
    let bytes = 0
    let countedBytes = 0
    let blocked = false
    this.usedBytes = 0
    this.missingBytes = 0
    const { memory, minBytes } = this.limits
    const readable = memory === undefined ? Infinity : Math.max(readableBytes(memory), minBytes)
    const totalMax = Math.min(this.limits.maxBytes, readable)
    let prefetchFrom = 0
    for (const { cursor, maxBytes } of this.parts) {
      if (this.completed) break
      const room = maxBytes - (earlierSizes?.[partitions.length] ?? 0)
      const max = this.missingBytes > 0 ? 0 : Math.min(room, totalMax - bytes)
      const hasEnough = this.limits.isRotated === true && countedBytes >= Math.max(1, minBytes)
      let fetched = await this.readPartition(cursor, max, hasEnough)
      let isCut = false
      const hasCursor = !(cursor instanceof EastGuardError)
      if (hasCursor && this.wantsMore(fetched, countedBytes, cursor.offset)) {
        const more = await this.readMore(cursor, fetched, countedBytes, max)
        fetched = more.partition
        isCut = more.isCut
        blocked ||= more.blocked
      }
      // Empty batches do not end the wait, or a client that ignores them would poll in a loop.
      const readBytes = hasRecords(fetched) ? bytesOf(fetched.entries) : 0
      const size = isCut ? Math.max(readBytes, max) : readBytes
      bytes += readBytes
      countedBytes += size
      sizes.push(size)
      if (fetched.error !== undefined && !awaitsStore(fetched)) blocked = true
      partitions.push(fetched)
      if (max > 0 && hasCursor && cursor.usesObjectStore === true) {
        const count = prefetchFrom === 0 ? PREFETCHES_MAX : 1
        const from = Math.max(prefetchFrom, partitions.length)
        prefetchFrom = this.prefetch(from, count, totalMax - bytes)
      }
    }
    return { partitions, sizes, blocked }
  }

  /** Starts to load the next `count` offloaded parts. Returns the index after the last of them. */
  private prefetch(from: number, count: number, bytesLeft: number): number {
    let at = from
    for (let started = 0; started < count && bytesLeft > 0 && at < this.parts.length; at++) {
      const { cursor, maxBytes } = this.parts[at] as FetchPart
      if (cursor instanceof EastGuardError || maxBytes <= 0) continue
      if (cursor.prefetch?.(Math.min(maxBytes, bytesLeft)) === true) started++
    }
    return at
  }

  private wantsMore(
    { entries, highWatermark }: FetchedPartition,
    otherBytes: number,
    offset: number,
  ): boolean {
    if (this.completed || this.missingBytes > 0) return false
    if (entries.length === 0 || endOf(entries) >= highWatermark) return false
    return otherBytes + bytesOf(entries) < this.limits.minBytes || mayLackRecords(entries, offset)
  }

  /** Continues a read that stopped short of `minBytes`, at its limit or at the end of a segment. */
  private async readMore(
    cursor: PartitionReader,
    first: FetchedPartition,
    otherBytes: number,
    maxBytes: number,
  ): Promise<PartRead> {
    const { offset } = cursor
    let partition = first
    let isCut = false
    let blocked = false
    for (let reads = 0; this.wantsMore(partition, otherBytes, offset); reads++) {
      const bytesRead = bytesOf(partition.entries)
      const needsRecord = mayLackRecords(partition.entries, offset)
      // An aborted transaction can be of any length, so the search for a record is limited. Clients
      // without `skipsGaps` advance past a gap by themselves.
      if (needsRecord && reads >= GAP_READS_MAX && this.limits.skipsGaps !== true) {
        blocked = true
        break
      }
      cursor.seek(endOf(partition.entries))
      const next = await this.readPartition(cursor, needsRecord ? 1 : maxBytes - bytesRead)
      const { entries, error } = next
      if (overlaps(entries, partition.entries)) {
        blocked = true
        break
      }
      if (error !== undefined && this.limits.skipsGaps === true && !hasRecords(partition))
        partition = next
      const total = bytesRead + bytesOf(entries)
      const hasFailed = error !== undefined && !awaitsStore(partition)
      blocked = hasFailed || (needsRecord && otherBytes + total > this.limits.maxBytes)
      isCut = total > maxBytes && !needsRecord
      if (entries.length === 0 || isCut) break
      partition = withEntries(cursor, partition.highWatermark, partition.entries.concat(entries))
    }
    // A waiting fetch holds no records; it reads them again when it wakes.
    cursor.seek(offset)
    return { partition, isCut, blocked }
  }

  /**
   * With `hasEnough`, a partition that would wait for the background budget is left unread, because
   * the fetch would hold its memory during the wait.
   */
  private async readPartition(
    cursor: PartitionReader | EastGuardError,
    maxBytes: number,
    hasEnough: boolean = false,
  ): Promise<FetchedPartition> {
    if (cursor instanceof EastGuardError) return failure(cursor, -1, -1)
    let highWatermark = -1
    try {
      const end = cursor.highWatermark()
      highWatermark = typeof end === 'number' ? end : await end
      if (maxBytes <= 0 || (hasEnough && cursor.isPaced === true)) {
        const outOfRange = cursor.offsetError()
        if (outOfRange !== undefined) throw outOfRange
        const { logStart } = cursor
        return { error: undefined, highWatermark, logStart, entries: NO_ENTRIES, isUnread: true }
      }
      // Cached entries are copies. Charge them before other woken fetches make theirs.
      const read = cursor.next(maxBytes)
      const entries = read instanceof Promise ? await read : read
      return withEntries(cursor, highWatermark, this.covered(entries))
    } catch (error) {
      const known = toEastGuardError(error)
      const { end, nextOffset, isOffloaded } = known.detail
      const isSkipped = known.code === 'RECORDS_LOST' && this.limits.skipsGaps === true
      if (isSkipped && typeof nextOffset === 'number')
        return withEntries(cursor, highWatermark, [
          // A batch spans fewer than 2^31 offsets.
          gapEntry(
            cursor.partition,
            cursor.offset,
            Math.min(nextOffset, cursor.offset + OFFSET_GAP),
          ),
        ])
      const knownEnd = isOffloaded === true ? highWatermark : -1
      return failure(known, typeof end === 'number' ? end : knownEnd, cursor.logStart)
    }
  }

  private covered(entries: readonly Entry[]): readonly Entry[] {
    const { memory } = this.limits
    if (memory === undefined || entries.length === 0) return entries
    if (this.completed) return NO_ENTRIES
    const covered = coveredEntries(memory, this.usedBytes, entries)
    if (covered.length < entries.length) this.missingBytes = bytesToWaitFor(entries)
    this.usedBytes += memoryOf(covered)
    return covered
  }
}

/**
 * The high watermark is raised to the end of the entries, because records may have been committed
 * since `knownEnd` was read.
 */
function withEntries(
  { logStart }: PartitionReader,
  knownEnd: number,
  entries: readonly Entry[],
): FetchedPartition {
  return { error: undefined, highWatermark: Math.max(knownEnd, endOf(entries)), logStart, entries }
}

function awaitsStore(fetched: FetchedPartition | undefined): boolean {
  return fetched?.error?.detail['isOffloaded'] === true
}

function hasRecords({ entries }: FetchedPartition): boolean {
  return entries.some(({ batch }) => recordCount(batch) > 0)
}

/**
 * Whether `next` begins before the end of the records that were read, because compaction has joined
 * their batches meanwhile. Clients filter a response only by the offset that they asked for.
 */
function overlaps([next]: readonly Entry[], read: readonly Entry[]): boolean {
  const last = read.findLast(({ batch }) => recordCount(batch) > 0)
  return next !== undefined && last !== undefined && next.baseOffset < endOf([last])
}

function bytesOf(entries: readonly Entry[]): number {
  let bytes = 0
  for (const { batch } of entries) bytes += batch.length
  return bytes
}

function sumOf(sizes: readonly number[]): number {
  return sizes.reduce((sum, size) => sum + size, 0)
}

function failure(error: EastGuardError, highWatermark: number, logStart: number): FetchedPartition {
  return { error, highWatermark, logStart, entries: NO_ENTRIES }
}

/**
 * Whether compaction may have removed all of the entries' records from `offset` on. Some clients,
 * such as kafkajs, advance only by the records that they receive.
 */
function mayLackRecords(entries: readonly Entry[], offset: number): boolean {
  return entries.every((entry) => {
    const records = recordCount(entry.batch)
    return records === 0 || (records < entry.recordCount && entry.baseOffset < offset)
  })
}
