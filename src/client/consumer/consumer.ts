// The consumer: an async iterable of records or batches over a Feed. `position` advances when a
// record is delivered to the application, not when it is fetched.

import { recordCount } from '../../model/batch/header.ts'
import type { Consumer, ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { partitionsArgument, wholeArgument } from '../validation/arguments.ts'
import { type BatchDecoder, type RecordFilter, unpack, unpackSmall } from './batch-decoder.ts'
import { Feed, type FeedPartition, type FetchedBatch } from './feed.ts'
import { mergeFollowing } from './merge.ts'
import type { ConsumerSettings } from './settings.ts'
import { reportUnreadable } from './unreadable.ts'

/** A batch that is being unpacked. */
interface OpenBatch {
  readonly taken: FetchedBatch
  /** Undefined if there are no records and only the position advances. */
  readonly decoder: BatchDecoder | undefined
}

/** Decoded records of one batch, awaiting delivery. */
interface DecodedRecords {
  readonly from: FeedPartition
  readonly epoch: number
  readonly records: readonly ConsumerRecord[]
  /** The offset after the last record, or after the batch if it is fully decoded. */
  readonly nextOffset: number
  readonly highWatermark: number
  readonly hiddenOffsets?: number
}

type Result<T> = IteratorResult<T, undefined>
const END: Result<never> = { done: true, value: undefined }

export class LogConsumer implements Consumer {
  /** How many offsets of the latest batch were transaction markers or aborted records. */
  hiddenOffsets = 0
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly feed: Feed
  private readonly onClosed: () => void
  private opened: OpenBatch | undefined
  private current: DecodedRecords | undefined
  private at = 0
  private last: Promise<unknown> = Promise.resolve()
  /** Why the consumer stopped at unreadable records. Later calls reject with it too. */
  private failure: { readonly error: unknown } | undefined
  private busy = false
  /** The number of the application's seeks, by partition. */
  private readonly seeks = new Map<number, number>()

  constructor(cluster: Cluster, settings: ConsumerSettings, onClosed: () => void) {
    this.cluster = cluster
    this.settings = settings
    this.onClosed = onClosed
    this.feed = new Feed(cluster, settings)
  }

  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord, undefined> {
    return { next: () => this.nextRecord(), return: () => this.finish() }
  }

  batches(): AsyncIterable<ConsumerBatch> {
    return {
      [Symbol.asyncIterator]: () => ({
        next: () => this.nextBatch(),
        return: () => this.finish(),
      }),
    }
  }

  /** The next batch, if it has arrived and can be decoded synchronously. */
  pollBatch(): ConsumerBatch | undefined {
    const decoded = this.pollRecords()
    return decoded === undefined ? undefined : this.deliverBatch(decoded)
  }

  /**
   * Calls `wake` once when `pollBatch` is worth calling again. Returns false instead if the
   * consumer has something to report that only `nextBatch` can.
   */
  watch(wake: () => void): boolean {
    return this.isBetweenBatches && this.feed.watch(wake)
  }

  nextBatch(): Promise<Result<ConsumerBatch>> {
    const value = this.pollBatch()
    if (value !== undefined) return Promise.resolve({ done: false, value })
    return this.runSerially(async () => {
      const decoded = await this.unpackNext()
      return decoded === undefined ? END : { done: false, value: this.deliverBatch(decoded) }
    })
  }

  pause(partitions?: readonly number[]): void {
    this.feed.setPaused(partitionsArgument(partitions), true)
  }

  resume(partitions?: readonly number[]): void {
    this.feed.setPaused(partitionsArgument(partitions), false)
  }

  seek(partition: number, offset: number): void {
    const number = wholeArgument('partition', partition)
    this.feed.seek(number, wholeArgument('offset', offset, Number.MAX_SAFE_INTEGER))
    this.seeks.set(number, (this.seeks.get(number) ?? 0) + 1)
  }

  withhold({ partition }: ConsumerRecord): () => boolean {
    const seeks = this.seeks.get(partition)
    return () => this.seeks.get(partition) === seeks
  }

  putBack({ partition, offset }: ConsumerRecord): void {
    this.feed.seek(partition, offset)
  }

  position(partition: number): number | undefined {
    return this.feed.partitions.get(wholeArgument('partition', partition))?.position
  }

  partitions(): readonly number[] {
    return [...this.feed.partitions.keys()]
  }

  /** Reports offset resets that are still queued to `onMoved`. Call it just before `close`. */
  applyResets(): void {
    this.feed.applyResets()
  }

  /** See `Feed.idleWaitMs`. */
  idleWaitMs(): Promise<number> {
    return this.feed.idleWaitMs()
  }

  close(): Promise<void> {
    this.feed.close()
    this.opened = undefined
    this.onClosed()
    return Promise.resolve()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private async finish(): Promise<Result<never>> {
    await this.close()
    return END
  }

  private nextRecord(): Promise<Result<ConsumerRecord>> {
    if (!this.busy) {
      const value = this.takeBufferedRecord() ?? this.pollRecord()
      if (value !== undefined) return Promise.resolve({ done: false, value })
    }
    return this.runSerially(async () => {
      for (;;) {
        const value = this.takeBufferedRecord()
        if (value !== undefined) return { done: false, value }
        const unpacked = await this.unpackNext()
        if (unpacked === undefined) return END
        this.current = unpacked
        this.at = 0
      }
    })
  }

  private pollRecord(): ConsumerRecord | undefined {
    this.current = this.pollRecords()
    this.at = 0
    return this.takeBufferedRecord()
  }

  private takeBufferedRecord(): ConsumerRecord | undefined {
    const { current } = this
    if (current === undefined) return undefined
    const { from, epoch, nextOffset } = current
    if (from.epoch === epoch) {
      const record = current.records[this.at]
      if (record !== undefined) {
        this.at++
        from.position = this.at === current.records.length ? nextOffset : record.offset + 1
        return record
      }
      from.position = nextOffset
    }
    this.current = undefined
    return undefined
  }

  private deliverBatch(decoded: DecodedRecords): ConsumerBatch {
    const { from, epoch, records, nextOffset, highWatermark } = decoded
    if (from.epoch === epoch) from.position = nextOffset
    this.hiddenOffsets = decoded.hiddenOffsets ?? 0
    const { topic } = this.settings
    return { topic, partition: from.partition, records, nextOffset, highWatermark }
  }

  private get isBetweenBatches(): boolean {
    return !this.busy && this.opened === undefined && this.failure === undefined
  }

  /** The common case of `unpackNext`, without its promises, which cost more than a small batch. */
  private pollRecords(): DecodedRecords | undefined {
    const taken = this.isBetweenBatches ? this.feed.peek() : undefined
    if (taken?.batch === undefined || taken.hiddenFrom !== Infinity) return undefined
    if (this.canMerge(taken, recordCount(taken.batch))) return undefined
    const { from, epoch, highWatermark } = taken
    const records = unpackSmall(taken.batch, this.filterOf(from))
    if (records === undefined || records.length === 0) return undefined
    this.feed.dequeue()
    return { from, epoch, records, nextOffset: Math.min(taken.nextOffset, from.end), highWatermark }
  }

  private canMerge({ next }: FetchedBatch, records: number): boolean {
    return next !== undefined && records < (this.settings.mergedRecordsMax ?? 0)
  }

  private unpack(batch: Uint8Array, filter: RecordFilter): BatchDecoder | Promise<BatchDecoder> {
    const { ports, decompression } = this.cluster
    return unpack(batch, filter, ports.compute, decompression)
  }

  private filterOf({ partition, position, end }: FeedPartition): RecordFilter {
    const { topic, keySpan } = this.settings
    return { topic, partition, from: position, end, keySpan }
  }

  /** The next records for this reader, all of one batch. */
  private async unpackNext(): Promise<DecodedRecords | undefined> {
    for (;;) {
      this.opened ??= await this.openNext()
      const { opened } = this
      if (opened === undefined) return undefined
      const { taken, decoder } = opened
      const { from, epoch, highWatermark } = taken
      // A seek or pause has invalidated the batch.
      if (from.epoch !== epoch) {
        this.opened = undefined
        continue
      }
      let records: readonly ConsumerRecord[] = []
      try {
        if (decoder !== undefined) records = decoder.next()
      } catch (error) {
        this.opened = await this.skipOrFail(taken, error)
        continue
      }
      const last = records.at(-1)
      const whole = decoder === undefined || decoder.done
      if (whole) this.opened = undefined
      // A compacted batch, or a run of markers, can extend past the offset to stop at.
      const isClamped = decoder !== undefined || taken.hiddenFrom !== Infinity
      const batchEnd = isClamped ? Math.min(taken.nextOffset, from.end) : taken.nextOffset
      const nextOffset = whole || last === undefined ? batchEnd : last.offset + 1
      if (records.length === 0) {
        if (whole) this.feed.skip(taken, nextOffset)
        continue
      }
      const decoded = { from, epoch, records, nextOffset, highWatermark }
      if (!whole || !this.canMerge(taken, records.length)) return decoded
      const { mergedRecordsMax = 0 } = this.settings
      const merged = await mergeFollowing(taken, decoded, mergedRecordsMax, (batch, offset) =>
        this.unpack(batch, { ...this.filterOf(from), from: offset }),
      )
      if (from.epoch === epoch) return { from, epoch, ...merged }
    }
  }

  private async openNext(): Promise<OpenBatch | undefined> {
    if (this.failure !== undefined) throw this.failure.error
    let taken: FetchedBatch | undefined
    try {
      taken = await this.feed.take()
    } catch (error) {
      // Feed failures are permanent, so deregister the consumer.
      this.onClosed()
      throw error
    }
    if (taken === undefined) {
      await this.close()
      return undefined
    }
    const { from, batch, lost } = taken
    if (lost !== undefined) return await this.skipOrFail(taken, lost)
    if (batch === undefined || taken.hiddenFrom !== Infinity) return { taken, decoder: undefined }
    try {
      const unpacking = this.unpack(batch, this.filterOf(from))
      return { taken, decoder: unpacking instanceof Promise ? await unpacking : unpacking }
    } catch (error) {
      return await this.skipOrFail(taken, error)
    }
  }

  /** Applies `onUnreadable`: returns the batch as an empty one, or closes the consumer and rejects. */
  private async skipOrFail(taken: FetchedBatch, cause: unknown): Promise<OpenBatch> {
    try {
      // A seek or a pause during decompression discards the batch.
      if (taken.from.epoch === taken.epoch)
        await reportUnreadable(this.settings, this.cluster.ports.log, taken, cause)
      return { taken, decoder: undefined }
    } catch (error) {
      this.failure = { error }
      await this.close()
      throw error
    }
  }

  /** Serialises overlapping calls to `next`. */
  private runSerially<T>(run: () => Promise<T>): Promise<T> {
    this.busy = true
    const result = this.last.then(run, run)
    this.last = result
    const free = (): void => {
      if (this.last === result) this.busy = false
    }
    result.then(free, free)
    return result
  }
}
