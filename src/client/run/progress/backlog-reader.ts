// Reads the records of a partition's backlog again. It has a stream of its own, so the partition's
// new records go on while it reads old ones.

import { MIB } from '../../../model/topic/policy.ts'
import type { Timer } from '../../../ports/clock.ts'
import type { ConsumerRecord } from '../../api.ts'
import { LogConsumer } from '../../consumer/consumer.ts'
import { isTransient } from '../../group/member-offsets.ts'
import type { OwnedPartition } from '../../group/owned-partition.ts'
import { READ_RETRY_MS } from '../../group/timings.ts'
import { withGroupHint } from '../../group/topic-reader.ts'
import { dataBytesOf } from '../records.ts'
import type { Backlog, BacklogKey } from './backlog.ts'
import type { WorkHost } from './host.ts'
import { type Removal, removalOf, withGiveUpHint } from './removed-records.ts'

const PREFETCH_BYTES = MIB
/** Each read visits all keys of the backlog, so small batches are merged. */
const MERGED_RECORDS = 4096
/** Reading through this much costs less than opening another stream. */
const GAP_BYTES_MAX = 2 * PREFETCH_BYTES

interface ReaderEvents {
  onRead(keys: readonly BacklogKey[]): void
  /** The key's next record is gone. Returns whether the key may go on without it. */
  onRemoved(key: BacklogKey): boolean
}

export class BacklogReader {
  private readonly host: WorkHost
  private readonly owned: OwnedPartition
  private readonly backlog: Backlog
  private readonly events: ReaderEvents
  private consumer: LogConsumer | undefined
  private position = 0
  /** The average in the latest read. */
  private recordBytes = 1024
  /** The key for which a read is in progress. */
  private target: BacklogKey | undefined
  private timer: Timer | undefined
  private isClosed = false

  constructor(host: WorkHost, owned: OwnedPartition, backlog: Backlog, events: ReaderEvents) {
    this.host = host
    this.owned = owned
    this.backlog = backlog
    this.events = events
  }

  /** The backlog has changed. The changes of one turn share one search for the next read. */
  wake(delayMs: number = 0): void {
    if (this.isClosed || this.target !== undefined || this.timer !== undefined) return
    this.timer = this.host.cluster.ports.clock.after(delayMs, () => {
      this.timer = undefined
      void this.readAll()
    })
  }

  close(): void {
    this.isClosed = true
    this.timer?.cancel()
    this.closeStream()
  }

  private async readAll(): Promise<void> {
    try {
      while (!this.isClosed) {
        this.target = this.backlog.nextToRead(this.position)
        if (this.target === undefined) break
        const consumer = this.streamAt(this.target.unreadFrom)
        const next = await consumer.nextBatch()
        if (next.done !== true && this.consumer === consumer)
          this.deliver(next.value.nextOffset, next.value.records)
      }
      if (!this.backlog.expectsReads) this.closeStream()
    } catch (error) {
      this.closeStream()
      this.target = undefined
      if (this.isClosed) return
      const removal = removalOf(error)
      if (removal !== undefined) this.onRemoval(removal)
      else if (isTransient(error)) this.wake(READ_RETRY_MS)
      else this.fail(withGroupHint(error, this.host.settings.group) ?? error)
    }
  }

  private onRemoval(removal: Removal): void {
    const { earliest } = removal
    const removed = [...this.backlog.keys.values()].filter((key) => key.unreadFrom < earliest)
    let offset = Infinity
    for (const key of removed) {
      key.wanted = 0
      if (key.state !== 'unread') continue
      if (this.events.onRemoved(key)) key.skipTo(earliest)
      else offset = Math.min(offset, key.offset)
    }
    this.events.onRead(removed)
    if (offset === Infinity) this.wake()
    else this.fail(withGiveUpHint({ ...removal, offset }, this.host.settings.group))
  }

  private fail(error: unknown): void {
    this.close()
    this.host.onUnreadable(error)
  }

  private deliver(end: number, records: readonly ConsumerRecord[]): void {
    const from = this.position
    this.position = end
    if (records.length > 0)
      this.recordBytes =
        records.reduce((sum, record) => sum + dataBytesOf(record), records.length) / records.length
    this.events.onRead(this.backlog.onRead(this.target as BacklogKey, from, end, records))
  }

  private streamAt(offset: number): LogConsumer {
    const gap = offset - this.position
    if (this.consumer !== undefined && gap >= 0 && gap * this.recordBytes <= GAP_BYTES_MAX)
      return this.consumer
    this.closeStream()
    const { topic, topicId, partition } = this.owned
    const { reading } = this.host.settings
    const settings = {
      ...reading,
      topic,
      topicId,
      partitions: [partition],
      from: { offset },
      stopAtEnd: false,
      // Retention may have passed one old record while the partition's other keys are current.
      onOffsetOutOfRange: reading.onOffsetOutOfRange === 'error' ? 'error' : 'earliest',
      prefetchBytes: Math.min(reading.prefetchBytes, PREFETCH_BYTES),
      mergedRecordsMax: MERGED_RECORDS,
      idleTimeoutMs: Infinity,
      signal: undefined,
      onMoved: (_: number, position: number): void => {
        if (this.consumer !== consumer) return
        this.deliver(position, [])
        // No record may follow the gap, so the read could wait for ever.
        if (this.target?.unreadFrom === Infinity) this.closeStream()
      },
    } as const
    const consumer: LogConsumer = new LogConsumer(this.host.cluster, settings, () => {})
    this.consumer = consumer
    this.position = offset
    return consumer
  }

  private closeStream(): void {
    void this.consumer?.close()
    this.consumer = undefined
  }
}
