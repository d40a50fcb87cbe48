// Brokers with scripted conditions, for the state machines that place replicas.

import type { OpenCandidates } from '../../src/core/segment/reconciler-types.ts'
import {
  BrokerCondition,
  type BrokerFacts,
  type Brokers,
} from '../../src/model/cluster/condition.ts'
import type { NodeId } from '../../src/model/ids.ts'

/** Healthy members on servers of their own, except as `factsOf` says. */
export function brokersWith(
  factsOf: (node: NodeId) => Partial<BrokerFacts>,
  nodes: readonly NodeId[] = [],
): Brokers {
  const conditionOf = (node: NodeId): BrokerCondition =>
    new BrokerCondition({ health: 'healthy', role: 'member', ...factsOf(node) })
  return {
    conditionOf,
    nodes: () => nodes,
    serverOf: (node) => node,
    coresOf: (node) => [node],
    members: () => nodes.filter((node) => !conditionOf(node).isLeaving).length,
    stableSince: () => Number.POSITIVE_INFINITY,
  }
}

/** A planned roll keeps its replicas and its leader. */
export const WITHOUT_BALANCING: Pick<OpenCandidates, 'stripe' | 'balanceLeader'> = {
  stripe: () => [],
  balanceLeader: (replicas) => replicas,
}
