// Measures how busy the event loop is, and divides that time among the ranges that this broker leads.
//
// Timing each request would cost too much and miss its syncs and responses. Requests, batches and
// reads therefore have list prices, which only set the ranges' shares of the measured time. All sums
// decay together at each sample.

import { addWork, noWork, type PartitionWork } from '../../core/placement/range-work.ts'
import type { RangeLeader } from './leader.ts'
import type { TopicRuntime } from './topic-runtime.ts'
import type { WorkSample } from './types.ts'

/** List prices in µs. A leader pays for a batch and for its append, and a follower only for the append. */
const REQUEST = 30
const BATCH = 10
const BATCH_BYTE = 0.0015
const APPEND = 10
const APPEND_BYTE = 0.001
const FORWARD = 30
const READ = 5
const EMPTY_READ = 1
const DELIVERY = 1
const DELIVERY_BYTE = 0.0005
/**
 * Time beyond this multiple of the prices is not taken for the work of requests. Single records with
 * TLS and three replicas take about 15 times their price on a 2 GHz core. If the limit is too low, busy
 * ranges seem cold and merge.
 */
const SLOWNESS_MAX = 40
/** The weight that the past keeps at each sample. */
export const WORK_DECAY = 0.7

interface MeteredRange {
  readonly runtime: TopicRuntime
  readonly leader: RangeLeader
  readonly partitions: Map<number, PartitionWork>
}

export class RangeWorkMeter {
  private appendWatcher: ((nowMs: number) => void) | undefined
  private readonly readBusyMs: (() => number) | undefined
  private readonly ranges = new Map<RangeLeader, MeteredRange>()
  private readonly kafkaConnections = new WeakSet<object>()
  private lastBusyMs: number
  private busyMs = 0
  private elapsedMs = 0
  private total = 0
  /** The price of the responses that the read delay has saved. */
  private saved = 0
  /** Requests of Kafka clients for partitions that another broker leads. */
  private misdirected = 0
  // The current request. `range` is undefined unless all its parts so far lie in one range.
  private range: MeteredRange | undefined
  private first = 0
  private last = 0
  private parts = 0
  private fetchingConnection: object | undefined

  /** Without `readBusyMs`, it counts nothing. */
  constructor(readBusyMs: (() => number) | undefined) {
    this.readBusyMs = readBusyMs
    this.lastBusyMs = readBusyMs?.() ?? 0
  }

  /** Kafka consumers follow a partition's leader. Others stay with their replica. */
  onKafkaConnection(connection: object): void {
    this.kafkaConnections.add(connection)
  }

  /** Pass no `runtime` if the client would not send the batch to another leader. */
  onBatch(
    runtime: TopicRuntime | undefined,
    partition: number,
    bytes: number,
    continuesRequest: boolean,
  ): void {
    if (this.readBusyMs === undefined) return
    const price = BATCH + bytes * BATCH_BYTE
    const range = runtime && this.rangeOf(runtime, partition)
    this.addPart(range, partition, price, continuesRequest)
    this.fetchingConnection = undefined
    if (range !== undefined) workOf(range, partition).stored += APPEND + bytes * APPEND_BYTE
    if (runtime === undefined || range !== undefined) return
    this.total += FORWARD
    this.misdirected += price + FORWARD + (continuesRequest ? 0 : REQUEST)
  }

  onResponsesSaved(count: number): void {
    this.saved += count * REQUEST
  }

  watchAppends(watcher: (nowMs: number) => void): void {
    this.appendWatcher = watcher
  }

  onAppended(bytes: number, nowMs: number): void {
    this.appendWatcher?.(nowMs)
    if (this.readBusyMs !== undefined) this.total += APPEND + bytes * APPEND_BYTE
  }

  /** A connection's reads belong to one fetch until `endRequest`. */
  onRead(
    connection: object,
    { runtime, partition }: { readonly runtime: TopicRuntime; readonly partition: number },
    batches: number,
    bytes: number,
    isReplay: boolean,
  ): void {
    if (this.readBusyMs === undefined) return
    if (batches === 0) {
      this.total += EMPTY_READ
      return
    }
    const range = this.rangeOf(runtime, partition)
    const price = batches * DELIVERY + bytes * DELIVERY_BYTE
    // A replay's records stay where they are stored, whichever broker leads.
    const work = range === undefined || isReplay ? undefined : workOf(range, partition)
    this.total += price
    const continuesRequest = connection === this.fetchingConnection
    if (!continuesRequest && !this.kafkaConnections.has(connection)) {
      this.total += READ
      if (work !== undefined) work.streamed += READ + price
      return
    }
    this.addPart(range, partition, READ, continuesRequest)
    this.fetchingConnection = connection
    if (work !== undefined) work.delivered += price
    if (range === undefined) this.misdirected += READ + price + (continuesRequest ? 0 : REQUEST)
  }

  endRequest(): void {
    const { range, parts } = this
    this.range = undefined
    this.fetchingConnection = undefined
    if (range === undefined) return
    const first = workOf(range, this.first)
    first.firstRequests += REQUEST
    first.firstParts += parts
    const last = this.last === this.first ? first : workOf(range, this.last)
    last.lastRequests += REQUEST
    last.lastParts += parts
  }

  /** The result is valid until the next request. Undefined if the event loop is not measured. */
  sample(elapsedMs: number): WorkSample | undefined {
    if (this.readBusyMs === undefined) return undefined
    this.endRequest()
    const busyMs = this.readBusyMs()
    this.busyMs = WORK_DECAY * (this.busyMs + Math.min(elapsedMs, busyMs - this.lastBusyMs))
    this.lastBusyMs = busyMs
    this.elapsedMs = WORK_DECAY * (this.elapsedMs + elapsedMs)
    this.total *= WORK_DECAY
    this.saved *= WORK_DECAY
    this.misdirected *= WORK_DECAY
    for (const range of this.ranges.values()) this.decay(range)
    const utilization = this.busyMs / this.elapsedMs
    const load = Math.min(1, utilization * (1 + this.saved / Math.max(1, this.total)))
    const perPrice = load / Math.max(1, this.total)
    const explained = Math.min(1, (SLOWNESS_MAX * this.total) / Math.max(1, 1000 * this.busyMs))
    const ranges = Array.from(this.ranges.values(), ({ leader: { replica }, partitions }) => {
      return { key: replica.key, topic: replica.topic, partitions }
    })
    return {
      utilization,
      load,
      misdirected: this.misdirected * perPrice,
      scale: { perPrice, explained },
      ranges,
    }
  }

  private decay({ runtime, leader, partitions }: MeteredRange): void {
    for (const [partition, work] of partitions) {
      addWork(work, work, WORK_DECAY - 1)
      if (work.parts + work.streamed < 1) partitions.delete(partition)
    }
    const { status, range } = leader.replica
    const isLed = status === 'live' && runtime.leaderOf(range.firstPartition) === leader
    if (!isLed || partitions.size === 0) this.ranges.delete(leader)
  }

  private rangeOf(runtime: TopicRuntime, partition: number): MeteredRange | undefined {
    const leader = runtime.leaderOf(partition)
    if (leader === undefined) return undefined
    let range = this.ranges.get(leader)
    if (range === undefined) {
      range = { runtime, leader, partitions: new Map() }
      this.ranges.set(leader, range)
    }
    return range
  }

  private addPart(
    range: MeteredRange | undefined,
    partition: number,
    price: number,
    continuesRequest: boolean,
  ): void {
    this.total += price
    if (range !== undefined) workOf(range, partition).parts += price
    if (continuesRequest) {
      if (range !== this.range) this.range = undefined
      this.first = Math.min(this.first, partition)
      this.last = Math.max(this.last, partition)
      this.parts += price
      return
    }
    this.endRequest()
    this.total += REQUEST
    this.range = range
    this.first = partition
    this.last = partition
    this.parts = price
  }
}

function workOf({ partitions }: MeteredRange, partition: number): PartitionWork {
  let work = partitions.get(partition)
  if (work === undefined) {
    work = noWork()
    partitions.set(partition, work)
  }
  return work
}
