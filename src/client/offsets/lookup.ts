// Offset lookup: the earliest or latest offset, or the first record at or after a timestamp.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError, ERRORS, type ErrorCode } from '../../base/errors.ts'
import { Backoff, type Deadline, sleep } from '../../base/timing.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { LogRange } from '../../model/topic/partitions.ts'
import type { Address } from '../../ports/streams.ts'
import {
  AT_EARLIEST,
  AT_LATEST,
  type ListedOffset,
  listOffsets,
  listRecordEnds,
  listUncommittedOffsets,
  resumeSearch,
} from '../../wire/native/records.ts'
import type { Redirecting } from '../../wire/native/redirect.ts'
import type { IsolationLevel, OffsetAt, PartitionOffset } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { mostInformative } from '../network/failures.ts'
import { addressName, inRequests, routeTo, type TopicRoute } from '../network/route.ts'
import { unreachableError } from '../network/unreachable-error.ts'

/** Returns offsets in the order of `partitions`. Retries retriable errors until the deadline. */
export async function offsetsAt(
  cluster: Cluster,
  topic: TopicRoute,
  partitions: readonly number[],
  at: OffsetAt,
  deadline: Deadline,
  isolation: IsolationLevel = 'read-committed',
): Promise<PartitionOffset[]> {
  const query = { at: atNumber(at), isolation }
  const offsets = await lookUpOffsets(cluster, topic, partitions, query, deadline)
  return offsets.map(({ partition, offset, timestamp }) => ({ partition, offset, timestamp }))
}

/** Where a read begins. A time is searched past open transactions, whose records may precede it. */
export function startsAt(
  cluster: Cluster,
  topic: TopicRoute,
  partitions: readonly number[],
  at: OffsetAt,
  deadline: Deadline,
  isolation: IsolationLevel = 'read-committed',
): Promise<PartitionOffset[]> {
  if (typeof at === 'string' || isolation === 'read-uncommitted')
    return offsetsAt(cluster, topic, partitions, at, deadline, isolation)
  const query = { at: atNumber(at), isolation: 'read-uncommitted' } as const
  return lookUpOffsets(cluster, topic, partitions, query, deadline)
}

export interface FoundOffset extends PartitionOffset {
  /** For a high watermark: the offset before the transaction markers that precede it. */
  readonly recordsEnd?: number | undefined
}

/** The high watermarks, in the order of `partitions`. */
export function highWatermarks(
  cluster: Cluster,
  topic: TopicRoute,
  partitions: readonly number[],
  deadline: Deadline,
): Promise<FoundOffset[]> {
  const query = { at: AT_LATEST, isolation: 'read-uncommitted' } as const
  return lookUpOffsets(cluster, topic, partitions, query, deadline)
}

/** By partition of one topic: the end before trailing transaction markers, where a broker can tell. */
export async function recordEndsOf(
  cluster: Cluster,
  all: readonly TopicPartition[],
  deadline: Deadline,
): Promise<Map<number, number>> {
  const ends = new Map<number, number>()
  for (const partitions of inRequests(all)) {
    const found = await cluster.call('listing offsets', listRecordEnds, { partitions }, deadline)
    for (const [i, { partition }] of partitions.entries()) {
      const end = found.partitions[i]
      if (end !== undefined && end.error === undefined) ends.set(partition, end.offset)
    }
  }
  return ends
}

/** Where the log begins and ends, as its leader knows it. */
export async function logRange(
  cluster: Cluster,
  topic: TopicRoute,
  partition: number,
  deadline: Deadline,
  isolation: IsolationLevel = 'read-committed',
): Promise<LogRange> {
  const [earliest = -1, latest = -1] = await Promise.all(
    (['earliest', 'latest'] as const).map(async (at) => {
      const [result] = await offsetsAt(cluster, topic, [partition], at, deadline, isolation)
      return result?.offset ?? -1
    }),
  )
  return { earliest, latest }
}

export const OFFSET_RESET = 'the consumer offset was out of range and has been reset'

function atNumber(at: OffsetAt): number {
  if (at === 'earliest') return AT_EARLIEST
  if (at === 'latest') return AT_LATEST
  if (!Number.isSafeInteger(at.timestampMs) || at.timestampMs < 0) {
    const message = `timestampMs is ${String(at.timestampMs)}; a whole number from 0 is allowed`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }
  return at.timestampMs
}

interface Answer {
  readonly partitions: readonly (ListedOffset & { readonly recordsEnd?: number })[]
}

interface Query {
  readonly at: number
  readonly isolation: IsolationLevel
  /** Use 'read-committed' with a broker that knows nothing else. */
  readonly mayFallBack?: boolean
}

/** The state of an offset lookup across retries. */
interface OffsetLookup {
  route: TopicRoute
  /** Partitions not yet resolved. */
  left: readonly number[]
  /** The most informative error so far. */
  lastError: EastGuardError | undefined
}

async function lookUpOffsets(
  cluster: Cluster,
  topic: TopicRoute,
  partitions: readonly number[],
  query: Query,
  deadline: Deadline,
): Promise<FoundOffset[]> {
  const lookup: OffsetLookup = { route: topic, left: partitions, lastError: undefined }
  try {
    const found = await lookUpWithRetries(cluster, lookup, query, deadline)
    return partitions.map(
      (partition) => found.get(partition) ?? { partition, offset: -1, timestamp: -1 },
    )
  } catch (error) {
    if (!(error instanceof EastGuardError) || !error.retriable) throw error
    const { route, left, lastError } = lookup
    throw unreachableError(route, left[0] ?? 0, mostInformative(lastError, error))
  }
}

async function lookUpWithRetries(
  cluster: Cluster,
  lookup: OffsetLookup,
  query: Query,
  deadline: Deadline,
): Promise<Map<number, FoundOffset>> {
  const { ports, settings } = cluster
  const { at } = query
  const { name, topicId } = lookup.route.view
  const what = `listing offsets of '${name}'`
  const backoff = new Backoff(ports.random, settings.backoffMs, settings.backoffMaxMs)
  const results = new Map<number, FoundOffset>()
  const redirects = new Map(lookup.left.map((partition) => [partition, new RedirectHistory()]))
  for (;;) {
    const { route, left } = lookup
    const groups = [...byLeader(route, left, redirects)].flatMap(([leader, group]) =>
      inRequests(group).map((batch) => [leader, batch] as const),
    )
    const answers = await Promise.all(
      groups.map(async ([leader, group]): Promise<Answer> => {
        const partitions = group.map((partition) => {
          return { topicId, partition, at, fromSegment: redirects.get(partition)?.fromSegment ?? 0 }
        })
        if (query.isolation === 'read-uncommitted')
          return cluster.call(what, listUncommittedOffsets, { partitions }, deadline, leader)
        const resumed = at >= 0 && partitions.some(({ fromSegment }) => fromSegment > 0)
        return resumed
          ? cluster.call(what, resumeSearch, { partitions }, deadline, leader)
          : cluster.call(what, listOffsets, { partitions }, deadline, leader)
      }),
    )
    let failure: EastGuardError | undefined
    let further = false
    const retries: number[] = []
    for (const [i, answer] of answers.entries()) {
      const group = groups[i]?.[1] ?? []
      for (const [j, partition] of group.entries()) {
        const result = answer.partitions[j]
        if (result === undefined) {
          throw new EastGuardError('DECODE_FAILED', `${what}: partition ${partition} has no answer`)
        }
        if (result.error === undefined) {
          const { offset, timestamp, recordsEnd } = result
          results.set(partition, { partition, offset, timestamp, recordsEnd })
          continue
        }
        failure = failureOf(result.error, `${what}, partition ${partition}`)
        if (!failure.retriable) throw failure
        if (result.error === 'NOT_LEADER') cluster.onNotLeader(route)
        if (redirects.get(partition)?.follow(route, groups[i]?.[0], result) === true) further = true
        retries.push(partition)
      }
    }
    if (failure === undefined) return results
    lookup.left = retries
    if (further) {
      if (ports.clock.monotonic() < deadline.atMs) continue
      throw new EastGuardError('TIMEOUT', `${what}: the search timed out`)
    }
    lookup.lastError = mostInformative(lookup.lastError, failure)
    const restMs = backoff.next()
    if (ports.clock.monotonic() + restMs >= deadline.atMs) throw failure
    // A fail-over ends the back-off early.
    const pause = sleep(ports.clock, restMs, deadline.signal)
    const moved = cluster.newerRoute(route).then(async (newer) => newer ?? (await pause))
    await Promise.race([pause, moved])
    cluster.markRouteStale(route)
    lookup.route = await cluster.route(name, deadline, route)
    if (lookup.route.view.topicId !== topicId) {
      throw new EastGuardError('UNKNOWN_TOPIC', `the topic '${name}' was deleted and recreated`)
    }
  }
}

/** An unknown topic is retriable, as the broker may lag. The next route lookup detects deletion. */
function failureOf(code: ErrorCode, what: string): EastGuardError {
  if (code === 'DECODE_FAILED') {
    const reason =
      "the seek by time could not decode its batches within the broker's decompression limit"
    const hint =
      'seek in fewer partitions at once or start at an offset, and produce smaller batches'
    return new EastGuardError(code, `${what}: ${reason}`, { hint })
  }
  const message = `${what}: ${ERRORS[code].meaning}`
  const behind = code === 'UNKNOWN_TOPIC' || code === 'UNKNOWN_PARTITION'
  return new EastGuardError(code, message, behind ? { retriable: true } : {})
}

/** Groups partitions by redirect target, or else by leader. */
function byLeader(
  route: TopicRoute,
  partitions: readonly number[],
  redirects: ReadonlyMap<number, RedirectHistory>,
): Map<Address | undefined, number[]> {
  return groupBy(
    partitions,
    (partition) => redirects.get(partition)?.to ?? routeTo(route, partition).leader,
  )
}

/**
 * Follows the redirects of one partition's offset lookup. A search by timestamp visits the brokers
 * that store the partition's segments, oldest first:
 *
 *   A: "segment 3 is on B, C" ──> B, from 3: "segment 4 is on A, C" ──> A, from 4: the offset
 */
class RedirectHistory {
  /** The first segment not yet searched. */
  fromSegment: number = 0
  /** The next broker to query; undefined for the leader. */
  to: Address | undefined
  /** Brokers queried since `fromSegment` last advanced. */
  private readonly tried = new Set<string>()

  /** Picks the next broker after an error from `from`. Returns true if the search advanced. */
  follow(route: TopicRoute, from: Address | undefined, { error, redirect }: Redirecting): boolean {
    const { segment = 0, brokers = [] } = redirect ?? {}
    const further = error === 'NOT_REPLICA' && segment > this.fromSegment
    if (further) {
      this.fromSegment = segment
      this.tried.clear()
    }
    if (from !== undefined) this.tried.add(addressName(from))
    // Reuse the route's Address objects, because requests are grouped by object identity.
    const left = brokers
      .filter(({ address }) => !this.tried.has(addressName(address)))
      .map(
        ({ address }) =>
          route.brokers.get(addressName(address)) ?? { address, isDown: false, isSuspect: false },
      )
    this.to = (
      left.find(({ isDown, isSuspect }) => !isDown && isSuspect !== true) ?? left[0]
    )?.address
    if (this.to === undefined) this.tried.clear()
    return further
  }
}
