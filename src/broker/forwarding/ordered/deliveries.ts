// The records that one connection's fetches may be delivering to its consumer.

import type { ReadPosition } from '../../api/records.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import type { PossibleDelivery } from '../record-methods.ts'
import {
  DELIVERY_DONE_MS,
  HANDLING_HALF_LIFE_MS,
  LATE_FETCH_MS,
  NEXT_FETCH_MS,
  UNKNOWN_HANDLING_MS,
} from '../timings.ts'

/** On the monotonic clock; Infinity until it has happened. */
interface FetchTimes {
  answeredMs: number
  nextFetchMs: number
}

interface Delivery {
  readonly offset: number
  /** Equal to the offset while there are no records. */
  endOffset: number
  /** When the consumer first asked for the offset, on the monotonic clock. */
  readonly sinceMs: number
  readonly times: FetchTimes
  /** An earlier offset for which a later fetch got no records. */
  heldOffset?: number
}

export class Deliveries {
  /** By partition, its latest fetch. */
  private readonly topics = new WeakMap<TopicRuntime, Map<number, Delivery>>()
  private times: FetchTimes = { answeredMs: 0, nextFetchMs: 0 }
  private fetchedAtMs = 0
  /** Whether the latest response had records. */
  private hasRecords = false
  /** The longest recent time from a response with records to the next fetch. */
  private handling: { readonly ms: number; readonly atMs: number } | undefined

  onFetch(nowMs: number): void {
    if (this.hasRecords) {
      const { ms, atMs } = this.handling ?? { ms: 0, atMs: nowMs }
      const earlierMs = ms / 2 ** ((nowMs - atMs) / HANDLING_HALF_LIFE_MS)
      this.handling = { ms: Math.max(earlierMs, nowMs - this.times.answeredMs), atMs: nowMs }
    }
    this.hasRecords = false
    this.times.nextFetchMs = nowMs
    this.fetchedAtMs = nowMs
    this.times = { answeredMs: Infinity, nextFetchMs: Infinity }
  }

  /** Adds a partition to the current fetch. */
  add(runtime: TopicRuntime, { partition, offset }: ReadPosition): void {
    const partitions = this.topics.get(runtime) ?? new Map<number, Delivery>()
    const previous = partitions.get(partition)
    const sinceMs = previous?.offset === offset ? previous.sinceMs : this.fetchedAtMs
    this.topics.set(
      runtime,
      partitions.set(partition, { offset, endOffset: offset, sinceMs, times: this.times }),
    )
  }

  onRecords(runtime: TopicRuntime, partition: number, endOffset: number): void {
    const delivery = this.topics.get(runtime)?.get(partition)
    if (delivery !== undefined) delivery.endOffset = endOffset
    this.hasRecords = true
  }

  onAnswered(nowMs: number): void {
    this.times.answeredMs = nowMs
  }

  /** Since when the consumer has asked for its offset in a partition of the current fetch. */
  askedSinceMs(runtime: TopicRuntime, partition: number): number {
    return this.topics.get(runtime)?.get(partition)?.sinceMs ?? this.fetchedAtMs
  }

  /** Whether the consumer has taken the records of its latest fetch here. */
  isContinuedBy(runtime: TopicRuntime, { partition, offset }: ReadPosition): boolean {
    const delivery = this.topics.get(runtime)?.get(partition)
    return offset === delivery?.endOffset && offset > delivery.offset
  }

  /** Whether the consumer already has that record from here. Asked again at once, it answers no. */
  holdsRepeat(runtime: TopicRuntime, { partition, offset }: ReadPosition): boolean {
    const delivery = this.topics.get(runtime)?.get(partition)
    if (delivery === undefined || offset >= delivery.endOffset || offset === delivery.heldOffset)
      return false
    delivery.heldOffset = offset
    return true
  }

  /** Whether the latest response here for that offset had its record. */
  hasDelivered(runtime: TopicRuntime, { partition, offset }: ReadPosition): boolean {
    const delivery = this.topics.get(runtime)?.get(partition)
    return offset === delivery?.offset && offset < delivery.endOffset
  }

  /** The fetch that may be delivering the record at that position. */
  find(
    runtime: TopicRuntime,
    { partition, offset }: ReadPosition,
    nowMs: number,
  ): PossibleDelivery | undefined {
    const delivery = this.topics.get(runtime)?.get(partition)
    if (delivery === undefined || offset < delivery.offset || offset > delivery.endOffset)
      return undefined
    const { answeredMs, nextFetchMs } = delivery.times
    const doneMs =
      offset < delivery.endOffset ? nextFetchMs + LATE_FETCH_MS : answeredMs + NEXT_FETCH_MS
    if (nowMs >= doneMs) return undefined
    const isHandled = nowMs >= nextFetchMs + DELIVERY_DONE_MS
    return {
      answeredAgoMs: answeredMs <= nowMs ? Math.round(nowMs - answeredMs) : undefined,
      handlingMs: isHandled ? 0 : Math.round(this.handling?.ms ?? UNKNOWN_HANDLING_MS),
    }
  }
}
