// Roll planning: chooses an open segment's end and successor, or reports what blocks the roll.

import { liveBrokers } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerBackoff } from './broker-backoff.ts'
import type { LeaderFaultDetector } from './leader-fault-detector.ts'
import type { OpenSegment } from './open-segment.ts'
import { isDamaged, type ReconcilerLog, reportUnavailable } from './reconciler-log.ts'
import type { OpenCandidates, ReconcilerView } from './reconciler-types.ts'
import { siblingsOf } from './siblings.ts'
import { planSuccessor, type SuccessorPlan } from './successor.ts'
import type { SegmentTiming } from './types.ts'

interface PlanningInput {
  readonly view: ReconcilerView
  readonly open: OpenSegment
  readonly candidates: OpenCandidates
  readonly avoided: BrokerBackoff
  readonly leaderFaults: LeaderFaultDetector
  readonly report: ReconcilerLog
  readonly timing: SegmentTiming
}

/** Returns undefined while no safe end is known. */
export function planEnd(known: PlanningInput, nowMs: number): SuccessorPlan | undefined {
  const { view, open, candidates, leaderFaults, report } = known
  const found = open.findEnd(candidates, nowMs, known.timing)
  if (found === undefined) return undefined
  if (found === 'unavailable') {
    reportUnavailable(report, open, candidates)
    return undefined
  }
  if (isDamaged(report, open, found)) {
    open.stuck = true
    return undefined
  }
  if (found.why === 'leader-failed' || found.why === 'follower-failed') avoidSilent(known, nowMs)
  const { end, gap } = found
  const plan = planSuccessor({
    view,
    candidates,
    ...found,
    // A tail is kept under the successor's number minus one, which after a gap is not this segment.
    tailFrom: gap === undefined ? Math.min(open.highWatermark, end) : end,
    without: unreliable(known, found.fromLeader, nowMs),
    distrusted: found.fromLeader && leaderFaults.isLeaderAtFault(open, candidates),
    canUseFullDisks: open.canUseFullDisks(nowMs),
    failedHolder: (node) => open.isUnreliableHolder(node),
  })
  return gap === undefined || 'tooFew' in plan ? plan : { gap, ...plan }
}

/**
 * The fault that cut off a replica may have cut off its replacement too. That broker could be staged
 * by the holder, but would not learn of the commit, so the successor would take no writes.
 */
function avoidSilent({ avoided, open, candidates }: PlanningInput, nowMs: number): void {
  const known = new Set([...open.replicas, ...avoided.excludedAt(nowMs)])
  for (const node of liveBrokers(candidates, ({ isSilent }) => isSilent))
    if (!known.has(node)) avoided.recordFailure(node, nowMs)
}

/**
 * In this order: the siblings of brokers that failed recently, since they may have failed too, those
 * brokers, and the ones that would join while they are still recovering.
 */
export function avoidedBrokers(
  { avoided, open, candidates }: Pick<PlanningInput, 'avoided' | 'open' | 'candidates'>,
  nowMs: number,
): Set<NodeId> {
  const failed = [...avoided.excludedAt(nowMs)]
  const siblings = siblingsOf(candidates, failed).filter((node) => !open.replicas.includes(node))
  const without = new Set([...siblings, ...failed])
  for (const node of liveBrokers(candidates, ({ isRecovering }) => isRecovering)) {
    if (!open.replicas.includes(node)) without.add(node)
  }
  return without
}

/**
 * Brokers to exclude: the avoided and recovering ones, those that have not answered the fence, and
 * the siblings of silent and dead replicas.
 */
function unreliable(known: PlanningInput, fromLeader: boolean, nowMs: number): ReadonlySet<NodeId> {
  const { avoided, open } = known
  const without = avoidedBrokers(known, nowMs)
  const { fencing, replicas } = open
  for (const node of liveBrokers(known.candidates, ({ isRecovering }) => isRecovering)) {
    if (fencing?.has(node) !== true) without.add(node)
  }
  const silent = replicas.filter((node) => !fromLeader && fencing?.has(node) === false)
  for (const node of silent) if (!without.has(node)) avoided.recordFailure(node, nowMs)
  const failed = replicas.filter(
    (node) => silent.includes(node) || !known.candidates.conditionOf(node).isAlive,
  )
  return new Set([...without, ...siblingsOf(known.candidates, failed), ...silent])
}
