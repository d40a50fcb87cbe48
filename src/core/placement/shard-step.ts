// Shard rebalancing: computes the next Raft membership change towards a shard's target members.
// Every step keeps a live quorum, and the next is computed after it commits.
//
//   1. Add missing members as learners and promote them when they have caught up.
//   2. Remove surplus voters, dead ones first. A leader transfers leadership first.
//   3. Transfer leadership to the preferred leader.
//
// A dead voter without a replacement stays, because it may return and removing it would not improve
// availability. Only drained or removed brokers are dropped without a replacement.

import type { Members } from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'

export interface ShardFacts {
  readonly members: Members
  /** This broker, which leads the shard. */
  readonly self: NodeId
  /** The target members, preferred leader first. */
  readonly target: readonly NodeId[]
  /** The target replica count, which may exceed the number of brokers. */
  readonly replicationFactor: number
  alive(node: NodeId): boolean
  /** Whether the broker is draining or removed. */
  isLeaving(node: NodeId): boolean
}

export type ShardStep =
  | { readonly kind: 'add-learner' | 'promote' | 'remove'; readonly node: NodeId }
  | { readonly kind: 'hand-over'; readonly node: NodeId }

/** A group of one grows by two at once, see Raft.change. */
const LEARNERS_MAX = 2

/** Returns candidate steps, best first. The caller runs the first one that Raft accepts. */
export function shardSteps(facts: ShardFacts): readonly ShardStep[] {
  const { members, target } = facts
  const { voters, learners } = members
  const steps: ShardStep[] = []
  for (const node of learners) {
    if (!target.includes(node)) steps.push({ kind: 'remove', node })
    else if (facts.alive(node)) steps.push({ kind: 'promote', node })
  }
  if (learners.length < LEARNERS_MAX) {
    for (const node of target) {
      if (isNew(members, node) && facts.alive(node)) steps.push({ kind: 'add-learner', node })
    }
  }
  if (target.every((node) => voters.includes(node))) steps.push(...removals(facts))
  if (steps.length === 0) steps.push(...leaderTransfers(facts))
  return steps
}

function isNew({ voters, learners }: Members, node: NodeId): boolean {
  return !voters.includes(node) && !learners.includes(node)
}

function removals(facts: ShardFacts): readonly ShardStep[] {
  const { members, target, replicationFactor, self } = facts
  const surplus = members.voters.filter((node) => !target.includes(node))
  const complete = target.length >= replicationFactor
  const removable = surplus.filter((node) => complete || facts.isLeaving(node))
  removable.sort((a, b) => Number(facts.alive(a)) - Number(facts.alive(b)))
  const steps: ShardStep[] = []
  for (const node of removable) {
    if (!canRemove(facts, node)) continue
    if (node !== self) steps.push({ kind: 'remove', node })
    else steps.push(...leaderTransfers(facts))
  }
  return steps
}

/** Whether removal keeps a live quorum, and tolerance of one more (undetected) failure. */
function canRemove(facts: ShardFacts, removed: NodeId): boolean {
  const { voters } = facts.members
  const left = voters.filter((node) => node !== removed)
  const tolerance = faultTolerance(facts, left)
  if (tolerance < 0) return false
  // A bare quorum is enough if an operator asked for the removal or all others are alive.
  if (facts.isLeaving(removed) || left.every((node) => facts.alive(node))) return true
  return tolerance >= Math.min(1, faultTolerance(facts, voters))
}

/** How many more voters can fail without losing the quorum. */
function faultTolerance(facts: ShardFacts, voters: readonly NodeId[]): number {
  const alive = voters.filter((node) => facts.alive(node)).length
  return alive - (Math.floor(voters.length / 2) + 1)
}

function leaderTransfers(facts: ShardFacts): readonly ShardStep[] {
  const { members, target, self } = facts
  const leaders = target.filter((node) => members.voters.includes(node) && facts.alive(node))
  const [best] = leaders
  if (best === undefined || best === self) return []
  return [{ kind: 'hand-over', node: best }]
}
