// Convergence criteria [I14]: all live brokers see each other, shard members and leaders match the
// hash ring, removed brokers hold nothing, and drained ones only votes without a successor. The ring
// code is shared with production, so balance is checked separately.

import { shardPlan } from '../../model/cluster/ring.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import { REPLICAS, VNODES } from '../settings.ts'
import type { Described } from '../workloads/operator.ts'
import { exempt } from './exemptions.ts'
import type { LeaderView } from './shards.ts'

export interface Goal {
  /** Host of each live node. */
  readonly live: ReadonlyMap<NodeId, string>
  readonly roleOf: (node: NodeId) => NodeRole
}

/** Allowed deviation from the mean shard count: the larger of a fraction and a constant. */
const SHARE = exempt('uneven-shards', 0.2)
const FEW = 2

/** Describes the first shard placement that differs from the goal, if any. */
export function missingOfShards(goal: Goal, shards: readonly LeaderView[]): string | undefined {
  const members = [...goal.live].filter(([node]) => goal.roleOf(node) === 'member')
  const ring = members
    .map(([node, host]) => ({ node, hostLabel: host, rackLabel: '' }))
    .sort((a, b) => (a.node < b.node ? -1 : 1))
  const plan = shardPlan(ring, shards.length, REPLICAS, VNODES, REPLICAS)
  for (const [shard, { view, leader }] of shards.entries()) {
    const wanted = plan[shard] ?? []
    const { voters, learners } = view.members
    // Two voters tolerate no failure, so the second stays a learner until there is a third.
    const enough = wanted.length < REPLICAS && voters.length === 1 ? learners : []
    const missing = wanted.find((node) => !voters.includes(node) && !enough.includes(node))
    if (missing !== undefined) return `shard ${shard} has no replica on ${goal.live.get(missing)}`
    const surplus = [...voters, ...learners].find(
      (node) => !wanted.includes(node) && !mayStay(goal, wanted, node),
    )
    if (surplus !== undefined) {
      return `shard ${shard} still has a replica on ${goal.live.get(surplus) ?? `${surplus}, which is gone`}`
    }
    const [first] = wanted.filter((node) => voters.includes(node))
    if (leader !== first) return `shard ${shard} is led by ${goal.live.get(leader)}`
  }
  const nodes = members.map(([node]) => node)
  return nodes.length < REPLICAS ? undefined : unevenness(nodes, shards)
}

/** A dead or draining node stays a member if there is no replacement and it was not removed. */
function mayStay(goal: Goal, wanted: readonly NodeId[], node: NodeId): boolean {
  return (
    wanted.length < REPLICAS && goal.roleOf(node) !== 'removed' && exempt('voter-without-successor')
  )
}

function unevenness(members: readonly NodeId[], shards: readonly LeaderView[]): string | undefined {
  const led = members.map((node) => shards.filter(({ leader }) => leader === node).length)
  const held = members.map(
    (node) => shards.filter(({ view }) => view.members.voters.includes(node)).length,
  )
  // Replica counts have only an upper bound: with few shards, a broker may hold very few.
  for (const [what, counts, least] of [
    ['leads', led, 0],
    ['holds', held, Number.POSITIVE_INFINITY],
  ] as const) {
    const mean = counts.reduce((sum, count) => sum + count, 0) / counts.length
    const bound = Math.max(FEW, SHARE * mean)
    const peer = counts.find((count) => count > mean + bound || count < mean - bound - least)
    if (peer !== undefined) return `one broker ${what} ${peer} shards, and the mean is ${mean}`
  }
  return undefined
}

/** Describes the first error in a broker's cluster description, if any. */
export function missingOfView(goal: Goal, described: Described | undefined): string | undefined {
  if (described === undefined) return 'describe-cluster failed'
  const seen = described.brokers
    .filter(({ state }) => state === 'alive')
    .map(({ nodeId }) => nodeId)
  const absent = [...goal.live].find(([node]) => !seen.includes(node))
  if (absent !== undefined) return `it does not see ${absent[1]}`
  const unexpected = seen.find((node) => !goal.live.has(node))
  if (unexpected !== undefined) return `it sees ${unexpected}, which is gone`
  if (described.shardsLed !== described.shards)
    return `it knows leaders of ${described.shardsLed} shards`
  const members = [...goal.live.keys()].filter((node) => goal.roleOf(node) === 'member')
  for (const { nodeId, nodeNumber, role, shards, leads } of described.brokers) {
    const host = goal.live.get(nodeId)
    if (host === undefined) continue
    if (nodeNumber === 0) return `it does not know the number of ${host}`
    if (role !== goal.roleOf(nodeId)) return `it reports the wrong role for ${host}: ${role}`
    const mayVote = mayStay(goal, members, nodeId)
    if (role !== 'member' && ((shards > 0 && !mayVote) || leads > 0))
      return `it says that ${host} holds shards`
  }
  return undefined
}
