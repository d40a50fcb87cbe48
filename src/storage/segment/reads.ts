// The read path for cache misses: reads the file through its index, then continues in the cache.
//
//   read ──> bad entry? ──> rebuild the index, retry ──> bad entry? ──> mark the segment damaged
//
// A read that races with a truncation or flush is retried.

import { assert } from '../../base/assert.ts'
import { maxTimestamp } from '../../model/batch/header.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { SegmentIndex } from '../index/segment-index.ts'
import { blockFault, isBad, readBlockYielding } from './check.ts'
import type { SegmentState } from './context.ts'
import type { LogFile } from './file.ts'
import { checksumSeed, getBlockHeader } from './format.ts'
import { ReadResult } from './read-result.ts'
import {
  BadFile,
  type Pieces,
  type ReadAhead,
  readFailed,
  readFromOffset,
  readPieces,
  SegmentReadAhead,
} from './reader.ts'

interface Segment extends SegmentState {
  readonly writer: { readonly fileBytes: number }
}

export class SegmentReads {
  private readonly segment: Segment
  private readonly ahead: SegmentReadAhead
  private readonly fileBytes: () => number

  constructor(segment: Segment, ahead: ReadAhead) {
    this.segment = segment
    this.fileBytes = () => segment.writer.fileBytes
    this.ahead = new SegmentReadAhead(ahead, (partition, offset, bytes) =>
      this.fetch(partition, offset, bytes),
    )
  }

  async read(
    partition: number,
    offset: number,
    maxBytes: number,
    joinsBatches: boolean = false,
  ): Promise<readonly Entry[]> {
    const { segment, ahead } = this
    const result = new ReadResult(offset, maxBytes, joinsBatches)
    const isSequential = ahead.isSequential(partition, offset)
    for (;;) {
      segment.checkServed()
      const { nextOffset, bytesLeft } = result
      let cached = segment.readCached(partition, nextOffset, bytesLeft)
      if (cached === undefined) {
        const pieces = await ahead.take(partition, nextOffset, bytesLeft, isSequential)
        segment.checkServed()
        if (pieces.length > 0) {
          const rest = result.addPieces(pieces, segment.highWatermark)
          ahead.onConsumed(partition, result.nextOffset, rest, isSequential ? maxBytes : 0)
          if (rest.length > 0 || result.bytesLeft <= 0) return result.entries
          continue
        }
        // The file had nothing. Unless a flush has just added more, the cache has the rest.
        if (await this.mayBeInFile(partition, nextOffset)) continue
        cached = segment.tail.readAbove(partition, nextOffset, bytesLeft, segment.highWatermark)
      }
      result.addCached(cached)
      return result.entries
    }
  }

  /** Whether the file may have records at or above `offset`. False holds for this turn only. */
  private async mayBeInFile(partition: number, offset: number): Promise<boolean> {
    if (this.segment.files === undefined) return false
    const index = await this.index()
    return this.segment.files.index.now !== index || offset < index.nextOffset(partition)
  }

  async readByTime(partition: number, timestamp: number): Promise<Entry | undefined> {
    this.segment.checkServed()
    let next = 0
    if (this.segment.files !== undefined) {
      const found = await this.guarded(async (index, log) => {
        // Do both lookups before any await, or a block flushed in between would be skipped.
        const piece = index.findTime(partition, timestamp)
        const searchedTo = index.nextOffset(partition)
        if (piece === undefined) return { entries: [], searchedTo }
        const result = new ReadResult(piece.firstOffset, Infinity, false)
        result.addPieces(await readPieces(this.segment.ref, log, partition, [piece]), Infinity)
        return { entries: result.entries, searchedTo }
      })
      const entry = found.entries.find((each) => maxTimestamp(each.batch) >= timestamp)
      if (entry !== undefined) {
        return entry.entryNumber < this.segment.highWatermark ? entry : undefined
      }
      next = found.searchedTo
    }
    for (;;) {
      const entries = await this.read(partition, next, 1024 * 1024)
      const last = entries.at(-1)
      if (last === undefined) return undefined
      const entry = entries.find((each) => maxTimestamp(each.batch) >= timestamp)
      if (entry !== undefined) return entry
      next = last.baseOffset + last.recordCount
    }
  }

  /** With `marked`, scans the segment even if it is marked as damaged. */
  async *scan(fromEntry: number, marked: boolean = false): AsyncIterable<readonly Entry[]> {
    let next = fromEntry
    while (next < this.segment.durableEnd) {
      if (!marked) this.segment.checkServed()
      if (next >= this.segment.tail.start) {
        const entries = this.segment.tail.scanChunk(next, this.segment.durableEnd)
        next += entries.length
        yield entries
        continue
      }
      const from = next
      const block = await this.blockOf(from)
      const entries = block.filter((entry) => entry.entryNumber >= from)
      next = from + entries.length
      if (entries.length > 0) yield entries
    }
  }

  /** All entries of the block that holds the entry, in entry order. */
  async blockOf(entryNumber: number): Promise<readonly Entry[]> {
    const { turn } = this.segment.context
    return this.guarded(async (index, log) => {
      if (entryNumber >= index.entryEnd) throw new BadFile(`${log.path} lacks entry ${entryNumber}`)
      const at = index.blockOf(entryNumber)
      const bytes = await log.read(at.position, at.bytes)
      const header = getBlockHeader(bytes, 0, checksumSeed(this.segment.ref))
      const read =
        header === undefined
          ? undefined
          : await readBlockYielding(this.segment.ref, header, bytes, turn)
      if (read === undefined || isBad(read)) {
        const reason = read === undefined ? 'no valid block header' : read.reason
        throw new BadFile(`${log.path} is damaged in the block at byte ${at.position}: ${reason}`)
      }
      return read
    })
  }

  private async fetch(partition: number, offset: number, bytes: number): Promise<Pieces> {
    const { files, ref, key, context } = this.segment
    if (files === undefined) return []
    const pieces = await this.guarded((index, log) =>
      readFromOffset(ref, log, index, partition, offset, bytes),
    )
    if (pieces.length > 0) context.laggingReads.onFileRead(key)
    return pieces
  }

  /** The valid body of the block that holds the entry, past the page cache, and its end entry. */
  storedBlockOf(
    entryNumber: number,
    turn: () => Promise<void>,
  ): Promise<{ readonly body: Uint8Array; readonly end: number }> {
    const { ref } = this.segment
    return this.guarded(async (index, log) => {
      if (entryNumber >= index.entryEnd) throw new BadFile(`${log.path} lacks entry ${entryNumber}`)
      const at = index.blockOf(entryNumber)
      const bytes = await log.read(at.position, at.bytes, 'uncached')
      const header = getBlockHeader(bytes, 0, checksumSeed(ref))
      const where = `${log.path} is damaged in the block at byte ${at.position}`
      if (
        header?.firstEntry !== at.firstEntry ||
        header.headerBytes + header.bodyBytes !== at.bytes
      )
        throw new BadFile(`${where}: no valid block header`)
      const bad = await blockFault(ref, header, bytes, turn)
      if (bad !== undefined) throw new BadFile(`${where}: ${bad.reason}`)
      return {
        body: bytes.subarray(header.headerBytes),
        end: header.firstEntry + header.entryCount,
      }
    })
  }

  async index(): Promise<SegmentIndex> {
    assert(this.segment.files !== undefined, 'the segment has a file')
    return this.segment.files.index.get(this.fileBytes)
  }

  /** Runs a read, retrying once with a rebuilt index. A second bad entry is damage. */
  private async guarded<T>(run: (index: SegmentIndex, log: LogFile) => Promise<T>): Promise<T> {
    assert(this.segment.files !== undefined, 'the segment has a file')
    const { log, index } = this.segment.files
    await this.segment.truncating
    const { truncations } = this.segment
    try {
      try {
        return await run(await this.index(), log)
      } catch (error) {
        if (!(error instanceof BadFile) || this.segment.retired) throw error
        // The blocks before a corrupt header can be salvaged only with the present index.
        await index.checkHeaders(this.fileBytes)
        return await run(await index.rebuild(this.fileBytes), log)
      }
    } catch (error) {
      this.segment.checkServed()
      // The file was truncated during the read, so retry.
      if (truncations !== this.segment.truncations) return this.guarded(run)
      const failure = readFailed(error)
      if (failure.code !== 'DAMAGED') throw failure
      if (failure.cause === undefined) this.segment.markDamaged(failure.message)
      else
        this.segment.context.env.log.error(`a segment file could not be read: ${failure.message}`)
      throw failure
    }
  }

  forgetAhead(): void {
    this.ahead.clear()
  }
}
