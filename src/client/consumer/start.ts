// Resolves a consumer's start offsets, also of added partitions, and with `stopAtEnd` its end offsets.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn, sleep } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import { outOfRange } from '../../model/topic/partitions.ts'
import type { OffsetAt, PartitionOffset } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TopicRoute } from '../network/route.ts'
import { logRange, startsAt } from '../offsets/lookup.ts'
import { endOffsets } from './end-offsets.ts'
import type { ConsumerSettings } from './settings.ts'
import { PARTITION_REFRESH_MS } from './timings.ts'

export interface Start {
  readonly partition: number
  readonly offset: number
  /** The offset to stop at; Infinity without `stopAtEnd`. */
  readonly end: number
  /** `onOffsetOutOfRange` has replaced the requested offset. */
  readonly isReset?: boolean
}

/** A fresh route. If it lacks a partition, the broker may be stale, so the answer is confirmed. */
async function routeFor(
  cluster: Cluster,
  topic: string,
  partitions: readonly number[],
  deadline: Deadline,
): Promise<TopicRoute> {
  const route = await cluster.freshRoute(topic, deadline)
  if (partitions.every((each) => each < route.partitions.length)) return route
  cluster.invalidateRoute(topic)
  return await cluster.freshRoute(topic, deadline)
}

/** A route that has this topic id and these partitions. Rejects with UNKNOWN_TOPIC if recreated. */
export async function pinnedRoute(
  cluster: Cluster,
  topic: string,
  topicId: TopicId,
  partitions: readonly number[],
  deadline: Deadline,
): Promise<TopicRoute> {
  const known = cluster.routeIfKnown(topic)
  if (known?.view.topicId === topicId && partitions.every((each) => each < known.partitions.length))
    return known
  const route = await routeFor(cluster, topic, partitions, deadline)
  if (route.view.topicId === topicId) return route
  throw new EastGuardError('UNKNOWN_TOPIC', `the topic '${topic}' was deleted and recreated`)
}

/**
 * Once the topic has been found, a partition that is unavailable is retried for
 * `unavailableTimeoutMs`, as it would be during the read.
 */
export async function resolveStart(
  cluster: Cluster,
  settings: ConsumerSettings,
  seeks: ReadonlyMap<number, number>,
  signal: AbortSignal,
): Promise<{ readonly route: TopicRoute; readonly starts: readonly Start[] }> {
  const { clock, log } = cluster.ports
  const { requestTimeoutMs, backoffMaxMs } = cluster.settings
  const { topic, partitions = [], idleTimeoutMs, unavailableTimeoutMs } = settings
  const untilMs = clock.monotonic() + Math.min(idleTimeoutMs, unavailableTimeoutMs)
  let attemptMs = Math.min(requestTimeoutMs, idleTimeoutMs)
  let route: TopicRoute | undefined
  for (;;) {
    const deadline = deadlineIn(clock, attemptMs, signal)
    const topicId = route?.view.topicId ?? settings.topicId
    try {
      route = await (topicId === undefined
        ? routeFor(cluster, topic, partitions, deadline)
        : pinnedRoute(cluster, topic, topicId, partitions, deadline))
      return { route, starts: await startOffsets(cluster, route, settings, deadline, seeks) }
    } catch (error) {
      attemptMs = Math.min(requestTimeoutMs, untilMs - clock.monotonic() - backoffMaxMs)
      const isRetriable = error instanceof EastGuardError && error.retriable
      if (!isRetriable || route === undefined || attemptMs < backoffMaxMs) throw error
      log.warn(`'${topic}' could not be read, still retrying: ${error.message}`, {
        code: error.code,
      })
      cluster.markRouteStale(route)
      await sleep(clock, backoffMaxMs, signal)
    }
  }
}

/** Yields the partitions that are added to the topic, from their beginning, until `signal` aborts. */
export async function* addedPartitions(
  cluster: Cluster,
  { topic, isolation }: ConsumerSettings,
  first: TopicRoute,
  signal: AbortSignal,
): AsyncIterable<{ readonly route: TopicRoute; readonly starts: readonly Start[] }> {
  const { clock } = cluster.ports
  let known = first.partitions.length
  while (!signal.aborted) {
    try {
      await sleep(clock, PARTITION_REFRESH_MS, signal)
      const deadline = deadlineIn(clock, cluster.settings.requestTimeoutMs, signal)
      // The known route stays usable if this lookup fails.
      const route = await cluster.route(topic, deadline, cluster.routeIfKnown(topic))
      const count = route.partitions.length - known
      if (route.view.topicId !== first.view.topicId || count <= 0) continue
      const added = Array.from({ length: count }, (_, i) => known + i)
      const offsets = await startsAt(cluster, route, added, 'earliest', deadline, isolation)
      known += count
      yield {
        route,
        starts: offsets.map(({ partition, offset }) => ({ partition, offset, end: Infinity })),
      }
    } catch (error) {
      // The fetcher meets and reports the faults that affect the read.
      if (!(error instanceof EastGuardError)) throw error
    }
  }
}

async function startOffsets(
  cluster: Cluster,
  route: TopicRoute,
  settings: ConsumerSettings,
  deadline: Deadline,
  seeks: ReadonlyMap<number, number>,
): Promise<Start[]> {
  const count = route.view.policy.partitions
  const partitions = settings.partitions ?? Array.from({ length: count }, (_, i) => i)
  for (const partition of partitions) {
    if (partition < count) continue
    const message = `topic '${settings.topic}' has no partition ${partition}, only ${count}`
    throw new EastGuardError('UNKNOWN_PARTITION', message)
  }
  const list = (of: readonly number[], at: OffsetAt): Promise<PartitionOffset[]> =>
    of.length === 0
      ? Promise.resolve([])
      : startsAt(cluster, route, of, at, deadline, settings.isolation)
  // Resolve the end offsets first. Start offsets that are looked up later are clamped to them.
  const ends = settings.stopAtEnd
    ? await endOffsets(cluster, route, settings, partitions, deadline)
    : undefined
  const { from } = settings
  let named: Readonly<Record<number, number>> = {}
  let otherwise: OffsetAt = 'earliest'
  if (from === 'earliest' || from === 'latest') otherwise = from
  else if ('timestampMs' in from) otherwise = from
  else if ('offset' in from) named = Object.fromEntries(partitions.map((p) => [p, from.offset]))
  else {
    named = from.offsets
    otherwise = from.otherwise ?? 'earliest'
  }
  if (seeks.size > 0) named = { ...named, ...Object.fromEntries(seeks) }
  const unnamed = partitions.filter((partition) => named[partition] === undefined)
  const found = byPartition(await list(unnamed, otherwise))
  const starts = partitions.map((partition) => {
    const end = ends?.get(partition)?.offset ?? Infinity
    const offset = named[partition] ?? Math.min(found.get(partition) ?? 0, end)
    return { partition, offset, end }
  })
  return Promise.all(starts.map((start) => within(start)))

  /** Applies `onOffsetOutOfRange` to a start past the end, which no fetch would detect. */
  async function within(start: Start): Promise<Start> {
    const { partition, offset, end } = start
    const { onOffsetOutOfRange } = settings
    if (offset <= end) return start
    if (offset <= (ends?.get(partition)?.highWatermark ?? end)) return { ...start, end: offset }
    if (onOffsetOutOfRange === 'error') {
      const range = await logRange(cluster, route, partition, deadline, settings.isolation)
      throw outOfRange(settings.topic, partition, offset, range)
    }
    const [entry] = await list([partition], onOffsetOutOfRange)
    return { partition, offset: Math.min(entry?.offset ?? end, end), end, isReset: true }
  }
}

function byPartition(offsets: readonly PartitionOffset[]): Map<number, number> {
  return new Map(offsets.map(({ partition, offset }) => [partition, offset]))
}
