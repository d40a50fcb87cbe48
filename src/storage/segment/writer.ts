// Writes a segment file, with one vectored write per block. The flusher serialises all calls.
//
// The file is created with its first block, and its directory is synced before any entry counts as
// synced. Space is not preallocated: blocks are large enough that growing the file is cheap.

import { assert } from '../../base/assert.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Deque } from '../../base/collections/deque.ts'
import { EastGuardError, messageOf } from '../../base/errors.ts'
import { allocBytes } from '../../base/slab.ts'
import { ENVELOPE_BYTES } from '../../model/segment/entry.ts'
import { isDiskFullError } from '../../ports/disk.ts'
import { ENTRY_OVERHEAD_BYTES } from '../cache/budget.ts'
import { TailCache } from '../cache/tail.ts'
import { directoryOf } from '../checked-file.ts'
import type { Throttle } from '../types.ts'
import { type BuiltBlock, buildBlock, buildBlockFrom, planBlock } from './block.ts'
import type { SegmentFiles, SegmentState } from './context.ts'
import type { FlushDigest } from './flush-digest.ts'
import {
  BLOCK_ENTRIES_MAX,
  type BlockHeader,
  blockEnd,
  encodeHeaderPage,
  HEADER_PAGE_BYTES,
} from './format.ts'
import { segmentBase } from './paths.ts'
import { readFailed } from './reader.ts'
import type { SegmentReads } from './reads.ts'
import { applyTruncation, type Truncation, writeTruncationRedo } from './truncation.ts'

interface Segment extends SegmentState {
  readonly writer: SegmentWriter
  readonly reads: SegmentReads
  readonly flushDigest: FlushDigest
  readonly lsns: Deque<number>
  pathFree: Promise<unknown> | undefined
  pendingTruncation: PendingTruncation | undefined
  useFiles(base: string): SegmentFiles
}

/** The topic was deleted: there is no directory to write to. */
export class TopicDeleted extends Error {
  override readonly name: string = 'TopicGone'
}

export class SegmentWriter {
  private readonly segment: Segment
  writtenEnd = 0
  syncedEnd = 0
  /** Position of the next block; 0 until the file is created. */
  fileBytes = 0
  /** Entries below it may be written. */
  private flushableEnd = 0
  /** Size of the entries in [writtenEnd, flushableEnd). */
  flushableBytes = 0
  /** Bytes written since the last sync. */
  unsyncedBytes = 0
  /** Monotonic time of the last block write, or of the append that made the segment dirty. */
  dirtySince: number | undefined
  /** The file may contain unsynced writes from a killed process. */
  private unconfirmed = false
  private dirsSynced = false

  constructor(segment: Segment) {
    this.segment = segment
  }

  /** Adopts an existing file. Set `unconfirmed` if it may contain unsynced data. */
  onOpened(fileBytes: number, entryEnd: number, unconfirmed: boolean = false): void {
    this.unconfirmed = unconfirmed
    this.fileBytes = fileBytes
    this.writtenEnd = entryEnd
    this.syncedEnd = entryEnd
    this.flushableEnd = entryEnd
  }

  get dirty(): boolean {
    return this.segment.end > this.syncedEnd
  }

  get canFlush(): boolean {
    return this.flushableBytes > 0 || this.unsyncedBytes > 0
  }

  onAppended(): void {
    if (this.dirtySince === undefined) {
      this.dirtySince = this.segment.context.env.clock.monotonic()
      this.segment.context.flusher.onDirty(this.segment)
    }
  }

  /** Entries below `end` may be written from now on. */
  flushable(end: number): void {
    const { tail } = this.segment
    for (let e = Math.max(this.flushableEnd, this.writtenEnd); e < end; e++) {
      this.flushableBytes += ENVELOPE_BYTES + tail.batchBytes(e)
    }
    this.flushableEnd = Math.max(this.flushableEnd, end)
  }

  /** Entries at or above `end`, none of them written, are about to be dropped. */
  forget(end: number): void {
    const { tail } = this.segment
    for (let e = end; e < this.flushableEnd; e++) {
      this.flushableBytes -= ENVELOPE_BYTES + tail.batchBytes(e)
    }
    this.flushableEnd = Math.min(this.flushableEnd, end)
  }

  /** The end of the next block of unwritten entries below `limit`. */
  private nextBlockEnd(limit: number): number {
    const { tail, context } = this.segment
    const max = Math.min(limit, this.writtenEnd + BLOCK_ENTRIES_MAX)
    let end = this.writtenEnd
    let bytes = 0
    while (end < max) {
      bytes += ENVELOPE_BYTES + tail.batchBytes(end)
      if (end > this.writtenEnd && bytes > context.env.options.blockBytes) break
      end++
    }
    return end
  }

  /** Writes one block of entries below `limit`; false when there are none. */
  async writeBlock(
    limit: number,
    throttle: Throttle = this.segment.context.turn,
  ): Promise<boolean> {
    const { segment } = this
    const from = this.writtenEnd
    const end = this.nextBlockEnd(limit)
    if (end === from) return false
    const files = segment.files ?? (await this.makeFiles())
    const isNew = this.fileBytes === 0
    const position = isNew ? HEADER_PAGE_BYTES : this.fileBytes
    const plan = planBlock(segment.tail.entries, from, end)
    const { slabs, laggingReads } = segment.context
    const block = await slabs.withSlab(plan.slabBytes, position, async (slab, hold) => {
      const turn = (): Promise<void> => throttle(0)
      const built = await buildBlockFrom(plan, { position, turn, slab })
      await segment.flushDigest.addBlock(built, hold, throttle)
      const { buffers, header, headerBytes } = built
      const access = laggingReads.writeAccess(segment.key)
      if (isNew) await files.log.write([encodeHeaderPage(segment.ref), ...buffers], 0, access)
      else await files.log.write(buffers, position, access)
      return { header, headerBytes }
    })
    this.onBlockWritten(end, blockEnd(block.header))
    files.index.add(block.header)
    await files.index.write(block.headerBytes)
    return true
  }

  /** Builds one block of all entries that may be flushed, for a pack. */
  buildNextBlock(): Promise<BuiltBlock> {
    const { tail, flushLimit, context } = this.segment
    const plan = planBlock(tail.entries, this.writtenEnd, flushLimit)
    return buildBlockFrom(plan, {
      position: Math.max(HEADER_PAGE_BYTES, this.fileBytes),
      turn: context.turn,
      slab: allocBytes(plan.slabBytes),
    })
  }

  /** The block from `buildNextBlock` is durable in a pack. */
  onPacked(base: string, block: BlockHeader): void {
    const { segment } = this
    if (segment.files === undefined) segment.useFiles(base).index.startEmpty()
    this.onBlockWritten(block.firstEntry + block.entryCount, blockEnd(block))
    segment.files?.index.add(block)
    this.onSynced(this.writtenEnd)
  }

  private onBlockWritten(end: number, fileBytes: number): void {
    const { segment } = this
    const { budget, env } = segment.context
    let memory = 0
    for (let n = this.writtenEnd; n < end; n++) {
      const batchBytes = segment.tail.batchBytes(n)
      const bytes = ENVELOPE_BYTES + batchBytes
      memory += batchBytes + ENTRY_OVERHEAD_BYTES
      this.unsyncedBytes += bytes
      if (n < this.flushableEnd) this.flushableBytes -= bytes
    }
    this.fileBytes = fileBytes
    this.writtenEnd = end
    this.dirtySince = env.clock.monotonic()
    budget.onFlushed(segment.tail, this.writtenEnd, memory)
    env.onCapacityAvailable()
  }

  /** Makes all written blocks durable. A failure is fatal. */
  async sync(): Promise<void> {
    const { segment } = this
    if (this.unsyncedBytes === 0 && !this.unconfirmed) return
    const { files } = segment
    assert(files !== undefined, 'a segment with written blocks must have a file')
    const end = this.writtenEnd
    try {
      await files.log.sync()
      if (!this.dirsSynced) await this.syncDirs(files)
      if (this.unconfirmed) await files.index.sync()
    } catch (cause) {
      const what = messageOf(cause)
      throw new EastGuardError('DISK_FAILED', `${files.log.path} could not be synced: ${what}`, {
        cause,
      })
    }
    this.onSynced(end)
  }

  private onSynced(end: number): void {
    const { segment } = this
    for (let e = this.syncedEnd; e < end; e++) segment.lsns.shift()
    this.syncedEnd = end
    this.unsyncedBytes = 0
    this.unconfirmed = false
    if (!this.dirty) this.dirtySince = undefined
    segment.context.flusher.onSynced(segment)
  }

  async settle(): Promise<void> {
    while (await this.writeBlock(this.segment.end));
    await this.sync()
  }

  private async makeFiles(): Promise<SegmentFiles> {
    const { key, context } = this.segment
    await this.segment.pathFree
    const { catalog } = context.env
    // Only a deleted topic loses its entries, and not one whose metadata is not in memory.
    if (catalog.topicName(key.topicId) === undefined) await catalog.unavailable?.load(key.topicId)
    const name = catalog.topicName(key.topicId)
    if (name === undefined) throw new TopicDeleted(`topic ${key.topicId} was deleted`)
    const base = segmentBase(name, key)
    const { disk } = context.env
    await disk.makeDir(directoryOf(base))
    // Any existing files with this name are orphans.
    for (const extension of ['log', 'index', 'cut']) await disk.remove(`${base}.${extension}`)
    const files = this.segment.useFiles(base)
    files.index.startEmpty()
    return files
  }

  private async syncDirs(files: SegmentFiles): Promise<void> {
    const { key, context } = this.segment
    const { disk, durableDirs } = context.env
    const dir = directoryOf(files.base)
    await disk.syncDir(dir)
    await durableDirs.sync(key.topicId, dir)
    this.dirsSynced = true
  }
}

/** A truncation whose .cut file has been written. */
export interface PendingTruncation extends Truncation {
  /** Size of the truncated entries in bytes. */
  readonly dropped: number
}

/**
 * Truncates the file at entry `end` and clears the cache. After STORAGE_FULL, the next call
 * resumes. If the file was already modified, reads of it fail until that call succeeds.
 */
export async function truncateSegment(segment: Segment, end: number): Promise<void> {
  segment.flushDigest.onTruncated(end)
  segment.pendingTruncation ??= await beginTruncation(segment, end)
  segment.truncations++
  segment.truncating = endTruncation(segment, end, segment.pendingTruncation)
  await segment.truncating
  const { files, writer } = segment
  await files?.index.rebuild(() => writer.fileBytes).catch(unreadable)
}

async function beginTruncation(segment: Segment, end: number): Promise<PendingTruncation> {
  const { writer, files, context } = segment
  assert(
    files !== undefined && end < writer.writtenEnd,
    'the truncation point must be inside the file',
  )
  await writer.sync()
  const index = await Promise.resolve(segment.reads.index()).catch(unreadable)
  const { position, firstEntry } = index.blockOf(end)
  // Blocks that are dropped whole are not read, because a forced end may cut off damaged ones.
  const divided = firstEntry < end ? await segment.reads.blockOf(end) : []
  const kept = divided.filter((entry) => entry.entryNumber < end)
  let dropped = index.entryBytesFrom(position)
  for (const { batch } of kept) dropped -= ENVELOPE_BYTES + batch.length
  let block: Uint8Array = new Uint8Array(0)
  if (kept.length > 0) {
    const { buffers } = await buildBlock(segment.ref, kept, position, context.turn)
    // The redo file needs one buffer. This copy happens at most once per segment.
    block = concatBytes(buffers)
  }
  const cut = { position, block, dropped }
  await context.env.disk.unpack(files.log.path).catch(rethrowIfFull)
  await writeTruncationRedo(context.env.disk, files.base, cut).catch(rethrowIfFull)
  return cut
}

async function endTruncation(segment: Segment, end: number, cut: PendingTruncation): Promise<void> {
  const { writer, files, context } = segment
  assert(files !== undefined, 'a segment being truncated must have a file')
  await applyTruncation(context.env.disk, files.base, files.log, cut).catch(rethrowIfFull)
  segment.pendingTruncation = undefined
  segment.truncating = undefined
  segment.tail.clear(writer.writtenEnd)
  segment.tail = new TailCache(context.budget, segment.ref, end)
  segment.reads.forgetAhead()
  segment.end = end
  segment.durableEnd = Math.min(segment.durableEnd, end)
  segment.bytes -= cut.dropped
  writer.onOpened(cut.position + cut.block.length, end)
}

/** Rethrows a full disk as the retriable STORAGE_FULL. */
function rethrowIfFull(error: unknown): never {
  if (!isDiskFullError(error)) throw error
  throw new EastGuardError('STORAGE_FULL', error.message, { cause: error })
}

/** Rethrows a read error as non-fatal, because a later read may succeed. */
function unreadable(error: unknown): never {
  throw readFailed(error)
}
