// Describes the voters of the shards that this broker leads, and the changes that it intends.

import { assert } from '../../base/assert.ts'
import { type ShardFacts, shardSteps } from '../../core/placement/shard-step.ts'
import { applyMembersChange } from '../../core/raft/members.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import { deferredShard, type ShardedLog } from './sharded-log.ts'
import type { ShardRebalancer } from './shards/shard-rebalancer.ts'
import type { VoterPlacement } from './types.ts'

export function voterPlacement(
  log: ShardedLog,
  rebalancer: ShardRebalancer,
  degraded: DegradedBrokers,
  self: NodeId,
  configuredVoters: number,
): VoterPlacement {
  const { shards } = log
  const coordinates = (shard: number): boolean =>
    shards.leads(shard) !== undefined && shards.holdsLease(shard) && !log.deferred.has(shard)
  const penaltyOf = (node: NodeId): number => degraded.penaltyOf(node)
  return {
    configuredVoters,
    registryLeader: () => shards.leaderOf(CLUSTER_SHARD)?.node,
    topicsOf: (shard) => log.topicsOf(shard),
    async reach(shard, index = Number.POSITIVE_INFINITY) {
      if (log.deferred.has(shard)) throw deferredShard(shard)
      if (log.appliedOf(shard) < index) await shards.readBarrier(shard)
    },
    announce: (shard) => shards.copies.viewSources.announceToAll(shard),
    confirmBrokersBy(responders) {
      rebalancer.responders = responders
    },
    outlook() {
      const { ring, targets, rules } = rebalancer.comingPlan()
      const led = targets.flatMap((target, shard) => {
        const view = coordinates(shard) ? shards.view(shard) : undefined
        if (view === undefined) return []
        const { members, settled } = view
        const facts = { members, self, target, penaltyOf, ...rules }
        const committed = shards.stateMachineOf(shard).members ?? members
        const hasSteps = target.length > 0 && shardSteps(facts).length > 0
        const stages = [
          ...(settled ? [] : [committed.voters]),
          members.voters,
          ...(hasSteps ? comingVoters(facts) : []),
        ]
        return { shard, index: log.appliedOf(shard), stages, isPlaced: settled && !hasSteps }
      })
      return { ring, voters: rules.replicationFactor, perZone: rules.perZone, shards: led }
    },
  }
}

/** The voters after each change that is still to come, if all brokers stay as they are. */
export function comingVoters(facts: ShardFacts): readonly (readonly NodeId[])[] {
  const [step] = shardSteps(facts)
  if (step === undefined) return []
  if (step.kind === 'hand-over') return comingVoters({ ...facts, self: step.node })
  const members = applyMembersChange(facts.members, step)
  assert(members !== undefined, 'a planned change fits the members')
  const later = comingVoters({ ...facts, members })
  return members.voters.length === facts.members.voters.length ? later : [members.voters, ...later]
}
