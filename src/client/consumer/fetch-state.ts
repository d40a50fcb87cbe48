// Per-partition fetch state and the choice of the next replica: a redirect target if any, otherwise
// the nearest replica of the open segment. Recently failed brokers are skipped.

import type { EastGuardError } from '../../base/errors.ts'
import type { Backoff } from '../../base/timing.ts'
import { redirectIn, redirects, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Locality } from '../network/cluster.ts'
import { addressName, type Replica, routeTo, type TopicRoute } from '../network/route.ts'
import { FailedBrokers, sortByLocality } from './replica-selection.ts'
import type { Session } from './session.ts'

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
  readonly turn: number
  readonly avoided: FailedBrokers
  session: Session | undefined
  /** Bytes received but not yet dequeued. */
  queuedBytes: number
  openedAtMs: number
  /** The high watermark reported by the current replica; Infinity until it reports one. */
  knownEnd: number
  /** Redirect targets, tried before the replicas of the open segment. */
  redirectTargets: readonly Replica[]
  /** Broker switches since data was last received. */
  hops: number
  /** The current replica may not be the preferred one. */
  away: boolean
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

export function newFetchState<P extends ReadPartition>(state: P, firstTurn: number): FetchState<P> {
  return {
    state,
    turn: firstTurn + state.partition,
    avoided: new FailedBrokers(),
    session: undefined,
    queuedBytes: 0,
    openedAtMs: Infinity,
    knownEnd: Infinity,
    redirectTargets: [],
    hops: 0,
    away: false,
    retryState: undefined,
  }
}

type AnyFetchState = FetchState<ReadPartition>

/** Whether the partition may have records that have not been fetched. */
export function isBehind({ state, session, knownEnd }: AnyFetchState): boolean {
  if (state.paused) return false
  if (state.end !== Infinity) return state.fetchOffset < state.end
  return session === undefined || state.fetchOffset < knownEnd
}

/** Picks the next replica. Undefined if none is known; any broker can then redirect. */
export function chooseReplica(
  route: TopicRoute,
  reading: AnyFetchState,
  near: Locality,
  nowMs: number,
): Replica | undefined {
  const { partition } = reading.state
  const asked = sortByLocality(reading.redirectTargets, near, reading.turn).find(
    (replica) => !reading.avoided.has(replica, nowMs),
  )
  if (asked !== undefined) {
    reading.away = true
    return asked
  }
  reading.redirectTargets = []
  const replicas = sortByLocality(routeTo(route, partition).replicas, near, reading.turn)
  const chosen = replicas.find((replica) => !reading.avoided.has(replica, nowMs)) ?? replicas[0]
  reading.away = chosen !== replicas[0]
  return chosen
}

/** The address of the preferred replica; undefined if it failed recently. */
export function preferredBroker(
  route: TopicRoute,
  { state: { partition }, turn, avoided }: AnyFetchState,
  near: Locality,
  nowMs: number,
): string | undefined {
  const [best] = sortByLocality(routeTo(route, partition).replicas, near, turn)
  return best === undefined || avoided.has(best, nowMs) ? undefined : addressName(best.address)
}

/** Whether any replica has not failed recently. */
export function hasOther(route: TopicRoute, reading: AnyFetchState, nowMs: number): boolean {
  const replicas = [...reading.redirectTargets, ...routeTo(route, reading.state.partition).replicas]
  return replicas.some((replica) => !reading.avoided.has(replica, nowMs))
}

/** The redirect targets in `error`. Ignores a NOT_LEADER that is older than the route. */
export function redirectTargetsOf(
  route: TopicRoute,
  reading: AnyFetchState,
  from: string,
  error: EastGuardError,
): readonly Replica[] {
  if (!redirects(error.code)) return []
  const { segment, brokers } = redirectIn(error)
  const known = routeTo(route, reading.state.partition).segment
  const behind = segment !== SEGMENT_UNKNOWN && segment < known
  if (error.code === 'NOT_LEADER' && behind) return []
  return brokers
    .filter(({ address }) => addressName(address) !== from)
    .map(({ nodeId, address }) => {
      const replica = route.brokers.get(addressName(address))
      return (
        replica ?? { nodeId, nodeNumber: 0, address, hostLabel: '', rackLabel: '', gone: false }
      )
    })
}
