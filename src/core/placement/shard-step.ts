// Shard rebalancing: computes the next Raft membership change towards a shard's target members.
// Every step keeps a live quorum, and the next is computed after it commits.
//
//   1. Add missing members as learners and promote them when they have caught up.
//   2. Remove a surplus voter after each promotion. A leader transfers leadership first.
//   3. Transfer leadership to the preferred leader.
//
// A dead or draining voter without a successor stays, because removing it would not improve
// availability. Only a broker that `mustLeave` is dropped without a successor.

import type { Members } from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'

export interface ShardRules {
  /** The target replica count, which may exceed the number of brokers. */
  readonly replicationFactor: number
  /** How many voters may share a zone. */
  readonly perZone: number
  readonly alive: (node: NodeId) => boolean
  /** Empty if the broker has none. */
  readonly zoneOf: (node: NodeId) => string
  /** Whether the broker loses its vote even without a successor. */
  readonly mustLeave: (node: NodeId) => boolean
}

export interface ShardFacts extends ShardRules {
  readonly members: Members
  /** This broker, which leads the shard. */
  readonly self: NodeId
  /** The target members, preferred leader first. */
  readonly target: readonly NodeId[]
  /** A slow or partly reachable broker keeps its votes, but one with a lower penalty leads. */
  readonly penaltyOf?: (node: NodeId) => number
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
  // A surplus voter may give its zone half of the votes, so it goes before the next one comes.
  const steps = [...removal(facts)]
  const mayPromote = steps.length === 0 && (voters.length > 1 || learners.length > 1)
  for (const node of learners) {
    if (!target.includes(node)) steps.push({ kind: 'remove', node })
    else if (mayPromote && facts.alive(node)) steps.push({ kind: 'promote', node })
  }
  if (learners.length < LEARNERS_MAX) {
    for (const node of target) {
      if (isNew(members, node) && facts.alive(node)) steps.push({ kind: 'add-learner', node })
    }
  }
  if (steps.length === 0) steps.push(...leaderTransfers(facts))
  return steps
}

function isNew({ voters, learners }: Members, node: NodeId): boolean {
  return !voters.includes(node) && !learners.includes(node)
}

function removal(facts: ShardFacts): readonly ShardStep[] {
  const { members, target, self, alive, zoneOf, mustLeave } = facts
  const { voters } = members
  const isOversized = voters.length > facts.replicationFactor
  const hasTarget = target.every((node) => voters.includes(node))
  const isCrowded = (node: NodeId): boolean =>
    zoneOf(node) !== '' &&
    voters.filter((other) => zoneOf(other) === zoneOf(node)).length > facts.perZone
  const surplus = voters
    .filter((node) => !target.includes(node) && (isOversized || (hasTarget && mustLeave(node))))
    .sort(
      (a, b) =>
        Number(isCrowded(b)) - Number(isCrowded(a)) ||
        Number(alive(a)) - Number(alive(b)) ||
        Number(mustLeave(b)) - Number(mustLeave(a)) ||
        Number(a === self) - Number(b === self),
    )
    .find((node) => canRemove(facts, node))
  if (surplus === undefined) return []
  return surplus === self ? leaderTransfers(facts) : [{ kind: 'remove', node: surplus }]
}

/** Whether removal keeps a live quorum, and tolerance of one more (undetected) failure. */
function canRemove(facts: ShardFacts, removed: NodeId): boolean {
  const { voters } = facts.members
  const left = voters.filter((node) => node !== removed)
  const tolerance = faultTolerance(facts, left)
  if (tolerance < 0) return false
  // A bare quorum is enough if an operator asked for the removal or all others are alive.
  if (facts.mustLeave(removed) || left.every((node) => facts.alive(node))) return true
  return tolerance >= Math.min(1, faultTolerance(facts, voters))
}

/** How many more voters can fail without losing the quorum. */
function faultTolerance(facts: ShardFacts, voters: readonly NodeId[]): number {
  const alive = voters.filter((node) => facts.alive(node)).length
  return alive - (Math.floor(voters.length / 2) + 1)
}

export function leaderTransfers(facts: ShardFacts): readonly ShardStep[] {
  const { members, target, self, penaltyOf = () => 0 } = facts
  const leaders = target.filter((node) => members.voters.includes(node) && facts.alive(node))
  const [best] = leaders.toSorted((a, b) => penaltyOf(a) - penaltyOf(b))
  if (best === undefined || best === self) return []
  return [{ kind: 'hand-over', node: best }]
}
