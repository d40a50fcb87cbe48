// Plans the children of a split or merge: their numbers, partitions and replicas.

import { substitutes } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Candidates, ReplicaPolicy } from './reconciler-types.ts'
import { withoutSiblings } from './siblings.ts'

/** A range to be sealed, with its open segment. */
export interface Parent extends Child {
  readonly attempt: number
  readonly leader: NodeId
}

export interface Child {
  readonly range: number
  readonly segment: number
  readonly firstPartition: number
  readonly endPartition: number
  /** Leader first. */
  readonly replicas: readonly NodeId[]
}

/** Parents and children are in partition order. */
export type ResizePlan =
  | {
      readonly kind: 'split'
      readonly parents: readonly [Parent]
      readonly children: readonly [Child, Child]
    }
  | {
      readonly kind: 'merge'
      readonly parents: readonly [Parent, Parent]
      readonly children: readonly [Child]
    }

/** The child of a split that leaves the parent's leader, and its replicas. */
export interface MovedChild {
  readonly side: 'left' | 'right'
  readonly replicas: readonly NodeId[]
}

interface PlanContext {
  readonly nextRange: number
  readonly policy: ReplicaPolicy
  readonly candidates: Candidates
}

/** One child keeps the parent's leader. The other, by default the right, gets another one if possible. */
export function planSplit(
  parent: Parent,
  at: number,
  context: PlanContext,
  moved?: MovedChild,
): ResizePlan {
  const { firstPartition, endPartition } = parent
  const { nextRange: range } = context
  const segment = parent.segment + 1
  const left = { range, segment, firstPartition, endPartition: at }
  const right = { range: range + 1, segment, firstPartition: at, endPartition }
  const same = withMinimum(sameReplicas(parent, context), context)
  const other = withMinimum(
    moved === undefined ? otherReplicas(parent, context) : sameReplicas(moved, context),
    context,
  )
  const movesLeft = moved?.side === 'left'
  return {
    kind: 'split',
    parents: [parent],
    children: [
      { ...left, replicas: movesLeft ? other : same },
      { ...right, replicas: movesLeft ? same : other },
    ],
  }
}

export function planMerge(left: Parent, right: Parent, context: PlanContext): ResizePlan {
  const child = {
    range: context.nextRange,
    segment: Math.max(left.segment, right.segment) + 1,
    firstPartition: left.firstPartition,
    endPartition: right.endPartition,
    replicas: withMinimum(sameReplicas(left, context), context),
  }
  return { kind: 'merge', parents: [left, right], children: [child] }
}

function withMinimum(
  replicas: readonly NodeId[],
  { policy, candidates }: PlanContext,
): readonly NodeId[] {
  if (replicas.length >= policy.minInsyncReplicas) return replicas
  const all = [...replicas, ...substitutes(candidates)]
  return withoutSiblings(candidates, all).slice(0, policy.minInsyncReplicas)
}

function sameReplicas(
  { replicas }: Pick<Child, 'replicas'>,
  context: PlanContext,
): readonly NodeId[] {
  const count = Math.min(replicas.length, context.policy.replicationFactor)
  return context.candidates.pick(count, replicas, replicas[0])
}

function otherReplicas({ replicas, leader }: Parent, context: PlanContext): readonly NodeId[] {
  const { candidates, policy } = context
  // An under-replicated parent may have lost a broker that is not yet declared dead. Its own
  // replicas are known to work.
  if (replicas.length < policy.replicationFactor) {
    return candidates.pick(replicas.length, replicas, replicas[1])
  }
  const [other] = candidates.pick(policy.replicationFactor, [], undefined, new Set([leader]))
  return candidates.pick(policy.replicationFactor, [], other)
}
