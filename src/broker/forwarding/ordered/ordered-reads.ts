// Keeps a consumer from getting the same records from a former leader and from the new one. After a
// metadata refresh, kafkajs and @platformatic/kafka fetch from the new leader without waiting for
// their fetch from the old one, and deliver both responses. So a new leader first asks the other
// brokers, and returns no records while one of them may be delivering that offset to the client.
// After a crash, @platformatic/kafka 2 sends its failed fetch to the new leader too, beside a new one.
// So a new leader returns no records the first time that a connection goes back to an earlier offset.

import { waitAtMost } from '../../../base/timing.ts'
import type { FetchLimits, ReadPosition, ReadSpan } from '../../api/records.ts'
import type { TopicRuntime } from '../../range/topic-runtime.ts'
import { DELIVERING, type DeliveryReport, type PossibleDelivery } from '../record-methods.ts'
import {
  DELIVERY_QUERY_TIMEOUT_MS,
  HELD_FETCH_WAIT_MS,
  READ_CATCH_UP_MS_MAX,
  RETRIED_FETCH_MS,
} from '../timings.ts'
import type { Connections } from './connections.ts'
import { afterSocketReads } from './drain-handler.ts'
import { mustWait, newHandover, pendingHandover } from './handover.ts'
import type { ConsumerConnection, Handover, OrderedDeps } from './types.ts'

const UNKNOWN_EPOCH = -1
const NO_REPORT: DeliveryReport = { rebalancedAgoMs: undefined, deliveries: [] }

interface Asked {
  readonly runtime: TopicRuntime
  readonly position: ReadPosition
  readonly handover: Handover
}

export class OrderedReads {
  private readonly deps: OrderedDeps
  private readonly connections: Connections

  constructor(deps: OrderedDeps, all: Connections) {
    this.connections = all
    this.deps = deps
    deps.calls.register(DELIVERING, async ({ client, positions }) => {
      await afterSocketReads(deps.clock)
      return this.report(client, positions)
    })
  }

  private report(client: number, positions: readonly ReadPosition[]): DeliveryReport {
    const { clock, runtimes } = this.deps
    const connections = this.connectionsOf(client)
    const nowMs = clock.monotonic()
    const delivering = new Set<ConsumerConnection>()
    const deliveries = positions.map((position) => {
      const runtime = connections.length > 0 ? runtimes.get(position.topicId) : undefined
      if (runtime === undefined) return undefined
      let latest: PossibleDelivery | undefined
      for (const connection of connections) {
        const found = connection.deliveries.find(runtime, position, nowMs)
        if (found === undefined) continue
        delivering.add(connection)
        if (latest === undefined || (found.answeredAgoMs ?? -1) < (latest.answeredAgoMs ?? -1))
          latest = found
      }
      return latest
    })
    // A long poll could outlast the caller's wait.
    for (const { input } of delivering) input.finishFetch()
    return { rebalancedAgoMs: this.rebalancedAgoMs(client), deliveries }
  }

  private connectionsOf(client: number): ConsumerConnection[] {
    return this.connections.ofClient(client).filter((each) => each.client === client)
  }

  private rebalancedAgoMs(client: number): number | undefined {
    const atMs = this.connectionsOf(client).reduce(
      (latest, { input }) => Math.max(latest, input.rebalancedAtMs()),
      -Infinity,
    )
    return atMs === -Infinity ? undefined : Math.round(this.deps.clock.monotonic() - atMs)
  }

  /** See RecordsApi.beginFetch. */
  async begin(id: object, positions: readonly ReadPosition[]): Promise<FetchLimits> {
    const { clock, runtimes } = this.deps
    const held = new Set<ReadPosition>()
    const limits = (): FetchLimits => ({
      held,
      waitMsMax: held.size > 0 ? HELD_FETCH_WAIT_MS : Infinity,
    })
    const connection = this.connections.get(id)
    if (connection === undefined) return limits()
    const { deliveries, input } = connection
    const asked: Asked[] = []
    const unled: Omit<Asked, 'handover'>[] = []
    const needsAsking = (runtime: TopicRuntime, position: ReadPosition): boolean => {
      const handover = pendingHandover(connection, runtime, position, clock.monotonic())
      if (handover !== undefined) asked.push({ runtime, position, handover })
      return handover !== undefined
    }
    deliveries.onFetch(clock.monotonic())
    for (const position of positions) {
      const runtime = runtimes.get(position.topicId)
      const isValid = Number.isSafeInteger(position.offset) && position.offset >= 0
      if (runtime === undefined || !isValid) continue
      const term = runtime.terms.of(position.partition)
      // No fetch of this topic can have failed at a leader before its first one.
      const movedAtMs = (term?.epoch === 1 ? undefined : term?.movedAtMs) ?? -Infinity
      if (
        clock.monotonic() - movedAtMs < RETRIED_FETCH_MS &&
        deliveries.holdsRepeat(runtime, position)
      )
        held.add(position)
      if (held.has(position) || needsAsking(runtime, position)) continue
      deliveries.add(runtime, position)
      if (runtime.leaderOf(position.partition) === undefined) unled.push({ runtime, position })
    }
    const isCurrent =
      unled.length === 0 || (await this.catchUp(unled.map(({ position }) => position)))
    for (const { runtime, position } of unled) {
      if (needsAsking(runtime, position) || isCurrent) continue
      // This broker may be the new leader without knowing it.
      const sinceMs = deliveries.askedSinceMs(runtime, position.partition)
      asked.push({
        runtime,
        position,
        handover: newHandover(UNKNOWN_EPOCH, position.offset, sinceMs),
      })
    }
    if (asked.length === 0) return limits()
    const askedMs = clock.monotonic()
    const reports = await this.ask(
      input.client(),
      asked.map(({ position }) => position),
    )
    const nowMs = clock.monotonic()
    const rebalancedAgoMs = Math.min(
      this.rebalancedAgoMs(input.client()) ?? Infinity,
      ...reports.map((report) => report.rebalancedAgoMs ?? Infinity),
    )
    let isGuess = false
    for (const [i, { runtime, position, handover }] of asked.entries()) {
      const others = reports.flatMap((report) => report.deliveries[i] ?? [])
      handover.isServed = !others.some((other) =>
        mustWait(handover, other, rebalancedAgoMs, askedMs, nowMs),
      )
      if (!handover.isServed) {
        held.add(position)
        continue
      }
      isGuess ||= others.length > 0
      handover.sinceMs = nowMs
      deliveries.add(runtime, position)
    }
    // If the consumer is still busy, it must not finish while this fetch waits for more bytes.
    return isGuess ? { held, waitMsMax: 0 } : limits()
  }

  end(id: object, spans: readonly ReadSpan[]): void {
    const deliveries = this.connections.get(id)?.deliveries
    if (deliveries === undefined) return
    for (const { topicId, partition, endOffset } of spans) {
      const runtime = this.deps.runtimes.get(topicId)
      if (runtime !== undefined) deliveries.onRecords(runtime, partition, endOffset)
    }
    deliveries.onAnswered(this.deps.clock.monotonic())
  }

  /** The client may know of a move to this broker that this broker has not applied yet. False after a time-out. */
  private async catchUp(positions: readonly ReadPosition[]): Promise<boolean> {
    const { clock, metadata } = this.deps
    const topicIds = new Set(positions.map(({ topicId }) => topicId))
    const barriers = Array.from(topicIds, (topicId) => metadata.readBarrier({ topicId }))
    let isInTime = false
    const settled = Promise.allSettled(barriers).then(() => {
      isInTime = true
    })
    await waitAtMost(clock, READ_CATCH_UP_MS_MAX, settled)
    return isInTime
  }

  /** A broker that does not answer counts as delivering nothing. */
  private ask(client: number, positions: readonly ReadPosition[]): Promise<DeliveryReport[]> {
    const { calls } = this.deps
    return Promise.all(
      this.deps
        .kafkaPeers()
        .map((node) =>
          calls
            .call(node, DELIVERING, { client, positions }, DELIVERY_QUERY_TIMEOUT_MS)
            .catch(() => NO_REPORT),
        ),
    )
  }
}
