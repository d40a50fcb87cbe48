// Per-partition fetch state and the choice of the next replica: a redirect target if any, otherwise
// the nearest replica of the open segment. Recently failed brokers are skipped.

import type { EastGuardError } from '../../base/errors.ts'
import type { Backoff } from '../../base/timing.ts'
import { redirectIn, redirects, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Locality } from '../network/cluster.ts'
import { addressName, type Replica, routeTo, type TopicRoute } from '../network/route.ts'
import type { FetchStream } from './fetch-stream.ts'
import { FailedBrokers, sortByLocality } from './replica-selection.ts'

/** The partition state that Feed shares with the fetcher. */
export interface ReadPartition {
  readonly partition: number
  readonly position: number
  fetchOffset: number
  readonly end: number
  readonly paused: boolean
  readonly epoch: number
}

export interface FetchState<P extends ReadPartition> {
  readonly state: P
  /** Round-robin index that breaks ties between equally near replicas. */
  readonly rotation: number
  readonly avoided: FailedBrokers
  stream: FetchStream | undefined
  /** Bytes received but not yet dequeued. */
  queuedBytes: number
  openedAtMs: number
  /** The high watermark reported by the current replica; Infinity until it reports one. */
  knownEnd: number
  /** Redirect targets, tried before the replicas of the open segment. */
  redirectTargets: readonly Replica[]
  /** The brokers that have refused the read since the last data or roll, least recent first. */
  refusedBy: readonly string[]
  /** Broker switches since data was last received. */
  hops: number
  /** The current replica may not be the preferred one. */
  offPreferred: boolean
  retryState: RetryState | undefined
}

interface RetryState {
  readonly sinceMs: number
  readonly backoff: Backoff
  /** The most informative error so far. */
  last: EastGuardError
  notBeforeMs: number
  backingOff: boolean
}

export function newFetchState<P extends ReadPartition>(state: P, rotation: number): FetchState<P> {
  return {
    state,
    rotation: rotation + state.partition,
    avoided: new FailedBrokers(),
    stream: undefined,
    queuedBytes: 0,
    openedAtMs: Infinity,
    knownEnd: Infinity,
    redirectTargets: [],
    refusedBy: [],
    hops: 0,
    offPreferred: false,
    retryState: undefined,
  }
}

type AnyFetchState = FetchState<ReadPartition>

/** Whether the partition may have records that have not been fetched. */
export function isBehind({ state, stream, knownEnd }: AnyFetchState): boolean {
  if (state.paused) return false
  if (state.end !== Infinity) return state.fetchOffset < state.end
  return stream === undefined || state.fetchOffset < knownEnd
}

/** Picks the next replica. Undefined if none is known; any broker can then redirect. */
export function chooseReplica(
  route: TopicRoute,
  fetchState: AnyFetchState,
  near: Locality,
  nowMs: number,
): Replica | undefined {
  const { partition } = fetchState.state
  // Two replicas that lack a segment name each other, so those that were not asked go first.
  const asked = ({ address }: Replica): number => fetchState.refusedBy.indexOf(addressName(address))
  const previous = sortByLocality(fetchState.redirectTargets, near, fetchState.rotation)
    .toSorted((a, b) => asked(a) - asked(b))
    .find((replica) => !fetchState.avoided.has(replica, nowMs))
  if (previous !== undefined) {
    fetchState.offPreferred = true
    return previous
  }
  fetchState.redirectTargets = []
  const replicas = sortByLocality(routeTo(route, partition).replicas, near, fetchState.rotation)
  const chosen = replicas.find((replica) => !fetchState.avoided.has(replica, nowMs)) ?? replicas[0]
  fetchState.offPreferred = chosen !== replicas[0]
  return chosen
}

/** The address of the preferred replica; undefined if it failed recently. */
export function preferredBroker(
  route: TopicRoute,
  { state: { partition }, rotation, avoided }: AnyFetchState,
  near: Locality,
  nowMs: number,
): string | undefined {
  const [best] = sortByLocality(routeTo(route, partition).replicas, near, rotation)
  return best === undefined || avoided.has(best, nowMs) ? undefined : addressName(best.address)
}

/** Whether any replica has not failed recently. */
export function hasOther(route: TopicRoute, fetchState: AnyFetchState, nowMs: number): boolean {
  const replicas = [
    ...fetchState.redirectTargets,
    ...routeTo(route, fetchState.state.partition).replicas,
  ]
  return replicas.some((replica) => !fetchState.avoided.has(replica, nowMs))
}

/** The redirect targets in `error`. Ignores a NOT_LEADER that is older than the route. */
export function redirectTargetsOf(
  route: TopicRoute,
  fetchState: AnyFetchState,
  from: string,
  error: EastGuardError,
): readonly Replica[] {
  if (!redirects(error.code)) return []
  const { segment, brokers } = redirectIn(error)
  const known = routeTo(route, fetchState.state.partition).segment
  const behind = segment !== SEGMENT_UNKNOWN && segment < known
  if (error.code === 'NOT_LEADER' && behind) return []
  return brokers
    .filter(({ address }) => addressName(address) !== from)
    .map(({ nodeId, address }) => {
      const replica = route.brokers.get(addressName(address))
      return (
        replica ?? { nodeId, nodeNumber: 0, address, hostLabel: '', rackLabel: '', isDown: false }
      )
    })
}

/** Whether a broker has accepted the partition's current stream. */
export function isOpen({ stream, openedAtMs }: AnyFetchState): boolean {
  return stream !== undefined && openedAtMs !== Infinity
}
