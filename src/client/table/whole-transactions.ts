// Finds out when a table has read all records of a transaction.
//
// A transaction of which the table has read a batch is committed, so all its batches lie below the
// high watermarks that are looked up afterwards. A round looks those up, and waits until the table has
// reached them. A partition may stop at another producer's open transaction. The round then reads past
// that one, only to see whether a transaction of the round has batches there.
//
//   partition 0   T U      │ high watermark        U is complete.
//   partition 1   (open) T │                       T needs partition 1 up to its batch.
//
// A transaction is known by its producer id and epoch. Under Kafka's older protocol, the next one has
// the same epoch and may stay open for long, so such a producer's transactions do not wait for batches
// behind an open one. Its markers show the protocol, because only the newer one raises the epoch.

import { appendTo, getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { type Deadline, deadlineIn, sleep, within } from '../../base/timing.ts'
import { batchEndOffset } from '../../model/batch/decode.ts'
import { baseOffset, isTransactional, producerEpoch, producerId } from '../../model/batch/header.ts'
import { isMarker } from '../../model/transaction/marker.ts'
import { AT_LATEST, listUncommittedOffsets } from '../../wire/native/records.ts'
import { uncommittedBatches } from '../consumer/feed.ts'
import type { ConsumerSettings } from '../consumer/settings.ts'
import type { Cluster } from '../network/cluster.ts'
import { routeTo, type TopicRoute } from '../network/route.ts'
import { type FoundOffset, highWatermarks, offsetsAt } from '../offsets/lookup.ts'
import type { TransactionBatch, Unit } from './pending-changes.ts'

/** Most open transactions end within this time, so a round reads past one only afterwards. */
const STALL_MS = 50

/** The transactional batches that follow an open transaction in one partition. */
interface Ahead {
  end: number
  readonly byProducer: Map<number, TransactionBatch[]>
}

export function transactionBatch(partition: number, batch: Uint8Array): TransactionBatch {
  return {
    producerId: producerId(batch),
    epoch: producerEpoch(batch),
    partition,
    offset: baseOffset(batch),
    endOffset: batchEndOffset(batch),
  }
}

/** The high watermarks, including those of partitions that are newer than the cached route. */
async function endsOfAll(
  cluster: Cluster,
  topic: string,
  deadline: Deadline,
): Promise<{ route: TopicRoute; found: FoundOffset[] }> {
  const endsIn = (route: TopicRoute): Promise<FoundOffset[]> =>
    highWatermarks(cluster, route, [...route.partitions.keys()], deadline)
  const cached = await cluster.route(topic, deadline)
  const [found, mayBeWider] = await Promise.all([
    endsIn(cached),
    mayHaveGrown(cluster, cached, deadline),
  ])
  if (!mayBeWider) return { route: cached, found }
  cluster.invalidateRoute(topic)
  const route = await cluster.route(topic, deadline)
  return { route, found: await endsIn(route) }
}

/** Asks for the partition after the last, because a whole route is too large for every round. */
async function mayHaveGrown(
  cluster: Cluster,
  route: TopicRoute,
  deadline: Deadline,
): Promise<boolean> {
  const { name, topicId } = route.view
  const partition = route.partitions.length
  const request = { partitions: [{ topicId, partition, at: AT_LATEST, fromSegment: 0 }] }
  const { leader } = routeTo(route, partition - 1)
  const what = `looking for new partitions of '${name}'`
  const answer = await cluster.call(what, listUncommittedOffsets, request, deadline, leader)
  return answer.partitions[0]?.error !== 'UNKNOWN_PARTITION'
}

export class WholeTransactions {
  /** By partition, the offsets that the current round waits for. */
  ends: ReadonlyMap<number, number> = new Map()
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly signal: AbortSignal
  private readonly onEnds: () => void
  private readonly positions: Record<number, number>
  private readonly ahead = new Map<number, Ahead>()
  /** The partitions that have not reached `ends`. */
  private readonly behind = new Set<number>()
  private onCaughtUp = (): void => {}

  constructor(
    cluster: Cluster,
    settings: ConsumerSettings,
    positions: Readonly<Record<number, number>>,
    signal: AbortSignal,
    onEnds: () => void,
  ) {
    this.cluster = cluster
    this.settings = settings
    this.positions = { ...positions }
    this.signal = signal
    this.onEnds = onEnds
  }

  positionOf(partition: number): number {
    return this.positions[partition] ?? 0
  }

  /** The table has shown the records before `position`, or has them pending. */
  onRead(partition: number, position: number): void {
    this.positions[partition] = position
    if (position >= (this.ahead.get(partition)?.end ?? Infinity)) this.ahead.delete(partition)
    if (position < (this.ends.get(partition) ?? Infinity)) return
    if (this.behind.delete(partition) && this.behind.size === 0) this.onCaughtUp()
  }

  /** Sets the `needs` of the units. The table's consumer limits how long a failure may last. */
  async runRound(units: readonly Unit[]): Promise<void> {
    const { ports, settings } = this.cluster
    while (units.some(({ transactions }) => transactions.length > 0)) {
      try {
        await this.reachEnds()
        for (const unit of units) unit.needs ??= await this.needsOf(unit)
        return
      } catch (error) {
        if (!(error instanceof EastGuardError) || !error.retriable) throw error
        await sleep(ports.clock, settings.backoffMaxMs, this.signal)
      }
    }
    for (const unit of units) unit.needs = new Map()
  }

  private async reachEnds(): Promise<void> {
    const { cluster, behind, signal } = this
    const { clock } = cluster.ports
    const deadline = () => deadlineIn(clock, cluster.settings.requestTimeoutMs, signal)
    const { route, found } = await endsOfAll(cluster, this.settings.topic, deadline())
    this.ends = new Map(found.map(({ partition, offset }) => [partition, offset]))
    behind.clear()
    for (const [partition, end] of this.ends)
      if (this.positionOf(partition) < end) behind.add(partition)
    this.onEnds()
    while (behind.size > 0) {
      const caughtUp = new Promise<void>((resolve) => (this.onCaughtUp = resolve))
      await within(clock, deadlineIn(clock, STALL_MS, signal), 'a round', caughtUp).catch(() => {})
      signal.throwIfAborted()
      if (behind.size === 0) return
      const stable = await offsetsAt(cluster, route, [...behind], 'latest', deadline())
      const stopped = stable.filter(
        ({ partition, offset }) => behind.has(partition) && this.positionOf(partition) >= offset,
      )
      await Promise.all(stopped.map(({ partition }) => this.readAhead(partition)))
      for (const { partition } of stopped) behind.delete(partition)
    }
  }

  private async readAhead(partition: number): Promise<void> {
    const ahead = getOrAdd(this.ahead, partition, () => ({
      end: this.positionOf(partition),
      byProducer: new Map(),
    }))
    const end = this.ends.get(partition) ?? 0
    for await (const batch of this.read(partition, ahead.end, end))
      if (isTransactional(batch) && !isMarker(batch))
        appendTo(ahead.byProducer, producerId(batch), transactionBatch(partition, batch))
    ahead.end = Math.max(ahead.end, end)
    // The table may have passed the earlier end meanwhile.
    if (this.positionOf(partition) < ahead.end) this.ahead.set(partition, ahead)
  }

  private async needsOf({ transactions }: Unit): Promise<Map<number, number>> {
    const needs = new Map<number, number>()
    for (const { batch } of transactions) {
      const unread = [...this.ahead.values()]
        .flatMap(({ byProducer }) => {
          return (
            byProducer.get(batch.producerId)?.findLast(({ epoch }) => epoch <= batch.epoch) ?? []
          )
        })
        .filter(({ partition, endOffset }) => this.positionOf(partition) < endOffset)
      if (unread.length === 0 || !(await this.hasOwnEpoch(batch))) continue
      for (const { partition, endOffset } of unread)
        needs.set(partition, Math.max(endOffset, needs.get(partition) ?? 0))
    }
    return needs
  }

  /** False too if the marker has been removed, since the transaction then ended long ago. */
  private async hasOwnEpoch(of: TransactionBatch): Promise<boolean> {
    try {
      for await (const batch of this.read(of.partition, of.endOffset, Number.MAX_SAFE_INTEGER))
        if (isMarker(batch) && producerId(batch) === of.producerId)
          return producerEpoch(batch) > of.epoch
    } catch (error) {
      if (!hasCode(error, 'OFFSET_OUT_OF_RANGE')) throw error
    }
    return false
  }

  private async *read(partition: number, offset: number, end: number): AsyncIterable<Uint8Array> {
    const { cluster, settings, signal } = this
    const range = { topic: settings.topic, partition, offset, highWatermark: end }
    if (offset < end) yield* uncommittedBatches(cluster, range, settings.prefetchBytes, signal)
  }
}
