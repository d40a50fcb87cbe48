// Decides when a leader that still responds must be replaced by fail-over. A planned roll needs the
// leader to finish its syncs and to send its state to the successor's replicas.

import { substitutes } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Candidates, ReconcilerView } from './reconciler-types.ts'
import { withoutSiblings } from './siblings.ts'

/** Whether a follower can do what the leader cannot. Otherwise a fence would only stop the writes. */
export function needsAnotherLeader(view: ReconcilerView, candidates: Candidates): boolean {
  const [leader, ...followers] = view.segment.replicas
  if (leader === undefined || canLead(leader, view, candidates)) return false
  return followers.some(
    (node) => candidates.conditionOf(node).isAlive && canLead(node, view, candidates),
  )
}

function canLead(node: NodeId, { policy }: ReconcilerView, candidates: Candidates): boolean {
  if (candidates.conditionOf(node).health === 'excluded') return false
  const unreachable = candidates.conditionOf(node).unreachable
  if (unreachable.size === 0) return true
  const members = candidates.pick(policy.minInsyncReplicas, [], undefined, unreachable)
  const spare = substitutes(candidates).filter((other) => !unreachable.has(other))
  return withoutSiblings(candidates, [...members, ...spare]).length >= policy.minInsyncReplicas
}
