// Reads a member's partitions of one topic through a stand-alone consumer. When partitions or
// positions change, that consumer is replaced by one that starts at the current positions.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import { mayHaveCompactionGaps } from '../../model/topic/metadata.ts'
import type { Timer } from '../../ports/clock.ts'
import type { ConsumerBatch, ConsumerRecord } from '../api.ts'
import { LogConsumer } from '../consumer/consumer.ts'
import { PASSES_MAX } from '../consumer/read-to-end.ts'
import type { Cluster } from '../network/cluster.ts'
import { SuspensionMeter } from '../suspension.ts'
import { isTransient } from './member-offsets.ts'
import type { OwnedPartition } from './owned-partition.ts'
import type { GroupSettings } from './settings.ts'
import { READ_RETRY_MS } from './timings.ts'

export interface ReaderHost {
  readonly isPaused: (owned: OwnedPartition) => boolean
  /** This topic's share of the prefetch limit. */
  prefetchBytes(): number
  /** The size up to which batches are merged; 0 while the application reads by record. */
  mergedRecordsMax(): number
  /** When the application requested its first record. */
  startedMs(): number | undefined
  /** `poll` may now make progress. */
  onReady(reader: TopicReader): void
  onResetToLatest(owned: OwnedPartition): void
  /** The next records of a partition are undecodable, lost or deleted. */
  onUnreadable(error: EastGuardError): void
  onError(error: unknown): void
}

/** A decoded batch whose records from index `at` are not delivered yet. */
export interface ReadyBatch {
  readonly owned: OwnedPartition
  readonly batch: ConsumerBatch
  at: number
}

export class TopicReader {
  /** The active partitions. */
  readonly partitions: Map<number, OwnedPartition> = new Map()
  /** With `stopAtEnd`: all partitions have been read to their end. */
  atEnd = false
  private readonly cluster: Cluster
  private readonly settings: GroupSettings
  private readonly host: ReaderHost
  private consumer: LogConsumer | undefined
  private ready: ReadyBatch | undefined
  private waiting = false
  /** Offsets without a record were passed since the latest end was reached. */
  private sawGap = false
  private passes = 1
  private retry: Timer | undefined

  constructor(cluster: Cluster, settings: GroupSettings, host: ReaderHost) {
    this.cluster = cluster
    this.settings = settings
    this.host = host
  }

  /** The batch being delivered, if it has records left. */
  get current(): ReadyBatch | undefined {
    const { ready } = this
    return ready !== undefined && ready.at < ready.batch.records.length ? ready : undefined
  }

  /** Returns undelivered records, or else requests more. */
  poll(): ReadyBatch | undefined {
    if (this.current !== undefined || this.waiting) return this.current
    this.ready = undefined
    const consumer = (this.consumer ??= this.open())
    for (let batch = consumer?.pollBatch(); batch !== undefined; batch = consumer?.pollBatch()) {
      this.ready = this.readyBatchOf(batch)
      if (this.ready !== undefined) return this.ready
    }
    this.waiting = true
    if (consumer === undefined) return undefined
    // A limited wait must notice a suspension of the process, which only `fetch` measures.
    if (this.isLimited || !consumer.watch(this.onChange)) void this.fetch(consumer)
    return undefined
  }

  private readonly onChange = (): void => {
    this.waiting = false
    this.host.onReady(this)
  }

  private get isLimited(): boolean {
    return this.settings.reading.unavailableTimeoutMs !== Infinity
  }

  private readyBatchOf(batch: ConsumerBatch): ReadyBatch | undefined {
    const owned = this.partitions.get(batch.partition)
    if (owned === undefined) return undefined
    const known = batch.records.length + (this.consumer?.hiddenOffsets ?? 0)
    this.sawGap ||= batch.nextOffset - owned.position > known
    return { owned, batch, at: 0 }
  }

  /** Discards prefetched records and stops reading until the next `poll`. */
  reset(): void {
    this.consumer?.applyResets()
    void this.consumer?.close()
    this.retry?.cancel()
    this.consumer = undefined
    this.ready = undefined
    this.waiting = false
    this.atEnd = false
    this.host.onReady(this)
  }

  /** See `Feed.idleWaitMs`. */
  async idleWaitMs(): Promise<number> {
    const { consumer } = this
    if (this.atEnd || consumer === undefined) return 0
    const waitMs = await consumer.idleWaitMs().catch((error: unknown) => {
      if (this.consumer === consumer) throw error
    })
    // The consumer that replaces it has yet to be checked.
    return this.consumer === consumer ? (waitMs ?? 0) : READ_RETRY_MS
  }

  private open(): LogConsumer | undefined {
    const active = [...this.partitions.values()].filter(
      (owned) => !this.host.isPaused(owned) && !owned.isFull,
    )
    const [first] = active
    if (first === undefined) return undefined
    const opened = new Map(active.map((owned) => [owned.partition, { owned, seeks: owned.seeks }]))
    const onMoved = (
      partition: number,
      position: number,
      isReset: boolean,
      hiddenFrom: number,
    ): void => {
      const reading = opened.get(partition)
      if (this.consumer !== consumer || reading === undefined) return
      const { owned } = reading
      // The application's seek takes precedence.
      if (reading.seeks !== owned.seeks) return
      this.sawGap ||= !isReset && hiddenFrom > owned.position
      if (isReset && this.settings.reading.onOffsetOutOfRange === 'latest') {
        owned.resetToLatest(position)
        this.host.onResetToLatest(owned)
      } else if (isReset || position > owned.position) owned.moveTo(position)
      reading.seeks = owned.seeks
    }
    const settings = {
      ...this.settings.reading,
      topic: first.topic,
      topicId: first.topicId,
      partitions: active.map(({ partition }) => partition),
      from: {
        offsets: Object.fromEntries(active.map((owned) => [owned.partition, owned.position])),
      },
      prefetchBytes: this.host.prefetchBytes(),
      mergedRecordsMax: this.host.mergedRecordsMax(),
      startedMs: this.host.startedMs(),
      idleTimeoutMs: Infinity,
      signal: undefined,
      onMoved,
    }
    const consumer: LogConsumer = new LogConsumer(this.cluster, settings, () => {})
    return consumer
  }

  private async fetch(consumer: LogConsumer): Promise<void> {
    const meter = this.isLimited ? new SuspensionMeter(this.cluster.ports.clock) : undefined
    try {
      const next = await consumer.nextBatch()
      const isOvertaken =
        next.done === true && this.consumer === consumer && (await this.mayBeOvertaken())
      if (this.consumer !== consumer) return
      if (isOvertaken) this.readToCurrentEnd()
      else if (next.done === true)
        this.atEnd = consumer.partitions().length === this.partitions.size
      else {
        this.ready = this.readyBatchOf(next.value)
        this.waiting = false
      }
      this.host.onReady(this)
    } catch (error) {
      if (this.consumer === consumer) this.onFailure(error, meter?.suspendedMs === 0)
    } finally {
      meter?.stop()
    }
  }

  /** Whether compaction may have replaced an unread record by one beyond the end. */
  private async mayBeOvertaken(): Promise<boolean> {
    const { cluster, sawGap, partitions } = this
    const [owned] = partitions.values()
    if (!sawGap || owned === undefined) return false
    const deadline = deadlineIn(cluster.ports.clock, cluster.settings.requestTimeoutMs)
    return mayHaveCompactionGaps((await cluster.freshRoute(owned.topic, deadline)).view)
  }

  /** Continues to the current end. */
  private readToCurrentEnd(): void {
    const [owned] = this.partitions.values()
    this.sawGap = false
    if (++this.passes <= PASSES_MAX) this.reset()
    else
      this.host.onError(
        new EastGuardError(
          'TIMEOUT',
          `'${owned?.topic}' was compacted ${PASSES_MAX} times during the read`,
          {
            hint: 'run the group again; if this recurs, read faster or raise min_compaction_lag_ms',
          },
        ),
      )
  }

  /** `limited`: the stand-alone consumer has applied `unavailableTimeoutMs` without a suspension. */
  private onFailure(error: unknown, limited: boolean): void {
    const unreadable = withGroupHint(error, this.settings.group)
    if (unreadable !== undefined) this.host.onUnreadable(unreadable)
    else if (!isTransient(error) || (limited && error.retriable)) this.host.onError(error)
    else this.retry = this.cluster.ports.clock.after(READ_RETRY_MS, () => this.reset())
  }
}

/**
 * Undefined unless the error is about unreadable records. Its usual hint, to choose another start,
 * does not help: committed offsets override `from`.
 */
export function withGroupHint(error: unknown, group: string): EastGuardError | undefined {
  if (!(error instanceof EastGuardError)) return undefined
  const { code, message, detail, cause } = error
  const only = `--topic ${String(detail['topic'])} --partition ${String(detail['partition'])}`
  let hint: string
  if (code === 'OFFSET_OUT_OF_RANGE')
    hint = `set onOffsetOutOfRange: 'earliest', or move group '${group}' with reset-offsets to earliest, using ${only}`
  else if ((code === 'DECODE_FAILED' || code === 'RECORDS_LOST') && 'nextOffset' in detail)
    // An error that the application's own `onUnreadable` has thrown keeps its hint.
    hint = error.hint.includes('onUnreadable')
      ? "set the consumer's onUnreadable option to skip them"
      : error.hint
  else return undefined
  return new EastGuardError(code, message, { hint, detail, cause })
}

export function takeRecord(ready: ReadyBatch): ConsumerRecord {
  const { records, nextOffset } = ready.batch
  const record = records[ready.at++] as ConsumerRecord
  const { offset } = record
  ready.owned.deliver(offset, offset, ready.at === records.length ? nextOffset : offset + 1)
  return record
}

export function takeBatch(ready: ReadyBatch, recordsMax: number): ConsumerBatch {
  const { batch, at, owned } = ready
  ready.at = Math.min(batch.records.length, at + recordsMax)
  const first = batch.records[at] as ConsumerRecord
  const last = batch.records[ready.at - 1] as ConsumerRecord
  const nextOffset = ready.at === batch.records.length ? batch.nextOffset : last.offset + 1
  owned.deliver(first.offset, last.offset, nextOffset)
  if (ready.at - at === batch.records.length) return batch
  return { ...batch, records: batch.records.slice(at, ready.at), nextOffset }
}
