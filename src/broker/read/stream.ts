// A consume stream with credit-based flow control: the client grants bytes, and the broker pushes
// records as they are committed.
//
//   idle ── records committed ──> queued ── credit left, socket writable ──> read and push
//    ^                              ^──────────────── more records ─────────────┤
//    └─────────────────────────────────────────── at the high watermark ────────┘
//
// Partitions are served round-robin. A push may exceed the credit by one batch, which is deducted
// from the next grant. Nothing is read while the socket is full, or pushed without memory. With a key
// span, batches outside it are skipped; every push carries the next offset, even an empty one.

import { assert } from '../../base/assert.ts'
import type { EastGuardError } from '../../base/errors.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Timer } from '../../ports/clock.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { Watcher } from '../common/sinks.ts'
import type { Charge } from '../memory/pool.ts'
import type { PartitionReader } from './partition-reader.ts'
import type { ReadPacer } from './read-delay.ts'
import { bytesToWaitFor, coveredEntries } from './response-memory.ts'

/** Bytes that one partition may push per round. */
const READ_BYTES_MAX = 512 * 1024
/** Limit on concurrent file reads per stream. */
const READS_MAX = 2

export interface KeySpan {
  readonly least: number
  readonly greatest: number
}

export interface StreamSink {
  /** While true, the stream is paused. Call `resume` afterwards. */
  readonly isBlocked: boolean
  /** The memory charge that covers the entries until `push` returns. */
  readonly memory: Charge
  /** Delivers zero or more batches of the partition at `index`. */
  push(
    index: number,
    highWatermark: number,
    logStart: number,
    nextOffset: number,
    entries: readonly Entry[],
  ): void
  /** Ends one partition with an error; the others continue. */
  ended(index: number, error: EastGuardError): void
}

class StreamPartition implements Watcher {
  readonly index: number
  readonly cursor: PartitionReader
  queued = false
  ended = false
  private readonly stream: ConsumeStream

  constructor(stream: ConsumeStream, index: number, cursor: PartitionReader) {
    this.stream = stream
    this.index = index
    this.cursor = cursor
  }

  wake(): void {
    this.stream.enqueue(this)
  }
}

export class ConsumeStream {
  private readonly partitions: readonly StreamPartition[]
  private readonly span: KeySpan | undefined
  private readonly sink: StreamSink
  private queue: StreamPartition[] = []
  private credit: number
  private reads = 0
  private awaitsMemory = false
  private pumping = false
  private closed = false
  private readonly pacer: ReadPacer | undefined
  private delay: Timer | undefined
  /** The pushes since the stream was last at the end of all its partitions. */
  private readonly pushed = { batches: 0, bytes: 0 }

  constructor(
    cursors: readonly PartitionReader[],
    credit: number,
    span: KeySpan | undefined,
    sink: StreamSink,
    pacer?: ReadPacer,
  ) {
    this.pacer = pacer
    this.partitions = cursors.map((cursor, index) => new StreamPartition(this, index, cursor))
    this.credit = credit
    this.span = span
    this.sink = sink
  }

  start(): void {
    for (const partition of this.partitions) {
      partition.queued = true
      this.queue.push(partition)
    }
    this.pump()
  }

  grant(bytes: number): void {
    this.credit = Math.min(this.credit + bytes, Number.MAX_SAFE_INTEGER)
    this.pump()
  }

  resume(): void {
    this.pump()
  }

  close(): void {
    this.closed = true
    this.delay?.cancel()
    this.queue = []
    this.sink.memory.release()
    for (const partition of this.partitions) {
      partition.cursor.unwatch(partition)
      partition.cursor.cancelRead()
    }
  }

  enqueue(partition: StreamPartition): void {
    if (this.closed || partition.queued || partition.ended) return
    partition.queued = true
    // Report a deleted topic even without credit, since no further wake-up will come.
    if (partition.cursor.isTopicDeleted) {
      this.readPartition(partition)
      return
    }
    this.queue.push(partition)
    const waitMs = this.pacer?.waitMs ?? 0
    if (waitMs === 0) return this.pump()
    this.delay = this.pacer?.wait(waitMs, () => {
      this.delay = undefined
      this.pump()
    })
  }

  private get isPaused(): boolean {
    return this.closed || this.awaitsMemory || this.sink.isBlocked || this.delay !== undefined
  }

  private pump(): void {
    if (this.pumping) return
    this.pumping = true
    while (this.credit > 0 && this.reads < READS_MAX && !this.isPaused) {
      const partition = this.queue.shift()
      if (partition === undefined) break
      this.readPartition(partition)
    }
    if (this.reads === 0 && !this.awaitsMemory) this.sink.memory.release()
    this.pumping = false
    // A commit wakes its partitions one by one, and all of them belong to this response.
    if (this.pushed.batches > 0) void Promise.resolve().then(this.endResponse)
  }

  private readonly endResponse = (): void => {
    const { pushed } = this
    if (pushed.batches === 0 || this.reads + this.queue.length > 0) return
    this.pacer?.onResponse(pushed.batches, pushed.bytes)
    pushed.batches = 0
    pushed.bytes = 0
  }

  private readPartition(partition: StreamPartition): void {
    assert(!this.closed, 'a closed consume stream starts no read')
    assert(!partition.ended, 'a partition is not read after its error was sent')
    const max = Math.min(this.credit, READ_BYTES_MAX)
    try {
      const read = partition.cursor.next(max)
      if (read instanceof Promise) this.await(partition, read)
      else this.deliver(partition, read)
    } catch (error) {
      this.end(partition, error)
    }
  }

  private await(partition: StreamPartition, read: Promise<readonly Entry[]>): void {
    this.reads++
    read
      .then(
        (entries) => {
          this.reads--
          if (!this.closed) this.deliver(partition, entries)
        },
        (error: unknown) => {
          this.reads--
          if (!this.closed) this.end(partition, error)
        },
      )
      .then(
        () => this.pump(),
        (error: unknown) => this.end(partition, error),
      )
  }

  private deliver(partition: StreamPartition, read: readonly Entry[]): void {
    assert(
      partition.queued,
      'a partition counts as queued during its read, so no second read starts',
    )
    const { cursor, index } = partition
    const { sink } = this
    // On a lagging replica, the high watermark may be below the reader's offset.
    if (read.length === 0 && cursor.committedEnd() <= cursor.offset) {
      partition.queued = false
      cursor.watch(partition)
      return
    }
    const entries = this.awaitsMemory ? [] : coveredEntries(sink.memory, 0, read)
    if (entries.length === 0 && read.length > 0) return this.awaitMemory(partition, read)
    partition.queued = false
    const matching =
      this.span === undefined ? entries : entries.filter((entry) => this.matches(entry))
    cursor.advance(entries)
    let bytes = 0
    for (const { batch } of matching) bytes += batch.length
    this.credit -= bytes
    this.pushed.bytes += bytes
    this.pushed.batches += entries.length
    this.pacer?.onEntries(entries)
    sink.push(index, cursor.committedEnd(), cursor.logStart, cursor.offset, matching)
    sink.memory.set(0)
    if (this.closed) return
    partition.queued = true
    this.queue.push(partition)
  }

  private awaitMemory(partition: StreamPartition, read: readonly Entry[]): void {
    this.queue.unshift(partition)
    if (this.awaitsMemory) return
    this.awaitsMemory = true
    const { memory } = this.sink
    memory.release()
    void memory.add(bytesToWaitFor(read)).then((isGranted) => {
      this.awaitsMemory = !isGranted
      this.pump()
    })
  }

  private matches(entry: Entry): boolean {
    const span = this.span as KeySpan
    return entry.leastKeyHash <= span.greatest && entry.greatestKeyHash >= span.least
  }

  private end(partition: StreamPartition, error: unknown): void {
    partition.ended = true
    partition.queued = false
    this.sink.ended(partition.index, toEastGuardError(error))
  }
}
