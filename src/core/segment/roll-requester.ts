// Roll requests: decides when the coordinator asks a healthy leader to end its segment.
//
//   urgent    a follower is dead or unfit, or a replica's disk is full
//   planned   an under-replicated segment can gain replicas, or a replica is draining or degraded
//
// No roll is requested unless a successor can open, because the request freezes the leader.

import { substitutes } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import { backoffDelayMs } from './broker-backoff.ts'
import type { Candidates, ReconcilerView } from './reconciler-types.ts'
import { withoutSiblings } from './siblings.ts'
import { NEW_BROKER_DELAY_MS, ROLL_REQUEST_BACKOFF_MS_MIN } from './timings.ts'
import type { EndReason, SegmentTiming } from './types.ts'

export interface RollReason {
  readonly why: EndReason
  readonly urgent: boolean
  /** A broker's graceful shutdown is waiting for this roll. */
  readonly awaited?: boolean
}

interface RollInput {
  readonly view: ReconcilerView
  readonly candidates: Candidates
  readonly unfitReplicas: ReadonlyMap<NodeId, EndReason>
  /** Brokers excluded because they failed recently. */
  readonly without: ReadonlySet<NodeId>
}

export interface FoundReason {
  readonly reason: RollReason | undefined
  /** A successor could open. */
  readonly possible: boolean
  /** The segment is healthy, and no live broker's back-off is pending. */
  readonly healthy: boolean
  readonly fault: string | undefined
  /** Since when the brokers have been as they are now. */
  readonly stableSinceMs: number
}

export function findRollReason(input: RollInput): FoundReason {
  const { view, candidates } = input
  const { replicas } = view.segment
  const { replicationFactor, minInsyncReplicas } = view.policy
  const [leader] = replicas
  const without = new Set([
    ...input.without,
    ...(leader ? candidates.conditionOf(leader).unreachable : []),
  ])
  const keep = replicas.filter(
    (node) => candidates.conditionOf(node).isAlive && !candidates.conditionOf(node).isHandingOver,
  )
  const next = candidates.pick(replicationFactor, keep, leader, without)
  const failure = failureReason(input)
  const min = Math.max(1, minInsyncReplicas)
  const isBlocked = failure !== undefined || replicas.length < minInsyncReplicas
  const possible =
    next.length >= min ||
    withoutSiblings(candidates, [...next, ...usableSubstitutes({ ...input, without }, isBlocked)])
      .length >= min
  const picked = possible ? Math.max(next.length, minInsyncReplicas) : next.length
  const reason = failure ?? placementReason(input, picked, possible)
  const underReplicated = replicas.length < replicationFactor
  return {
    reason,
    possible,
    stableSinceMs: candidates.stableSince(),
    healthy:
      reason === undefined &&
      replicas.every((node) => candidates.conditionOf(node).isAlive) &&
      ![...input.without].some((node) => candidates.conditionOf(node).isAlive),
    fault: underReplicated
      ? `under-replicated: on ${replicas.length} of ${replicationFactor} brokers`
      : reason !== undefined && !possible
        ? `too few brokers to roll the segment: ${reason.why}`
        : undefined,
  }
}

/**
 * A planned roll must improve on the segment: it may replace a draining broker with a degraded one,
 * but no substitute with one of its own kind.
 */
function usableSubstitutes(
  { view, candidates, without }: RollInput,
  isBlocked: boolean,
): readonly NodeId[] {
  const spare = substitutes(candidates)
  const { replicas } = view.segment
  const usable = spare.filter((node) => !without.has(node))
  const mustGo = (node: NodeId): boolean =>
    !spare.includes(node) &&
    (candidates.conditionOf(node).isHandingOver || candidates.conditionOf(node).isFull)
  if (isBlocked || replicas.some(mustGo)) return usable
  const isDrain = replicas.some((node) => candidates.conditionOf(node).isHandingOver)
  return isDrain ? usable.filter((node) => !candidates.conditionOf(node).isHandingOver) : []
}

function failureReason({ view, candidates, unfitReplicas }: RollInput): RollReason | undefined {
  for (const node of view.segment.replicas.slice(1)) {
    const unfit = unfitReplicas.get(node)
    if (unfit !== undefined) return { why: unfit, urgent: true }
    if (!candidates.conditionOf(node).isAlive) return { why: 'follower-failed', urgent: true }
  }
  return undefined
}

function placementReason(
  { view, candidates }: RollInput,
  picked: number,
  possible: boolean,
): RollReason | undefined {
  const { replicas } = view.segment
  if (replicas.some((node) => candidates.conditionOf(node).isHandingOver)) {
    const awaited = replicas.some((node) => candidates.conditionOf(node).isStopping)
    return { why: 'drained', urgent: false, awaited }
  }
  // If no other broker has space, the segment stays open and resumes when space is freed.
  if (possible && replicas.some((node) => candidates.conditionOf(node).isFull)) {
    return { why: 'disk-full', urgent: true }
  }
  if (possible && replicas.some((node) => candidates.conditionOf(node).isDegraded))
    return { why: 'degraded', urgent: false }
  if (picked > replicas.length) return { why: 'under-replicated', urgent: false }
  return undefined
}

/** Repeats a roll request until the leader responds. Backs off after each time-out. */
export class RollRequester {
  private sinceMs: number | undefined
  private betterSinceMs: number | undefined
  private sentMs: number | undefined
  private failures = 0
  private afterMs = 0

  get isRequesting(): boolean {
    return this.sinceMs !== undefined
  }

  /** Ends the current request, because it was answered or is no longer needed. */
  done(): void {
    this.sinceMs = undefined
    this.sentMs = undefined
  }

  /** Returns the reason to send if a request is due. `mayBegin` is the concurrency limit. */
  next(
    found: FoundReason,
    nowMs: number,
    timing: SegmentTiming,
    mayBegin: (reason: RollReason) => boolean,
  ): EndReason | 'unanswered' | undefined {
    const reason = this.dueReason(found, nowMs)
    if (reason === undefined || !found.possible || nowMs < this.afterMs) {
      this.sinceMs = undefined
      return undefined
    }
    if (!this.isRequesting && !mayBegin(reason)) return undefined
    this.sinceMs ??= nowMs
    if (nowMs - this.sinceMs >= timing.frozenTimeoutMs) {
      this.done()
      this.afterMs = nowMs + backoffDelayMs(++this.failures, ROLL_REQUEST_BACKOFF_MS_MIN)
      return 'unanswered'
    }
    if (this.sentMs !== undefined && nowMs - this.sentMs < timing.retryMs) return undefined
    this.sentMs = nowMs
    return reason.why
  }

  private dueReason({ reason, stableSinceMs }: FoundReason, nowMs: number): RollReason | undefined {
    if (reason?.why !== 'under-replicated') {
      this.betterSinceMs = undefined
      return reason
    }
    this.betterSinceMs ??= Math.min(nowMs, stableSinceMs)
    return nowMs - this.betterSinceMs >= NEW_BROKER_DELAY_MS ? reason : undefined
  }
}
