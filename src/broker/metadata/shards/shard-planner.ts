// Decides which brokers should vote in each shard.
//
//   live brokers (SWIM), registry (shard 0) ─> ring ─> target voters per shard
//
// A failed broker stays on the ring for a grace period, because most return and moving is costly.

import { serverOf } from '../../../core/metadata/servers.ts'
import type { ClusterView } from '../../../core/metadata/types.ts'
import { drainsKeepVotes, votersPerZone } from '../../../core/metadata/voters.ts'
import type { ShardRules } from '../../../core/placement/shard-step.ts'
import { ledBy, type RingNode, shardPlan } from '../../../model/cluster/ring.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'

export interface ShardPlannerOptions {
  readonly shards: { readonly count: number }
  readonly vnodes: number
  /** How long a broker may be down before it is replaced. */
  readonly replaceMs: number
  /**
   * This broker, if it keeps shard 0 once elected. Other brokers need not agree, because only a
   * shard's leader acts on its target.
   */
  readonly stickyLeader?: NodeId | undefined
  /** From shard 0. */
  readonly registry: Pick<ClusterView, 'nodes' | 'cluster'>
}

export interface Plan {
  readonly ring: readonly NodeId[]
  /** By shard. The arrays stay the same until the plan changes. */
  readonly targets: readonly (readonly NodeId[])[]
  readonly rules: ShardRules
}

export class ShardPlanner {
  private readonly options: ShardPlannerOptions
  /** Brokers seen recently. `absentSince` is undefined while the broker is alive. */
  private readonly seen = new Map<NodeId, { broker: RingNode; absentSince: number | undefined }>()
  private cached: { readonly inputs: string; readonly plan: Plan } | undefined

  constructor(options: ShardPlannerOptions) {
    this.options = options
  }

  updateLiveness(brokers: readonly RingNode[], now: number): void {
    const { registry, replaceMs } = this.options
    const present = new Set(brokers.map(({ node }) => node))
    for (const broker of brokers) this.seen.set(broker.node, { broker, absentSince: undefined })
    for (const [node, seen] of this.seen) {
      if (present.has(node)) continue
      seen.absentSince ??= now
      const isReplaced = registry.nodes.get(node)?.replacedBy !== undefined
      if (isReplaced || now - seen.absentSince > replaceMs) this.seen.delete(node)
    }
  }

  isAlive(node: NodeId): boolean {
    const seen = this.seen.get(node)
    return seen !== undefined && seen.absentSince === undefined
  }

  /** Whether the plan would change if all brokers appeared. */
  lacksBrokers(voters: number): boolean {
    const { registry } = this.options
    for (const [node, { role, replacedBy }] of registry.nodes) {
      if (role === 'member' && replacedBy === undefined && !this.seen.has(node)) return true
    }
    return this.perZone(voters) !== votersPerZone(registry, voters)
  }

  private perZone(voters: number): number {
    return votersPerZone(this.options.registry, voters, (node) => !this.seen.has(node))
  }

  plan(voters: number): Plan {
    const { shards, vnodes, registry, stickyLeader } = this.options
    const ring = Array.from(this.seen.values(), ({ broker }) => broker)
      .filter(({ node }) => registry.nodes.get(node)?.role === 'member')
      .sort((a, b) => (a.node < b.node ? -1 : 1))
    const perZone = this.perZone(voters)
    const inputs = JSON.stringify([voters, perZone, ring])
    if (inputs === this.cached?.inputs) return this.cached.plan
    const plan: Plan = {
      ring: ring.map(({ node }) => node),
      targets: shardPlan(ring, shards.count, voters, vnodes, perZone).map((holders, shard) =>
        shard === CLUSTER_SHARD && stickyLeader !== undefined
          ? ledBy(stickyLeader, holders, ring)
          : holders,
      ),
      rules: {
        replicationFactor: voters,
        perZone: perZone ?? voters,
        alive: (node) => this.isAlive(node),
        zoneOf: (node) => registry.nodes.get(node)?.profile?.zone ?? '',
        serverOf: (node) => serverOf(registry.nodes, node),
        mustLeave(node) {
          const role = registry.nodes.get(node)?.role
          return role === 'removed' || (role === 'draining' && !drainsKeepVotes(registry))
        },
      },
    }
    this.cached = { inputs, plan }
    return plan
  }
}
