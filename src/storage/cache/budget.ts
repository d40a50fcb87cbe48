// The memory budget shared by all tail caches. Only flushed entries are evicted, oldest first:
//
//   push ──> unflushed ──written()──> evictable, in the order in which it was written ──evict()──> gone
//
// Unflushed bytes are bounded by back-pressure (LogStore.room), which keeps the sum within the budget.

import { PagePool } from './page-pool.ts'
import { RecentBatches } from './recent-batches.ts'

/** Memory per entry besides its batch: its envelope, index row and list slots, with spare room. */
export const ENTRY_OVERHEAD_BYTES = 320

export interface Evictable {
  /** The number of the oldest cached entry. */
  readonly start: number
  /** Evicts the oldest entry if its number is below `end`. Returns the bytes freed, or 0. */
  evictOne(end: number): number
}

const SWEEP_MIN = 1024

interface Written {
  readonly tail: Evictable
  readonly end: number
}

export class CacheBudget {
  readonly limitBytes: number
  readonly pages: PagePool
  readonly recent: RecentBatches = new RecentBatches()
  bytes = 0
  unflushedBytes = 0
  private written: Written[] = []
  private head = 0
  /** The queue length at which blocks that are no longer cached are purged from `written`. */
  private sweepAt = SWEEP_MIN

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes
    this.pages = new PagePool(limitBytes)
  }

  onAdded(bytes: number): void {
    this.bytes += bytes
    this.unflushedBytes += bytes
    if (this.bytes > this.limitBytes) this.evict()
  }

  /** The entries of `tail` below `end` are now in the file, making `bytes` more evictable. */
  onFlushed(tail: Evictable, end: number, bytes: number): void {
    this.unflushedBytes -= bytes
    this.written.push({ tail, end })
    if (this.waiting > this.sweepAt) this.sweep()
    if (this.bytes > this.limitBytes) this.evict()
  }

  /** Accounts for entries removed by truncation or segment deletion. */
  onDropped(bytes: number, unflushedBytes: number): void {
    this.bytes -= bytes
    this.unflushedBytes -= unflushedBytes
  }

  /** The number of blocks in the eviction queue. */
  get waiting(): number {
    return this.written.length - this.head
  }

  /** Purges blocks of deleted segments, which would pile up while the cache is under its limit. */
  private sweep(): void {
    this.written = this.written.slice(this.head).filter(({ tail, end }) => tail.start < end)
    this.head = 0
    this.sweepAt = Math.max(SWEEP_MIN, 2 * this.written.length)
  }

  private evict(): void {
    while (this.bytes > this.limitBytes) {
      const oldest = this.written[this.head]
      if (oldest === undefined) return
      const freed = oldest.tail.evictOne(oldest.end)
      this.bytes -= freed
      if (freed === 0) this.head++
    }
    if (this.head > 256 && this.head * 2 > this.written.length) {
      this.written = this.written.slice(this.head)
      this.head = 0
    }
  }
}
