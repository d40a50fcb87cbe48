// The cached entries of one segment, by entry number. Their fields are rows in a typed array, and
// committed batches move to pooled pages, so the garbage collector has nothing to trace per entry.
// Large batches stay in their receive buffers, and are flushed and served without a copy.

import { Deque } from '../../base/deque.ts'
import { allocTransient } from '../../base/slab.ts'
import type { Entry } from '../../model/entry.ts'
import type { PagePool } from './page-pool.ts'
import { PagedBytes } from './paged-bytes.ts'

const LARGE_BATCH_BYTES = 16 * 1024
/** Above this, large batches also use released pages, which would otherwise exceed the budget. */
const IDLE_BYTES_MAX = 1024 * 1024

const PARTITION = 0
const BASE_OFFSET = 1
const RECORD_COUNT = 2
const LOG_TIME = 3
const HIGH_WATERMARK = 4
const LEAST_KEY_HASH = 5
const GREATEST_KEY_HASH = 6
const BATCH_BYTES = 7
const POSITION = 8
const COLUMNS = 9
const ROWS_MIN = 8
const NO_ROWS = new Float64Array(0)

export class CachedEntries {
  start: number
  private readonly pool: PagePool
  private readonly bytes: PagedBytes
  /** The entries that are not committed yet. They follow the committed ones. */
  private readonly pending = new Deque<Entry>()
  /** One item per committed entry: the entry itself, or undefined if its batch is in `bytes`. */
  private readonly committed = new Deque<Entry | undefined>()
  private rows = NO_ROWS
  /** The entry number of the first row. */
  private firstRow: number

  constructor(pool: PagePool, start: number) {
    this.pool = pool
    this.bytes = new PagedBytes(pool)
    this.start = start
    this.firstRow = start
  }

  get end(): number {
    return this.start + this.committed.size + this.pending.size
  }

  push(entry: Entry): void {
    if (this.rowOf(this.end) === this.rows.length) this.resize()
    const { rows } = this
    const row = this.rowOf(this.end)
    rows[row + PARTITION] = entry.partition
    rows[row + BASE_OFFSET] = entry.baseOffset
    rows[row + RECORD_COUNT] = entry.recordCount
    rows[row + LOG_TIME] = entry.logTimeMs
    rows[row + HIGH_WATERMARK] = entry.highWatermark
    rows[row + LEAST_KEY_HASH] = entry.leastKeyHash
    rows[row + GREATEST_KEY_HASH] = entry.greatestKeyHash
    rows[row + BATCH_BYTES] = entry.batch.length
    this.pending.push(entry)
  }

  /** Entries below `end` can no longer be popped. */
  commit(end: number): void {
    for (let n = this.start + this.committed.size; n < end; n++) {
      const entry = this.pending.shift()
      if (entry === undefined) return
      const { length } = entry.batch
      const copied = length < LARGE_BATCH_BYTES || this.pool.idleBytes > length + IDLE_BYTES_MAX
      this.rows[this.rowOf(n) + POSITION] = this.bytes.end
      if (copied) this.bytes.append(entry.batch)
      this.committed.push(copied ? undefined : entry)
    }
  }

  /** Removes the newest entry, unless it is committed. */
  pop(): Entry | undefined {
    return this.pending.pop()
  }

  /** Removes the oldest entry, which must exist. */
  shift(): void {
    const n = this.start++
    if (this.committed.size === 0) this.pending.shift()
    else if (this.committed.shift() === undefined) {
      this.bytes.releaseBelow(this.field(n, POSITION) + this.batchBytes(n))
    }
    if (4 * COLUMNS * (this.end - this.start + ROWS_MIN) < this.rows.length) this.resize()
  }

  /** The result stays valid after the entry is evicted. */
  get(n: number): Entry {
    const index = n - this.start
    const { committed } = this
    const kept =
      index < committed.size ? committed.at(index) : this.pending.at(index - committed.size)
    if (kept !== undefined) return kept
    const batch = allocTransient(this.batchBytes(n))
    this.bytes.copyTo(batch, this.field(n, POSITION))
    return {
      entryNumber: n,
      partition: this.partition(n),
      baseOffset: this.field(n, BASE_OFFSET),
      recordCount: this.field(n, RECORD_COUNT) >>> 0,
      logTimeMs: this.field(n, LOG_TIME),
      highWatermark: this.field(n, HIGH_WATERMARK),
      leastKeyHash: this.field(n, LEAST_KEY_HASH),
      greatestKeyHash: this.field(n, GREATEST_KEY_HASH),
      batch,
    }
  }

  partition(n: number): number {
    return this.field(n, PARTITION) >>> 0
  }

  batchBytes(n: number): number {
    return this.field(n, BATCH_BYTES) >>> 0
  }

  /** The offset after the entry's last record. */
  nextOffset(n: number): number {
    return this.field(n, BASE_OFFSET) + this.field(n, RECORD_COUNT)
  }

  private field(n: number, column: number): number {
    return this.rows[this.rowOf(n) + column] as number
  }

  private rowOf(n: number): number {
    return (n - this.firstRow) * COLUMNS
  }

  /** Moves the live rows to the front of an array of about twice their size. */
  private resize(): void {
    const live = this.rows.subarray(this.rowOf(this.start), this.rowOf(this.end))
    const { length } = this.rows
    if (length <= 1.25 * live.length || length > 4 * live.length) {
      this.rows = new Float64Array(2 * live.length + ROWS_MIN * COLUMNS)
    }
    this.rows.set(live)
    this.firstRow = this.start
  }
}
