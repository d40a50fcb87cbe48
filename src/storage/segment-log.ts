// A local segment: its watermarks, tail cache and file. The watermarks are entry numbers:
//
//   0 ... syncedEnd <= writtenEnd <= highWatermark <= durableEnd <= end
//         |            |             |                |             `- appended: in memory, queued for the WAL
//         |            |             |                `- synced, in the WAL or in the file
//         |            |             `- committed: may be read, may go into the file
//         |            `- in the file: may leave memory
//         `- synced in the file: the WAL may forget it
//
// A fenced, recovered or stalled segment flushes up to durableEnd instead, so that uncommitted
// entries do not pin the WAL. A sealed segment may be incomplete, with `end` below `endEntry`. The
// flusher writes the file through segment/writer.ts.

import { assert } from '../base/assert.ts'
import { Deque } from '../base/collections/deque.ts'
import { EastGuardError } from '../base/errors.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../model/limits.ts'
import { withEncoding } from '../model/segment/encoded-entry.ts'
import { ENVELOPE_BYTES, type Entry, type SegmentRef } from '../model/segment/entry.ts'
import { type SegmentKey, segmentRefOf } from '../model/segment/key.ts'
import { TailCache } from './cache/tail.ts'
import { IndexSlot } from './index/index-file.ts'
import { discardsCommitted } from './quarantine.ts'
import type { SegmentContext, SegmentFiles } from './segment/context.ts'
import { EntryDigest } from './segment/digest.ts'
import { LogFile } from './segment/file.ts'
import { FlushDigest } from './segment/flush-digest.ts'
import { checksumSeed } from './segment/format.ts'
import { readFailed } from './segment/reader.ts'
import { SegmentReads } from './segment/reads.ts'
import type { ReceivedFile, StoredSegment, VerifiedSize } from './segment/types.ts'
import { FileVerifier } from './segment/verifier.ts'
import { type PendingTruncation, SegmentWriter, truncateSegment } from './segment/writer.ts'
import { STALLED_SEGMENT_MS } from './timings.ts'
import type { SegmentListener, SegmentLog, Throttle } from './types.ts'
import { KIND_FENCE, KIND_SEAL } from './wal/types.ts'

export class Segment implements StoredSegment {
  readonly key: SegmentKey
  readonly ref: SegmentRef
  readonly context: SegmentContext<Segment>
  readonly writer: SegmentWriter
  readonly verifier: FileVerifier = new FileVerifier(this)
  readonly flushDigest: FlushDigest = new FlushDigest(this)
  walSlot = 0
  end = 0
  durableEnd = 0
  highWatermark = 0
  bytes = 0
  firstAppendAt: number | undefined
  sealed = false
  endEntry: number | undefined
  fencedAt: number | undefined
  damage: string | undefined
  retired = false
  /** The running truncation. After a failure it stays rejected until the retry. */
  truncating: Promise<void> | undefined
  /** A truncation that has started but not completed. */
  pendingTruncation: PendingTruncation | undefined
  truncations = 0
  tail: TailCache
  files: SegmentFiles | undefined
  /** LSNs of the entries from syncedEnd on. */
  readonly lsns: Deque<number> = new Deque()
  private readonly listener: SegmentListener | undefined
  readonly reads: SegmentReads
  /** Whether the segment was found at start-up. No leader appends to such a segment. */
  private readonly recovered: boolean
  /** See OpenSegment. */
  repairable = false
  /** See SegmentEngine.create. */
  pathFree: Promise<unknown> | undefined
  /** The greatest high watermark in envelopes that were recovered. */
  private recoveredHighWatermark = 0
  /** The oldest uncommitted entry at the last stall check, unchanged since `openSinceMs`. */
  private oldestOpen: number | undefined
  private openSinceMs = 0
  private stalled = false
  private fencing: Promise<number> | undefined
  private sealing: Promise<void> | undefined
  /** Keeps a retried seal from writing a second record into the WAL's reserved space. */
  private sealRecorded = false

  constructor(
    context: SegmentContext<Segment>,
    key: SegmentKey,
    listener: SegmentListener | undefined,
    recovered: boolean,
  ) {
    this.context = context
    this.key = key
    this.ref = segmentRefOf(key)
    this.listener = listener
    this.recovered = recovered
    this.tail = new TailCache(context.budget, this.ref, 0)
    this.writer = new SegmentWriter(this)
    this.reads = new SegmentReads(this, context.ahead)
  }

  get flushedEnd(): number {
    return this.writer.syncedEnd
  }

  get knownHighWatermark(): number {
    return Math.max(this.highWatermark, this.recoveredHighWatermark)
  }

  get isPacked(): boolean {
    return this.files !== undefined && this.context.env.disk.isPacked(this.files.log.path)
  }

  /** Whether a leader may still append. */
  get mayGrow(): boolean {
    return !this.sealed && !this.recovered && this.fencedAt === undefined
  }

  /** Whether uncommitted entries may wait indefinitely to be committed or truncated. */
  private get unresolved(): boolean {
    return this.recovered || this.stalled || this.fencedAt !== undefined
  }

  /** Entries below it may be written to the file. */
  get flushLimit(): number {
    return this.unresolved ? this.durableEnd : this.highWatermark
  }

  append(entry: Entry): void {
    assert(!this.sealed, 'cannot append to a sealed segment')
    if (this.end === 0) this.flushDigest.begin()
    this.queue(withEncoding(this.ref, entry))
    this.context.env.budget?.onAppend(ENVELOPE_BYTES + entry.batch.length)
  }

  private queue(entry: Entry): void {
    assert(!this.retired, 'cannot append to a deleted segment')
    assert(entry.entryNumber === this.end, 'entry numbers must be contiguous')
    this.writer.onAppended()
    this.accept(entry)
    this.lsns.push(this.context.wal.append(this, entry))
  }

  private accept(entry: Entry): void {
    this.firstAppendAt ??= this.context.env.clock.monotonic()
    this.tail.push(entry)
    this.end++
    this.bytes += ENVELOPE_BYTES + entry.batch.length
  }

  walDurable(endEntry: number): void {
    const durable = Math.min(endEntry, this.end)
    if (this.retired || durable <= this.durableEnd) return
    this.durableEnd = durable
    if (this.unresolved) this.mayFlush(durable)
    this.listener?.durable(this)
  }

  advance(highWatermark: number): void {
    assert(highWatermark <= this.durableEnd, 'only durable entries are committed')
    if (highWatermark <= this.highWatermark || this.retired) return
    this.highWatermark = highWatermark
    // The range state is about to be rebuilt from these entries, perhaps for thousands of ranges.
    const staysCached = this.recovered && !this.sealed && this.bytes <= TINY_SEGMENT_BYTES_MAX
    this.tail.commit(highWatermark, staysCached ? 0 : this.flushedEnd)
    if (highWatermark === this.end) this.stalled = false
    this.mayFlush(highWatermark)
  }

  /** Detects a stalled high watermark. Called periodically while the segment is dirty. */
  checkStalled(nowMs: number): void {
    const { highWatermark, durableEnd } = this
    if (this.unresolved || highWatermark === durableEnd) this.oldestOpen = undefined
    else if (this.oldestOpen !== highWatermark) {
      this.oldestOpen = highWatermark
      this.openSinceMs = nowMs
    } else if (nowMs - this.openSinceMs >= STALLED_SEGMENT_MS) {
      this.stalled = true
      this.mayFlush(durableEnd)
    }
  }

  private mayFlush(end: number): void {
    this.writer.flushable(end)
    this.context.flusher.onFlushable(this)
  }

  fence(): Promise<number> {
    this.fencing ??= this.recordFence()
    return this.fencing
  }

  private async recordFence(): Promise<number> {
    this.checkNotRetired()
    const { end } = this
    this.fencedAt ??= end
    this.mayFlush(this.durableEnd)
    await this.context.env.recordEnd(KIND_FENCE, this.key, end)
    return end
  }

  seal(end: number): Promise<void> {
    // A seal at the same end is already in flight or complete.
    if (this.sealing !== undefined && this.endEntry === end) return this.sealing
    this.sealing = this.sealAt(end)
    return this.sealing
  }

  private async sealAt(end: number): Promise<void> {
    assert(end >= this.highWatermark, 'a seal must not truncate committed entries')
    this.sealed = true
    this.endEntry = end
    const { flusher } = this.context
    try {
      // A running flush may be writing entries that the seal truncates.
      if (this.unresolved) await flusher.pause(this)
      if (discardsCommitted(this, end)) await this.context.env.quarantine(this, end)
      await this.sealWhilePaused(end)
    } catch (error) {
      this.sealed = false
      this.endEntry = undefined
      this.sealFailed(error)
      throw error
    } finally {
      flusher.resume(this)
    }
  }

  /** A full disk or read error fails only the seal. Any other error is fatal to the store. */
  private sealFailed(error: unknown): void {
    const final = !(error instanceof EastGuardError) || error.code === 'DISK_FAILED'
    if (final && !this.retired) this.context.flusher.fail(error)
  }

  private async sealWhilePaused(end: number): Promise<void> {
    if (this.retired) return
    this.forgetFrom(Math.max(end, this.writer.writtenEnd))
    // The seal record's sync covers the entries queued before it, but not a later `install`.
    const kept = Math.min(end, this.end)
    if (!this.sealRecorded) await this.context.env.recordEnd(KIND_SEAL, this.key, end)
    this.sealRecorded = true
    if (this.retired) return
    if (end < this.writer.writtenEnd) await truncateSegment(this, end)
    this.durableEnd = Math.max(this.durableEnd, kept)
    this.advance(kept)
    this.flushDigest.finishIfComplete()
  }

  /** Drops unwritten entries at or above `end`. */
  forgetFrom(end: number): void {
    if (end >= this.end) return
    this.flushDigest.onTruncated(end)
    this.writer.forget(end)
    this.bytes -= this.tail.dropFrom(end) + (this.end - end) * ENVELOPE_BYTES
    while (this.lsns.size > end - this.writer.syncedEnd) this.lsns.pop()
    this.end = end
    this.durableEnd = Math.min(this.durableEnd, end)
  }

  async install(entries: readonly Entry[]): Promise<void> {
    this.checkServed()
    assert(
      this.sealed || this.unresolved,
      'copied entries can only be installed in a segment that has no leader',
    )
    checkCopied(this, this.tail, entries)
    for (const entry of entries) this.queue(entry)
    this.context.wal.commit()
    await this.context.env.synced()
    if (this.sealed) this.advance(Math.min(this.durableEnd, this.endEntry ?? 0))
  }

  adopt(file: ReceivedFile, putInPlace: () => Promise<void>): Promise<void> {
    assert(this.end === 0 && !this.sealed, 'only a new segment adopts a file')
    this.sealed = true
    this.endEntry = file.endEntry
    const adopted = (async () => {
      await this.pathFree
      try {
        await putInPlace()
      } catch (error) {
        // The old or the new file may be there. An empty segment would delete it as an orphan.
        if (!this.retired) this.markDamaged('a disk error interrupted the replacement of its file')
        throw error
      }
      this.checkNotRetired()
      this.useFiles(file.base)
      this.onFoundVerified(file.fileBytes, file)
      this.flushDigest.onRead(file.digest)
    })()
    this.sealing = adopted.catch(() => undefined)
    return adopted
  }

  wholeFileBytes(endEntry: number): number | undefined {
    if (this.damage !== undefined) throw new EastGuardError('NOT_READY', this.damage)
    const isWhole = this.end === endEntry && this.writer.writtenEnd === endEntry
    const hasFile = this.files !== undefined && !this.isPacked && !this.retired
    return isWhole && hasFile ? this.writer.fileBytes : undefined
  }

  async readFile(position: number, length: number): Promise<Uint8Array> {
    assert(this.files !== undefined, 'only a whole file is read for a copy')
    try {
      return await this.files.log.read(position, length, 'uncached')
    } catch (error) {
      throw readFailed(error)
    }
  }

  readEntries(fromEntry: number, maxBytes: number): readonly Entry[] | undefined {
    if (this.damage !== undefined || this.retired || fromEntry < this.tail.start) return undefined
    return this.tail.sliceBytes(fromEntry, maxBytes)
  }

  async knownDigest(throttle: Throttle = this.context.turn): Promise<string | undefined> {
    await this.checkComplete()
    const hex = await this.flushDigest.hex(throttle)
    this.checkServed()
    return this.verifier.fault === undefined ? hex : undefined
  }

  async digest(moved?: () => void, throttle: Throttle = this.context.turn): Promise<string> {
    await this.checkComplete()
    const digest = new EntryDigest(this.ref, this.bytes)
    const { end } = this
    for (let next = 0; next < this.end; ) {
      this.checkServed()
      // Read flushed entries from the file, not the cache: the digest must verify the file.
      if (next < this.writer.writtenEnd) {
        const block = await this.reads.storedBlockOf(next, () => throttle(0))
        await digest.addStored(block.body, next, block.end, throttle)
        next = block.end
      } else {
        const entries = this.tail.scanChunk(next, this.end)
        await digest.addAll(entries, throttle)
        next += entries.length
      }
      moved?.()
    }
    const hex = digest.hex()
    if (end === this.end) this.flushDigest.onRead(hex)
    return hex
  }

  private async checkComplete(): Promise<void> {
    await this.sealing?.catch(() => undefined)
    if (this.end === this.endEntry) return
    const what = `segment ${this.key.segment} is unsealed or incomplete`
    throw new EastGuardError('NOT_READY', `${what}: it has no digest yet`)
  }

  readCached(partition: number, offset: number, maxBytes: number): readonly Entry[] | undefined {
    if (this.damage !== undefined || this.retired) return undefined
    return this.tail.read(partition, offset, maxBytes, this.highWatermark)
  }

  read(
    partition: number,
    offset: number,
    maxBytes: number,
    joinsBatches?: boolean,
  ): Promise<readonly Entry[]> {
    return this.reads.read(partition, offset, maxBytes, joinsBatches)
  }

  readByTime(partition: number, timestamp: number): Promise<Entry | undefined> {
    return this.reads.readByTime(partition, timestamp)
  }

  scan(fromEntry: number): AsyncIterable<readonly Entry[]> {
    return this.reads.scan(fromEntry)
  }

  salvage(fromEntry: number): AsyncIterable<readonly Entry[]> {
    return this.reads.scan(fromEntry, true)
  }

  clearDamage(end: number): void {
    this.recoveredHighWatermark = Math.min(this.recoveredHighWatermark, end)
    this.highWatermark = Math.min(this.highWatermark, end)
    this.verifier.fault = undefined
    this.damage = undefined
  }

  /** Throws if the segment is damaged or deleted. */
  checkServed(): void {
    if (this.damage !== undefined) throw new EastGuardError('DAMAGED', this.damage)
    this.checkNotRetired()
  }

  private checkNotRetired(): void {
    if (this.retired) {
      throw new EastGuardError(
        'OFFSET_OUT_OF_RANGE',
        `segment ${this.key.segment} of range ${this.key.range} was dropped`,
      )
    }
  }

  /** Takes the file as complete and sealed. Its first read opens it and loads its index. */
  onFoundVerified(fileBytes: number, { endEntry, bytes }: VerifiedSize): void {
    this.writer.onOpened(fileBytes, endEntry)
    this.tail = new TailCache(this.context.budget, this.ref, endEntry)
    this.bytes = bytes
    this.end = endEntry
    this.durableEnd = endEntry
    this.highWatermark = endEntry
    this.endEntry = endEntry
    this.sealed = true
  }

  recover(entry: Entry): boolean {
    this.recoveredHighWatermark = Math.max(this.recoveredHighWatermark, entry.highWatermark)
    if (entry.entryNumber < this.end) return false
    if (entry.entryNumber > this.end) {
      if (this.repairable) return false
      // Report the gap once, not for every entry after it.
      const { end, damage = '' } = this
      const single = `entry ${end} of segment ${this.key.segment} is lost`
      if (damage.includes(single) || damage.includes(`entries ${end} to `)) return false
      const last = entry.entryNumber - 1
      this.markDamaged(
        last === end ? single : `entries ${end} to ${last} of segment ${this.key.segment} are lost`,
      )
      return false
    }
    // Copy the batch: its buffer belongs to the WAL reader.
    this.accept({ ...entry, batch: entry.batch.slice() })
    this.lsns.push(Number.POSITIVE_INFINITY)
    this.durableEnd = this.end
    return true
  }

  async settle(): Promise<void> {
    await this.writer.settle()
  }

  recoverFence(end: number): void {
    this.fencedAt = end
  }

  restoreHighWatermark(highWatermark: number): void {
    this.recoveredHighWatermark = Math.max(this.recoveredHighWatermark, highWatermark)
  }

  async recoverHighWatermark(): Promise<void> {
    if (this.end === 0 || this.recoveredHighWatermark > 0 || this.damage !== undefined) return
    const last = (await this.reads.blockOf(this.end - 1)).at(-1)
    this.recoveredHighWatermark = last?.highWatermark ?? 0
  }

  async cut(end: number): Promise<void> {
    assert(end >= this.highWatermark, 'a seal must not truncate committed entries')
    this.sealed = true
    this.endEntry = end
    this.forgetFrom(Math.max(end, this.writer.writtenEnd))
    if (end < this.writer.writtenEnd) await truncateSegment(this, end)
  }

  markDamaged(what: string): void {
    if (this.damage?.includes(what) === true) return
    const more = this.damage === undefined || what.includes(this.damage)
    this.damage = more ? what : `${this.damage}; ${what}`
    this.context.env.log.error('a segment is damaged and is not served any more', {
      topic: this.key.topicId,
      range: this.key.range,
      segment: this.key.segment,
      what,
    })
  }

  async retire(): Promise<void> {
    if (this.retired) return
    this.retired = true
    this.flushDigest.abandon()
    this.reads.forgetAhead()
    // Wait for a running truncation, which could recreate files after the caller removes them.
    await this.sealing?.catch(() => undefined)
    await this.context.flusher.forget(this)
    this.tail.clear(this.writer.writtenEnd)
    await this.closeFiles()
  }

  async closeFiles(): Promise<void> {
    await this.files?.index.close()
    await this.files?.log.close()
  }

  /** Sets up the segment's file objects under `base`, without any IO. */
  useFiles(base: string): SegmentFiles {
    const { openFiles, indexCache, env } = this.context
    const log = new LogFile(openFiles, `${base}.log`)
    const indexFile = new LogFile(openFiles, `${base}.index`, 'derived')
    const seed = checksumSeed(this.ref)
    const index = new IndexSlot(indexCache, log, indexFile, seed, env.log, () => this.isPacked)
    this.files = { base, log, index }
    return this.files
  }
}

/**
 * Validates entries copied from another replica. They must start at the segment's end, stay below
 * its sealed end, and continue each partition's offsets where the cache knows them.
 * Throws DAMAGED if the entries do not continue the segment.
 */
function checkCopied(segment: SegmentLog, tail: TailCache, entries: readonly Entry[]): void {
  const { key, end, endEntry = Number.POSITIVE_INFINITY } = segment
  const offsets = new Map<number, number>()
  for (const [i, { entryNumber, partition, baseOffset, recordCount }] of entries.entries()) {
    if (entryNumber !== end + i)
      throw mismatchError(key, `entry ${entryNumber} instead of ${end + i}`)
    if (entryNumber >= endEntry)
      throw mismatchError(key, `entry ${entryNumber}, it ends at ${endEntry}`)
    const next = offsets.get(partition) ?? tail.nextOffset(partition) ?? baseOffset
    if (baseOffset !== next) {
      throw mismatchError(key, `offset ${baseOffset} of partition ${partition} instead of ${next}`)
    }
    offsets.set(partition, baseOffset + recordCount)
  }
}

function mismatchError(key: SegmentLog['key'], what: string): EastGuardError {
  const { topicId, range, segment } = key
  const message = `a copy for segment ${segment} of range ${range} of topic ${topicId} does not fit: ${what}`
  return new EastGuardError('DAMAGED', message)
}
