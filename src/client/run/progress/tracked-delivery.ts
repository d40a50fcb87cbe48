// A record or batch in the task queue, of a partition whose progress is committed.

import type { ConsumerRecord } from '../../api.ts'
import type { DeferredRecords } from '../../group/api.ts'
import type { Delivery, RunningTask } from '../keyed-queue.ts'
import type { BacklogKey } from './backlog.ts'
import { type HistoryPartition, RecordHistory } from './record-history.ts'

export interface DeliveryPartition extends HistoryPartition {
  readonly callSignal: AbortSignal
  hasQueuedBefore(offset: number): boolean
  /** The delivery has left the task queue. */
  onSettled(delivery: TrackedDelivery, isFinished: boolean): void
  /** The deliveries have one key, and the first has to wait. */
  moveToBacklog(deliveries: readonly [TrackedDelivery, ...TrackedDelivery[]]): void
}

export class TrackedDelivery implements Delivery, DeferredRecords {
  /** The record, or the first one of the batch. */
  readonly record: ConsumerRecord
  readonly keyId: number
  /** Set if the record comes from the backlog. */
  readonly backlogKey: BacklogKey | undefined
  /** The offsets from here to `end` are unfinished. */
  offset: number
  readonly end: number
  private readonly partition: DeliveryPartition
  private isSettled = false

  constructor(
    partition: DeliveryPartition,
    record: ConsumerRecord,
    end: number,
    key: number | BacklogKey,
  ) {
    this.partition = partition
    this.record = record
    this.keyId = typeof key === 'number' ? key : key.id
    this.backlogKey = typeof key === 'number' ? undefined : key
    this.offset = record.offset
    this.end = end
  }

  get deferred(): DeferredRecords {
    return this
  }

  get signal(): AbortSignal {
    return this.partition.signal
  }

  get callSignal(): AbortSignal {
    return this.partition.callSignal
  }

  get queueShare(): Delivery['queueShare'] {
    return this.partition.owned.queueShare
  }

  get active(): boolean {
    return !this.signal.aborted && this.partition.host.hasLease()
  }

  isPaused(): boolean {
    return this.partition.host.isPaused(this.partition.owned)
  }

  followsUnfinished(): boolean {
    return !this.signal.aborted && this.partition.hasQueuedBefore(this.offset)
  }

  advance(offset: number): void {
    if (offset <= this.offset) return
    this.offset = Math.min(offset, this.end)
    this.partition.tracked.deleteBefore(this.offset)
  }

  finish(): void {
    this.settle(true)
  }

  abandon(): void {
    this.settle(false)
  }

  historyOf(task: RunningTask, first: ConsumerRecord, lastOffset: number): RecordHistory {
    const span = { offset: first.offset, lastOffset, timestamp: first.timestamp }
    return new RecordHistory(this.partition, this, task, span)
  }

  /** How many of a batch's records may go to one call. Suspects go in halves, and given-up ones singly. */
  callSize(records: readonly ConsumerRecord[]): number {
    const { tracked } = this.partition
    const { offset } = records[0] as ConsumerRecord
    const countBefore = (end: number): number =>
      end === Infinity ? records.length : records.filter((record) => record.offset < end).length
    const size = countBefore(tracked.firstGivenUp(offset))
    if (!tracked.isSuspect(offset)) return Math.max(1, size)
    if ((tracked.get(offset)?.crashes ?? 0) > 0) return 1
    return Math.max(1, Math.min(size, countBefore(tracked.suspectsEnd) >> 1))
  }

  moveToBacklog(task: RunningTask): boolean {
    // A handler that pauses and throws may rely on its retry to resume, and a pause stops the backlog.
    const needsSlot = this.backlogKey === undefined || this.isPaused()
    if (needsSlot && !this.partition.host.run.nonBlockingRetries) return false
    this.partition.moveToBacklog([this, ...(task.takeFollowing() as TrackedDelivery[])])
    return true
  }

  private settle(isFinished: boolean): void {
    if (this.isSettled) return
    this.isSettled = true
    this.partition.onSettled(this, isFinished)
  }
}
