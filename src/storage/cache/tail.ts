// The tail cache: a segment's recent entries, indexed in two ways:
//
//   by entry number   [start, end), for flushing, rebuilding range state and eviction
//   by partition      oldest first, for binary search by offset
//
// Each partition records the offset from which its list is complete, which distinguishes "no
// records" from a cache miss.

import { assert } from '../../base/assert.ts'
import { Deque } from '../../base/collections/deque.ts'
import { ENVELOPE_BYTES, type Entry, type SegmentRef } from '../../model/segment/entry.ts'
import { type CacheBudget, ENTRY_OVERHEAD_BYTES } from './budget.ts'
import { CachedEntries } from './cached-entries.ts'

const NONE: readonly Entry[] = []
const SCAN_ENTRIES = 1024
const SCAN_BYTES = 1024 * 1024

interface PartitionTail {
  /** Entry numbers. */
  readonly entries: Deque<number>
  /** Memory holds all of the partition's entries of this segment from this offset on. */
  completeFrom: number
  /** The offset after the newest entry, if known. */
  nextOffset: number | undefined
}

export class TailCache {
  readonly entries: CachedEntries
  private readonly partitions: Map<number, PartitionTail> = new Map()
  private readonly budget: CacheBudget
  /** Entries in the file when it was opened. If nonzero, it may hold uncached partitions. */
  private readonly openedAt: number

  constructor(budget: CacheBudget, ref: SegmentRef, start: number) {
    this.budget = budget
    this.entries = new CachedEntries(budget.pages, budget.recent, ref, start)
    this.openedAt = start
  }

  /** The number of the oldest entry held. */
  get start(): number {
    return this.entries.start
  }

  get end(): number {
    return this.entries.end
  }

  push(entry: Entry): void {
    let tail = this.partitions.get(entry.partition)
    if (tail === undefined) {
      const reachesBack = this.openedAt === 0 ? 0 : entry.baseOffset
      tail = { entries: new Deque(), completeFrom: reachesBack, nextOffset: undefined }
      this.partitions.set(entry.partition, tail)
    }
    assert(
      tail.nextOffset === undefined || tail.nextOffset === entry.baseOffset,
      'offsets must be contiguous within a partition',
    )
    tail.nextOffset = entry.baseOffset + entry.recordCount
    tail.entries.push(this.end)
    this.entries.push(entry)
    this.budget.onAdded(entryMemory(entry))
  }

  /** Entries [from, end) by number; all must be held. */
  slice(from: number, end: number): readonly Entry[] {
    assert(from >= this.start && end <= this.end, 'the entries are in memory')
    const entries: Entry[] = []
    for (let n = from; n < end; n++) entries.push(this.entries.get(n))
    return entries
  }

  /**
   * Entries below `end` are committed, so they will not be dropped. Those that are in the file already
   * are evicted instead of copied to pages: they may be a whole segment, such as a compaction's output.
   */
  commit(end: number, flushedEnd: number): void {
    const evictEnd = Math.min(end, flushedEnd)
    if (this.entries.committedEnd < evictEnd) {
      while (this.start < evictEnd) this.budget.onDropped(this.evictOne(evictEnd), 0)
    }
    this.entries.commit(end)
  }

  batchBytes(entryNumber: number): number {
    assert(entryNumber >= this.start && entryNumber < this.end, 'the entry is in memory')
    return this.entries.batchBytes(entryNumber)
  }

  /** Entries in [fromEntry, end) within `maxBytes`, envelopes included. The first always fits. */
  sliceBytes(fromEntry: number, maxBytes: number, end: number = this.end): readonly Entry[] {
    let next = fromEntry
    let bytes = 0
    for (; next < end; next++) {
      bytes += ENVELOPE_BYTES + this.entries.batchBytes(next)
      if (bytes > maxBytes && next > fromEntry) break
    }
    return next === fromEntry ? NONE : this.slice(fromEntry, next)
  }

  /** The next chunk of a scan up to `end`. It is small, because its entries are copied. */
  scanChunk(fromEntry: number, end: number): readonly Entry[] {
    return this.sliceBytes(fromEntry, SCAN_BYTES, Math.min(end, fromEntry + SCAN_ENTRIES))
  }

  /** The offset after the partition's newest entry, if the cache knows it. */
  nextOffset(partition: number): number | undefined {
    return this.partitions.get(partition)?.nextOffset
  }

  /** See SegmentLog.readCached. */
  read(
    partition: number,
    offset: number,
    maxBytes: number,
    highWatermark: number,
  ): readonly Entry[] | undefined {
    const tail = this.partitions.get(partition)
    if (tail === undefined) return this.openedAt === 0 ? NONE : undefined
    if (offset < tail.completeFrom) return undefined
    return collect(this.entries, tail.entries, offset, maxBytes, highWatermark)
  }

  /** Like `read`, for when the file has nothing for the partition at or above `offset`. */
  readAbove(
    partition: number,
    offset: number,
    maxBytes: number,
    highWatermark: number,
  ): readonly Entry[] {
    const tail = this.partitions.get(partition)
    if (tail === undefined) {
      // Cache the empty result, so that polling an idle partition needs no index lookup.
      this.partitions.set(partition, {
        entries: new Deque(),
        completeFrom: offset,
        nextOffset: undefined,
      })
      return NONE
    }
    return collect(this.entries, tail.entries, offset, maxBytes, highWatermark)
  }

  evictOne(end: number): number {
    const { start, entries } = this
    if (start >= Math.min(end, this.end)) return 0
    const tail = this.partitions.get(entries.partition(start))
    assert(tail?.entries.shift() === start, 'the oldest entry is the oldest of its partition')
    tail.completeFrom = entries.nextOffset(start)
    const memory = entries.batchBytes(start) + ENTRY_OVERHEAD_BYTES
    entries.shift()
    return memory
  }

  /** Forgets the entries at or above `end`, all of them unflushed; returns their batch bytes. */
  dropFrom(end: number): number {
    let memory = 0
    let dropped = 0
    while (this.end > Math.max(end, this.start)) {
      const entry = this.entries.pop()
      assert(entry !== undefined, 'committed entries are not dropped')
      const tail = this.partitions.get(entry.partition)
      assert(tail?.entries.pop() === this.end, 'the newest entry is the newest of its partition')
      tail.nextOffset = entry.baseOffset
      memory += entryMemory(entry)
      dropped += entry.batch.length
    }
    this.budget.onDropped(memory, memory)
    return dropped
  }

  /** Forgets everything; entries from `flushedEnd` on were unflushed. */
  clear(flushedEnd: number): void {
    let memory = 0
    let unflushed = 0
    for (; this.start < this.end; this.entries.shift()) {
      const bytes = this.entries.batchBytes(this.start) + ENTRY_OVERHEAD_BYTES
      memory += bytes
      if (this.start >= flushedEnd) unflushed += bytes
    }
    this.partitions.clear()
    this.budget.onDropped(memory, unflushed)
  }
}

function entryMemory(entry: Entry): number {
  return entry.batch.length + ENTRY_OVERHEAD_BYTES
}

function collect(
  entries: CachedEntries,
  numbers: Deque<number>,
  offset: number,
  maxBytes: number,
  highWatermark: number,
): readonly Entry[] {
  // Most readers are at the end, so search backwards in growing steps first.
  let high = numbers.size
  let low = high
  for (
    let step = 1;
    low > 0 && entries.nextOffset(numbers.at(low - 1) as number) > offset;
    step *= 2
  ) {
    high = low - 1
    low = Math.max(0, low - step)
  }
  while (low < high) {
    const middle = (low + high) >>> 1
    if (entries.nextOffset(numbers.at(middle) as number) > offset) high = middle
    else low = middle + 1
  }
  const found: Entry[] = []
  let bytes = 0
  for (let i = low; i < numbers.size; i++) {
    const n = numbers.at(i) as number
    bytes += entries.batchBytes(n)
    if (n >= highWatermark || (bytes > maxBytes && i > low)) break
    found.push(entries.get(n))
  }
  return found
}
