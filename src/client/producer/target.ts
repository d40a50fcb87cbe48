// Leader selection for a partition: the leader in the cached route or the target of a redirect,
// whichever has the higher segment number. Segment numbers only increase, like leader epochs, so a
// lagging broker can neither cause a redirect loop nor undo a redirect.
//
//   route: 7 at A ──batch──> A: "NOT_LEADER, 8 is at B" ──batch, immediately──> B
//   refreshed route: 7 at A is stale, so stay with B; 9 at C is newer, so switch to C

import type { EastGuardError } from '../../base/errors.ts'
import { redirectIn, SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Address } from '../../ports/streams.ts'
import { addressName, routeTo, type TopicRoute } from '../network/route.ts'
import type { Lane } from './sender.ts'

export interface Target {
  /** Undefined if the leader is unknown; any broker can then redirect. */
  readonly address: Address | undefined
  readonly segment: number
}

/** The target of a NOT_LEADER redirect. */
export interface Redirected {
  readonly address: Address
  readonly segment: number
  /** The route that the redirect overrides. */
  readonly overrides: TopicRoute
}

/** Redirects followed before backing off, which slows down redirect loops. */
const HOPS_BEFORE_BACKOFF = 3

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
