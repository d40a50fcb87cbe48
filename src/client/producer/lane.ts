// The sending state of a partition, and the choice of its leader.
//
// Batches go to the leader in the cached route or the target of a redirect,
// whichever has the higher segment number. Segment numbers only increase, like leader epochs, so a
// lagging broker can neither cause a redirect loop nor undo a redirect.
//
//   route: 7 at A ──batch──> A: "NOT_LEADER, 8 is at B" ──batch, immediately──> B
//   refreshed route: 7 at A is stale, so stay with B; 9 at C is newer, so switch to C

import type { EastGuardError } from '../../base/errors.ts'
import type { Backoff } from '../../base/timing.ts'
import type { Acks } from '../../model/topic/policy.ts'
import { redirectIn, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Timer } from '../../ports/clock.ts'
import type { Address } from '../../ports/streams.ts'
import { addressName, routeTo, type TopicRoute } from '../network/route.ts'
import type { StallReporter } from '../network/stall-reporter.ts'
import type { PartitionQueue } from './partition-queue.ts'

export interface Target {
  /** Undefined if the leader is unknown; any broker can then redirect. */
  readonly address: Address | undefined
  readonly segment: number
}

/** The target of a NOT_LEADER redirect. */
interface Redirected {
  readonly address: Address
  readonly segment: number
  /** The route that the redirect overrides. */
  readonly overrides: TopicRoute
}

/** Redirects followed before backing off, which slows down redirect loops. */
const HOPS_BEFORE_BACKOFF = 3

/** The sender's state for one topic. */
export interface ProducerTopic {
  route: TopicRoute
  readonly acks: Acks
  /** The pending route refresh, if any. */
  refreshing: Promise<EastGuardError | undefined> | undefined
  /** `expired`: the last watch of the route brought no change, so the next begins with a lookup. */
  watch: 'none' | 'running' | 'expired'
  /** The topic was deleted, and possibly recreated under a new id. */
  deleted: boolean
  readonly stallReporter: StallReporter
  /** Lanes in back-off, each with its target when the back-off began. */
  readonly backingOff: Map<Lane, BackingOff>
}

interface BackingOff {
  readonly target: Target
  readonly timer: Timer
  /** Whether another leader could end it early. */
  readonly awaitsRoute: boolean
}

/** The sending state of one partition. */
export interface Lane {
  readonly queue: PartitionQueue
  readonly topic: ProducerTopic
  readonly backoff: Backoff
  listed: boolean
  /** In the producer's list of lanes whose open batch lingers. */
  lingering: boolean
  /** The size of the previous batch in bytes. */
  sizeHint: number
  /** A producer id request is in flight. */
  identifying: boolean
  identifiedBefore: boolean
  redirect: Redirected | undefined
  /** Redirects followed since the last batch that was stored. */
  hops: number
}

export function targetOf({ topic, queue, redirect }: Lane): Target {
  const { segment, leader } = routeTo(topic.route, queue.partition)
  const route = { address: leader, segment }
  if (redirect === undefined || redirect.segment > segment) return redirect ?? route
  const equal = redirect.segment === segment || redirect.segment === SEGMENT_UNKNOWN
  return equal && redirect.overrides === topic.route ? redirect : route
}

/** Whether `now` is a later segment with a different leader. */
export function hasMoved(now: Target, before: Target): boolean {
  if (now.segment <= before.segment || now.address === undefined) return false
  return before.address === undefined || addressName(now.address) !== addressName(before.address)
}

/** Applies a NOT_LEADER redirect. Returns true to retry immediately, false to back off. */
export function follow(lane: Lane, error: EastGuardError, from: Address): boolean {
  const { segment, brokers } = redirectIn(error)
  const address = brokers[0]?.address
  const now = targetOf(lane)
  // The redirect is empty or stale. A new leader may not know of its leadership yet.
  if (address === undefined || isOlder(segment, now.segment)) return false
  const to = addressName(address)
  if (to === addressName(from)) return false
  // An earlier in-flight batch has already received the same redirect.
  if (now.address !== undefined && to === addressName(now.address)) return true
  lane.redirect = { address, segment, overrides: lane.topic.route }
  lane.hops++
  return lane.hops <= HOPS_BEFORE_BACKOFF
}

function isOlder(segment: number, other: number): boolean {
  return segment !== SEGMENT_UNKNOWN && segment < other
}
