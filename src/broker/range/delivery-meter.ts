// Counts the batches that consumers receive, and times those of consumers that follow the log.
//
// A reader follows a partition once it has reached its end, until it continues from another offset.
// A replay is therefore not timed, but a consumer that falls behind is: leaving it out would hide
// the very delays that the histogram is for. Each fetch has new readers, so the connection keeps
// their offsets in between.

import { getOrAdd } from '../../base/collections/maps.ts'
import { LATENCY_BUCKETS_SECONDS } from '../../model/cluster/monitoring.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Histogram, Metrics } from '../../ports/metrics.ts'
import type { TrafficMeter } from '../common/traffic.ts'
import type { RangeWorkMeter } from './range-work-meter.ts'
import type { TopicRuntime } from './topic-runtime.ts'

/** A connection's further partitions are timed only when a fetch or stream has waited for them. */
const OFFSETS_MAX = 1024
/** A full table is emptied this often, to make room for the partitions that are still read. */
const REFILL_MS = 60_000

interface Reader {
  readonly runtime: TopicRuntime
  readonly partition: number
  readonly isolation: Isolation
  readonly offset: number
  /** Equals `offset` while the reader follows the partition. */
  followedOffset: number
}

class FollowedOffsets {
  private readonly byTopic = new Map<TopicId, Map<number, number>>()
  private size = 0
  private emptiedAtMs = 0

  get({ runtime, partition }: Reader): number | undefined {
    return this.byTopic.get(runtime.topic.topicId)?.get(partition)
  }

  set({ runtime, partition, followedOffset }: Reader, clock: Clock): void {
    const { topicId } = runtime.topic
    const offsets = this.byTopic.get(topicId)
    if (offsets?.has(partition) === true) offsets.set(partition, followedOffset)
    else if (this.makeRoom(clock))
      getOrAdd(this.byTopic, topicId, () => new Map<number, number>()).set(
        partition,
        followedOffset,
      )
  }

  forget({ runtime, partition }: Reader): void {
    const offsets = this.byTopic.get(runtime.topic.topicId)
    if (offsets?.delete(partition) !== true) return
    this.size--
    if (offsets.size === 0) this.byTopic.delete(runtime.topic.topicId)
  }

  private makeRoom(clock: Clock): boolean {
    if (this.size === OFFSETS_MAX) {
      if (clock.monotonic() - this.emptiedAtMs < REFILL_MS) return false
      this.emptiedAtMs = clock.monotonic()
      this.byTopic.clear()
      this.size = 0
    }
    this.size++
    return true
  }
}

export class DeliveryMeter {
  private readonly clock: Clock
  private readonly traffic: TrafficMeter
  private readonly work: RangeWorkMeter
  private readonly latency: Histogram
  private readonly byConnection = new WeakMap<object, FollowedOffsets>()

  constructor(clock: Clock, metrics: Metrics, traffic: TrafficMeter, work: RangeWorkMeter) {
    this.work = work
    this.clock = clock
    this.traffic = traffic
    this.latency = metrics.histogram(
      'eastguard_delivery_latency_seconds',
      'Time from the append of a batch to its delivery to a consumer that follows the end of the log',
      LATENCY_BUCKETS_SECONDS,
    )
  }

  onWaiting(reader: Reader): void {
    if (isAtEnd(reader, reader.offset)) reader.followedOffset = reader.offset
  }

  /** Whether the reader follows its partition. */
  timesEachBatch(connection: object, reader: Reader): boolean {
    const { offset, followedOffset } = reader
    return followedOffset === offset || this.byConnection.get(connection)?.get(reader) === offset
  }

  /** Call before the reader advances. Returns its offset after the entries. */
  onDelivered(connection: object, reader: Reader, entries: readonly Entry[]): number {
    const { runtime, offset } = reader
    let next = offset
    let bytes = 0
    for (const { baseOffset, recordCount, batch } of entries) {
      this.traffic.onConsumed(runtime, recordCount, batch.length)
      next = baseOffset + recordCount
      bytes += batch.length
    }
    let offsets = this.byConnection.get(connection)
    const follows = this.timesEachBatch(connection, reader)
    this.work.onRead(connection, reader, entries.length, bytes, !follows)
    if (follows && entries.length > 0) this.time(reader, entries)
    if (!follows && !isAtEnd(reader, next)) {
      offsets?.forget(reader)
      return next
    }
    reader.followedOffset = next
    if (offsets === undefined) {
      offsets = new FollowedOffsets()
      this.byConnection.set(connection, offsets)
    }
    offsets.set(reader, this.clock)
    return next
  }

  private time({ runtime, partition }: Reader, entries: readonly Entry[]): void {
    const replica = runtime.replicaOf(partition)
    if (replica === undefined || replica.isSystem) return
    const nowMs = this.clock.monotonic()
    for (const { logTimeMs, batch } of entries) {
      // Gaps and compacted batches have the log time 0, and so no age.
      const ageMs = replica.appendClock.ageMs(logTimeMs, nowMs)
      if (ageMs !== undefined && !isMarker(batch)) this.latency.observe(ageMs / 1000)
    }
  }
}

function isAtEnd({ runtime, partition, isolation }: Reader, offset: number): boolean {
  const state = runtime.replicaOf(partition)?.state
  if (state === undefined) return false
  const isStable = isolation !== 'uncommitted'
  return offset >= (isStable ? state.stableOffset(partition) : state.committedOffset(partition))
}
