// Range state (next offsets, producers, log time) and its encoding, which is staged at every roll:
//
//   u16 version, u32 first partition, u32 partitions, i64 greatest producer id ever expired (-1: none), i64 log time,
//   then per partition: i64 next offset
//   u32 producers, then each, the one idle for longest first:
//     u32 partition, counted from the first, i64 id, u16 epoch, bool wrapped, i64 log time of its last batch, u8 batches, then each:
//       u32 first sequence, u32 last sequence, i64 base offset
//   from version 2: the sections (sections.ts)
//   from version 3: the deduplication ids (id-snapshot.ts)
//   from version 4: some of those ids are strict
//
// A state is written in the lowest version that holds it.
//
// Equal states have equal bytes and digests. Replicas compare digests at every roll, so the digest
// is maintained incrementally. Encoding and decoding run in steps to avoid blocking the event loop.
//
//   check ──> append ──> (durable on all replicas) ──> commit: table, committed offset and log time move
//
// Uncommitted entries wait in a ring of reused slots, which avoids an allocation per batch.

import { assert } from '../../base/assert.ts'
import { getI64 } from '../../base/bytes.ts'
import { ByteReader, ByteWriter, Truncated } from '../../base/cursor.ts'
import { EastGuardError } from '../../base/errors.ts'
import { runStepsSync, type Steps } from '../../base/steps.ts'
import { isDeduplicated, RANGE_IDS_MAX } from '../../model/batch/deduplication.ts'
import {
  baseSequence,
  isTransactional,
  NO_PRODUCER,
  producerEpoch,
  producerId,
  recordCount,
} from '../../model/batch/header.ts'
import { PRODUCER_WINDOW, RANGE_PRODUCERS_MAX } from '../../model/limits.ts'
import type { Entry } from '../../model/segment/entry.ts'
import {
  SECTION_BYTES_MAX,
  SECTION_PROGRESS_BYTES_MAX,
  SECTION_USERS_BYTES_MAX,
  type SectionType,
  SYSTEM_PARTITIONS,
} from '../../model/segment/state-section.ts'
import { PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { Deduplicator } from './deduplicator.ts'
import type { IdHash } from './id-keys.ts'
import { type IdSnapshot, NO_IDS } from './id-snapshot.ts'
import { ID_TABLE_BYTES_MAX, IdDecoder, type IdTable } from './id-table.ts'
import {
  PARTITION_TRANSACTIONS_SECTION,
  type PartitionTransactions,
  TRANSACTIONS_BYTES_MAX,
} from './partition-transactions.ts'
import { mix, type Producer, ProducerTable, WINDOW_STRIDE } from './producer-table.ts'
import { Sections } from './sections.ts'
import { OWN_SOURCES_BYTES_MAX, SourceChecker } from './source-positions.ts'
import { StateSnapshot } from './state-snapshot.ts'
import type { ProducerStatus, Verdict } from './types.ts'

const VERSION = 1
const VERSION_WITH_SECTIONS = 2
const VERSION_WITH_IDS = 3
const VERSION_WITH_STRICT_IDS = 4
const HEAD_BYTES = 30
const PARTITION_BYTES = 8
const PRODUCER_BYTES_MIN = 24
const PRODUCER_BYTES_MAX = PRODUCER_BYTES_MIN + PRODUCER_WINDOW * 16
/** The largest possible encoded range state, of a system topic or of a user's topic. */
export const RANGE_STATE_BYTES_MAX: number =
  HEAD_BYTES +
  PARTITION_BYTES * PARTITIONS_MAX +
  PRODUCER_BYTES_MAX * RANGE_PRODUCERS_MAX +
  Math.max(
    SYSTEM_PARTITIONS * (SECTION_BYTES_MAX + SECTION_USERS_BYTES_MAX + SECTION_PROGRESS_BYTES_MAX),
    OWN_SOURCES_BYTES_MAX + TRANSACTIONS_BYTES_MAX + ID_TABLE_BYTES_MAX,
  )
const PRODUCERS_PER_STEP = 1000
const ENTRIES_PER_STEP = 1000
const EPOCH_MAX = 0x7fff
const SEQUENCE_MAX = 0x7fffffff
const QUEUE_MIN = 16

/** An entry that waits for its commit. */
interface Pending {
  partition: number
  records: number
  timeMs: number
  /** Undefined: not idempotent. */
  producer: Producer | undefined
  /** Kept only if it concerns a section. */
  source: Entry | undefined
}

export class RangeState {
  readonly firstPartition: number
  readonly endPartition: number
  /** Next offsets, indexed relative to the range's first partition. */
  private readonly next: Float64Array
  private readonly committed: Float64Array
  private readonly producers: ProducerTable
  readonly expiryMs: number
  readonly sections: Sections
  readonly sources: SourceChecker
  private readonly hashId: IdHash | undefined
  /** Created at the first id, so that other ranges pay nothing for it. */
  private ids: Deduplicator | undefined
  /** Replaces `ids` in a state that was derived from others, and can only be encoded. */
  private derivedIds: IdSnapshot | undefined
  private greatestExpired = NO_PRODUCER
  private greatestTime = 0
  /** The greatest log time of a committed entry. */
  private committedTime = 0
  /** A ring whose length is a power of two; the oldest entry stands at `head`. */
  private queue: Pending[] = Array.from({ length: QUEUE_MIN }, newPending)
  private head = 0
  private waiting = 0
  /** The number of the oldest pending entry, or of the next one when none is. */
  private commitEntry = 0
  private readonly isInTransaction = ({ partition, id }: Producer): boolean =>
    this.transactionsOf(this.firstPartition + partition)?.open.has(id) === true

  /** `expiryMs` is the producer idle limit in log time. It must match on all replicas. */
  constructor(
    firstPartition: number,
    firstOffsets: readonly number[],
    expiryMs: number,
    types: readonly SectionType[] = [],
    hashId?: IdHash,
  ) {
    this.hashId = hashId
    this.sections = new Sections(types)
    this.sources = new SourceChecker(this.sections)
    this.firstPartition = firstPartition
    this.endPartition = firstPartition + firstOffsets.length
    this.next = Float64Array.from(firstOffsets)
    this.committed = Float64Array.from(firstOffsets)
    this.producers = new ProducerTable(firstOffsets.length)
    this.expiryMs = expiryMs
  }

  /** The greatest log time appended so far. Log time never decreases. */
  get logTimeMs(): number {
    return this.greatestTime
  }

  get deduplicator(): Deduplicator {
    assert(this.derivedIds === undefined, 'a derived state is decoded before it takes ids')
    return (this.ids ??= new Deduplicator(this.hashId))
  }

  /** The number of deduplication ids that have not expired at this log time. */
  idsAt(logTimeMs: number): number {
    return this.ids?.sizeAt(logTimeMs) ?? 0
  }

  /** The committed ids, if the range has had any. Expired ones stay until the next commit. */
  get idTable(): IdTable | undefined {
    return this.ids?.table
  }

  /** Entries appended and not committed. */
  get pendingEntries(): number {
    return this.waiting
  }

  /** The number that the next entry appended must have. */
  get nextEntry(): number {
    return this.commitEntry + this.waiting
  }

  /**
   * The offset that the next batch of the partition gets: entries appended but not committed are
   * counted.
   */
  nextOffset(partition: number): number {
    return this.next[this.at(partition)] as number
  }

  /** The partition's first uncommitted offset. */
  committedOffset(partition: number): number {
    return this.committed[this.at(partition)] as number
  }

  /** The committed offset of each partition, in order. */
  committedOffsets(): readonly number[] {
    return Array.from(this.committed)
  }

  producersOf(partition: number): ProducerStatus[] {
    const open = this.transactionsOf(partition)?.open
    return this.producers
      .describe(this.at(partition))
      .map((status) => ({ transactionOffset: open?.get(status.id)?.firstOffset, ...status }))
  }

  get hasTransactions(): boolean {
    return this.sections.ofType(PARTITION_TRANSACTIONS_SECTION).size > 0
  }

  /** The committed state. Undefined if the partition has never had a transaction. */
  transactionsOf(partition: number): PartitionTransactions | undefined {
    return this.sections.find(PARTITION_TRANSACTIONS_SECTION, partition)
  }

  /** The offset below which every transaction has ended. It may lie below the log start. */
  stableOffset(partition: number): number {
    return this.transactionsOf(partition)?.oldest?.firstOffset ?? this.committedOffset(partition)
  }

  /** The stable offset, moved back over the markers that precede it. */
  recordsEnd(partition: number): number {
    const end = this.stableOffset(partition)
    return this.transactionsOf(partition)?.beforeMarkers(end) ?? end
  }

  /** Checks a batch. Allocates only for a duplicate. */
  check(partition: number, batch: Uint8Array, anyFirstSequence: boolean = false): Verdict {
    const id = producerId(batch)
    if (id < 0) return 'accept'
    if (!isTransactional(batch) && this.transactionsOf(partition)?.open.has(id) === true)
      return 'INVALID_TRANSACTION_STATE'
    const count = recordCount(batch)
    const at = this.at(partition)
    const epoch = producerEpoch(batch)
    const { producers, greatestExpired } = this
    const isWellFormed = epoch >= 0 && baseSequence(batch) >= 0
    if (anyFirstSequence && isWellFormed && !producers.has(at, id)) return 'accept'
    return producers.check(at, id, epoch, baseSequence(batch), count, greatestExpired)
  }

  /** Adds an uncommitted entry. Its number must be `nextEntry`. */
  append(entry: Entry): void {
    const at = this.at(entry.partition)
    const { batch, recordCount: records } = entry
    assert(entry.entryNumber === this.commitEntry + this.waiting, 'entry numbers are dense')
    assert(entry.baseOffset === this.next[at], 'offsets are dense')
    const slot = this.slot()
    slot.partition = entry.partition
    slot.records = records
    slot.timeMs = entry.logTimeMs
    slot.producer = undefined
    if (this.sections.appliesTo(batch)) {
      slot.source = entry
      this.sources.onAppended(entry)
    }
    if (isDeduplicated(batch)) this.deduplicator.onAppended(entry)
    const id = producerId(batch)
    // Markers and transactional offsets have no sequence.
    if (id >= 0 && baseSequence(batch) >= 0) {
      const epoch = producerEpoch(batch)
      const first = baseSequence(batch)
      const { baseOffset, entryNumber } = entry
      slot.producer = this.producers.append(at, id, epoch, first, records, baseOffset, entryNumber)
    }
    this.next[at] = entry.baseOffset + records
    if (entry.logTimeMs > this.greatestTime) this.greatestTime = entry.logTimeMs
  }

  /**
   * Commits the entries below `endEntry`, updating the producer table and the sections. If sections
   * ignored any of them, returns the reasons by entry number.
   */
  commit(endEntry: number): ReadonlyMap<number, EastGuardError> | undefined {
    assert(endEntry <= this.commitEntry + this.waiting, 'only appended entries are committed')
    let rejections: Map<number, EastGuardError> | undefined
    while (this.commitEntry < endEntry) {
      const rejection = this.settle(this.queue[this.head] as Pending)
      if (rejection !== undefined) (rejections ??= new Map()).set(this.commitEntry, rejection)
      this.head = (this.head + 1) & (this.queue.length - 1)
      this.waiting--
      this.commitEntry++
    }
    return rejections
  }

  /** Appends and commits one entry, as when a roll stages the state at the segment's end. */
  fold(entry: Entry): void {
    this.append(entry)
    this.commit(entry.entryNumber + 1)
  }

  /** A new segment: entries are numbered from 0 again (or `fromEntry`). Nothing may be pending. */
  begin(fromEntry: number = 0): void {
    assert(this.waiting === 0, 'a segment begins with nothing pending')
    this.commitEntry = fromEntry
  }

  /** Leaves a gap before each partition's next offset, in a recovery. Nothing may be pending. */
  skipTo(offsets: readonly number[]): void {
    assert(this.waiting === 0, 'offsets skip with nothing pending')
    const isAhead = this.next.every((next, i) => next <= (offsets[i] ?? -1))
    assert(isAhead, 'offsets skip forwards')
    this.next.set(offsets)
    this.committed.set(offsets)
  }

  private at(partition: number): number {
    assert(
      partition >= this.firstPartition && partition < this.endPartition,
      'the partition belongs to the range',
    )
    return partition - this.firstPartition
  }

  private settle(entry: Pending): EastGuardError | undefined {
    const at = entry.partition - this.firstPartition
    this.committed[at] = (this.committed[at] as number) + entry.records
    const time = Math.max(this.committedTime, entry.timeMs)
    this.committedTime = time
    const { producers } = this
    if (entry.producer !== undefined) producers.commit(entry.producer, time)
    entry.producer = undefined
    let rejection: EastGuardError | undefined
    if (entry.source !== undefined) {
      rejection = this.sections.apply(entry.source)
      this.sources.onCommitted(entry.source)
    }
    entry.source = undefined
    this.ids?.onCommitted(this.commitEntry, time)
    const { expiryMs, greatestExpired, isInTransaction } = this
    this.greatestExpired = producers.expire(time - expiryMs, greatestExpired, isInTransaction)
    return rejection
  }

  /** The next free place in the queue. */
  private slot(): Pending {
    if (this.waiting === this.queue.length) {
      const { queue, head } = this
      const rest = Array.from({ length: queue.length }, newPending)
      this.queue = [...queue.slice(head), ...queue.slice(0, head), ...rest]
      this.head = 0
    }
    const at = (this.head + this.waiting++) & (this.queue.length - 1)
    return this.queue[at] as Pending
  }

  /** A 32-bit, non-cryptographic hash of the committed state, to detect diverged replicas. */
  digest(): string {
    let hash = mix(mix(mix(0, this.firstPartition), this.next.length), this.greatestExpired)
    hash = mix(mix(hash, this.committedTime), this.producers.hashSum)
    for (let i = 0; i < this.next.length; i++) hash = mix(hash, this.committed[i] as number)
    hash = this.idSnapshot().digest(hash)
    return (this.sections.digest(hash) >>> 0).toString(16).padStart(8, '0')
  }

  private idSnapshot(): IdSnapshot {
    return this.derivedIds ?? this.ids?.table.snapshot() ?? NO_IDS
  }

  get encodedBytesMax(): number {
    const ids = this.derivedIds ?? this.ids?.table
    return this.headBytesMax + (ids === undefined || ids.size === 0 ? 0 : ids.encodedBytes)
  }

  private get headBytesMax(): number {
    const { next, producers } = this
    return (
      HEAD_BYTES +
      PARTITION_BYTES * next.length +
      PRODUCER_BYTES_MAX * producers.size +
      this.sections.encodedBytes +
      // With ids, the count of sections is written even if it is 0.
      (((this.derivedIds ?? this.ids?.table)?.size ?? 0) === 0 ? 0 : 4)
    )
  }

  /** Encodes the committed state. Pending entries are excluded. */
  encode(): Uint8Array {
    return runStepsSync(this.encoding())
  }

  /** Encodes in steps. Discard the result if the digest changed meanwhile. */
  *encoding(): Steps<Uint8Array> {
    return yield* (yield* this.snapshotting()).toBytes()
  }

  /** Like `encoding`, but without a copy of the ids. */
  *snapshotting(): Steps<StateSnapshot> {
    // Allocate the maximum size, because growing the buffer would make one step slow.
    const w = new ByteWriter(this.headBytesMax)
    const ids = this.idSnapshot()
    const version = this.lowestVersion(ids)
    w.u16(version).u32(this.firstPartition).u32(this.next.length)
    w.i64(this.greatestExpired).i64(this.committedTime)
    for (const offset of this.committed) w.i64(offset)
    w.u32(this.producers.size)
    let written = 0
    for (const producer of this.producers) {
      writeProducer(w, producer)
      if (++written % PRODUCERS_PER_STEP === 0) yield
    }
    if (version >= VERSION_WITH_SECTIONS) yield* this.sections.encode(w)
    return new StateSnapshot(w.finish(), ids)
  }

  private lowestVersion(ids: IdSnapshot): number {
    if (ids.size === 0) return this.sections.isEmpty ? VERSION : VERSION_WITH_SECTIONS
    return ids.hasStrictIds ? VERSION_WITH_STRICT_IDS : VERSION_WITH_IDS
  }

  /** Throws Truncated. The next segment's entries are expected from 0 on. */
  static decode(
    bytes: Uint8Array,
    expiryMs: number,
    types: readonly SectionType[] = [],
  ): RangeState {
    return runStepsSync(RangeState.decoding(bytes, expiryMs, types))
  }

  static *decoding(
    bytes: Uint8Array,
    expiryMs: number,
    types: readonly SectionType[] = [],
    hashId?: IdHash,
  ): Steps<RangeState> {
    const r = new ByteReader(bytes)
    const state = yield* RangeState.decodingHead(r, expiryMs, types, hashId)
    if (encodesIds(bytes)) yield* state.idDecoder(r).read(r, 0)
    r.done()
    return state
  }

  /** Begins to decode the ids, which follow the head. */
  idDecoder(r: ByteReader): IdDecoder {
    return new IdDecoder(this.deduplicator.table, r.u32(), this.firstPartition, this.endPartition)
  }

  /** Decodes all but the ids. */
  static *decodingHead(
    r: ByteReader,
    expiryMs: number,
    types: readonly SectionType[],
    hashId?: IdHash,
  ): Steps<RangeState> {
    const version = r.u16()
    if (version < VERSION || version > VERSION_WITH_STRICT_IDS)
      throw new Truncated(`unsupported range state version ${version}`)
    const firstPartition = r.u32()
    const partitions = r.u32()
    const expired = readProducerId(r)
    const time = readNonNegative(r)
    if (partitions < 1 || partitions * PARTITION_BYTES > r.left) {
      throw new Truncated(`${partitions} partitions announced, ${r.left} bytes left`)
    }
    const offsets = Array.from({ length: partitions }, () => readNonNegative(r))
    const state = new RangeState(firstPartition, offsets, expiryMs, types, hashId)
    state.passed(expired, time)
    const producers = r.count(PRODUCER_BYTES_MIN)
    for (let read = 1; read <= producers; read++) {
      readProducer(r, state.producers, partitions)
      if (read % PRODUCERS_PER_STEP === 0) yield
    }
    if (version >= VERSION_WITH_SECTIONS) {
      yield* state.sections.decode(r, firstPartition, state.endPartition)
    }
    return state
  }

  /** Derives the state after a snapshot and the entries that follow it. */
  static *deriving(
    { head, ids }: StateSnapshot,
    entries: readonly Entry[],
    expiryMs: number,
    types: readonly SectionType[],
    hashId: IdHash,
  ): Steps<RangeState> {
    const state = yield* RangeState.decodingHead(new ByteReader(head), expiryMs, types, hashId)
    state.begin(entries[0]?.entryNumber)
    for (const [i, entry] of entries.entries()) {
      state.fold(entry)
      if ((i + 1) % ENTRIES_PER_STEP === 0 || isDeduplicated(entry.batch)) yield
    }
    const kept = entries.length === 0 ? ids : yield* ids.unexpiredAt(state.committedTime)
    state.derivedIds = kept.followedBy(state.idSnapshot())
    return state
  }

  private passed(greatestExpired: number, timeMs: number): void {
    this.greatestExpired = greatestExpired
    this.greatestTime = timeMs
    this.committedTime = timeMs
  }

  /** Derives the state of the partitions in [from, to), for a child of a split. */
  *slicing(from: number, to: number): Steps<RangeState> {
    const inside = this.firstPartition <= from && from < to && to <= this.endPartition
    assert(inside, 'a split is inside the range')
    assert(this.waiting === 0, 'a range is split at its end')
    const first = from - this.firstPartition
    const offsets = this.committedOffsets().slice(first, to - this.firstPartition)
    const part = new RangeState(from, offsets, this.expiryMs, this.sections.types, this.hashId)
    yield* part.sections.copyFrom(this.sections, from, to)
    part.derivedIds = yield* this.idSnapshot().within(from, to)
    let visited = 0
    for (const producer of this.producers) {
      const at = producer.partition - first
      if (at >= 0 && at < offsets.length) copyInto(part.producers, producer, at, 0)
      if (++visited % PRODUCERS_PER_STEP === 0) yield
    }
    part.passed(this.greatestExpired, this.committedTime)
    return part
  }

  /**
   * Merges the states of two adjacent ranges. Their log clocks are unrelated, so the result takes
   * the later one, and each producer and id keeps the age that it had in its own range. Throws
   * DEDUPLICATION_FULL.
   */
  static *joining(left: RangeState, right: RangeState): Steps<RangeState> {
    assert(left.endPartition === right.firstPartition, 'joined ranges are neighbours')
    assert(left.waiting + right.waiting === 0, 'ranges are joined at their ends')
    const ids = left.idSnapshot().size + right.idSnapshot().size
    if (ids > RANGE_IDS_MAX) {
      const message = `the two ranges hold ${ids} deduplication ids, and one has room for ${RANGE_IDS_MAX}`
      throw new EastGuardError('DEDUPLICATION_FULL', message, { detail: { ids } })
    }
    const offsets = [...left.committed, ...right.committed]
    const joined = new RangeState(
      left.firstPartition,
      offsets,
      left.expiryMs,
      left.sections.types,
      left.hashId,
    )
    const time = Math.max(left.committedTime, right.committedTime)
    const [from, to] = [left.firstPartition, right.endPartition]
    for (const side of [left, right]) {
      yield* joined.sections.copyFrom(side.sections, from, to)
      const shifted = yield* side.idSnapshot().expiringLater(time - side.committedTime)
      joined.derivedIds = joined.idSnapshot().mergedWith(shifted)
    }
    let copied = 0
    for (const [side, producer] of RangeState.byIdleTime(left, right)) {
      const at = side.firstPartition - left.firstPartition + producer.partition
      copyInto(joined.producers, producer, at, time - side.committedTime)
      if (++copied % PRODUCERS_PER_STEP === 0) yield
    }
    const expired = Math.max(left.greatestExpired, right.greatestExpired)
    // The merged table may exceed the producer limit.
    const { producers, isInTransaction } = joined
    joined.passed(producers.expire(time - left.expiryMs, expired, isInTransaction), time)
    return joined
  }

  /** The producers of both states, the one idle for longest first. */
  private static *byIdleTime(
    left: RangeState,
    right: RangeState,
  ): Generator<readonly [RangeState, Producer]> {
    let [other] = right.producers
    for (const producer of left.producers) {
      const idleMs = left.committedTime - producer.lastTimeMs
      while (other !== undefined && right.committedTime - other.lastTimeMs > idleMs) {
        yield [right, other]
        other = other.newer
      }
      yield [left, producer]
    }
    for (; other !== undefined; other = other.newer) yield [right, other]
  }
}

/** Whether the encoded state that begins with these bytes has deduplication ids. */
export function encodesIds(start: Uint8Array): boolean {
  return new ByteReader(start).u16() >= VERSION_WITH_IDS
}

function newPending(): Pending {
  return { partition: 0, records: 0, timeMs: 0, producer: undefined, source: undefined }
}

function copyInto(table: ProducerTable, producer: Producer, at: number, shiftMs: number): void {
  const { id, epoch, wrapped, lastTimeMs, window, windowCount } = producer
  const batches = window.slice(0, WINDOW_STRIDE * windowCount)
  table.restore(at, id, epoch, wrapped, lastTimeMs + shiftMs, batches)
}

function writeProducer(w: ByteWriter, producer: Producer): void {
  const { window, windowCount } = producer
  w.u32(producer.partition).i64(producer.id)
  w.u16(producer.epoch).bool(producer.wrapped).i64(producer.lastTimeMs)
  w.u8(windowCount)
  for (let i = 0; i < WINDOW_STRIDE * windowCount; i += WINDOW_STRIDE) {
    w.u32(window[i] as number)
      .u32(window[i + 1] as number)
      .i64(window[i + 2] as number)
  }
}

function readProducer(r: ByteReader, table: ProducerTable, partitions: number): void {
  const partition = r.u32()
  const id = readProducerId(r)
  const epoch = r.u16()
  const wrapped = r.bool()
  const lastTimeMs = readNonNegative(r)
  const batches = r.u8()
  const known = partition >= partitions || table.has(partition, id)
  if (id < 0 || epoch > EPOCH_MAX || batches < 1 || batches > PRODUCER_WINDOW || known) {
    throw new Truncated(`invalid producer ${id} with epoch ${epoch} and ${batches} batches`)
  }
  const window: number[] = []
  for (let i = 0; i < batches; i++) {
    const first = r.u32()
    const last = r.u32()
    if (first > SEQUENCE_MAX || last > SEQUENCE_MAX)
      throw new Truncated('a producer sequence is out of range')
    window.push(first, last, readNonNegative(r))
  }
  table.restore(partition, id, epoch, wrapped, lastTimeMs, window)
}

/** Releases before 0.4.0 accepted ids beyond 2^53, and stored them rounded, up to 2^63. */
function readProducerId(r: ByteReader): number {
  const id = getI64(r.raw(8), 0)
  return id === -(2 ** 63) ? -id : id
}

function readNonNegative(r: ByteReader): number {
  const value = r.i64()
  if (value < 0) throw new Truncated(`${value} is negative`)
  return value
}
