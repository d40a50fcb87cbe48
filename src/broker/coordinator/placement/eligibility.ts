// The rule for which brokers may hold a replica. Topic creation, rolls, repair and the balancer
// all use it.

import type { NodeId } from '../../../model/ids.ts'
import type { NodeRole } from '../../../model/topic/metadata.ts'
import type { PeerInfo } from '../../common/options.ts'
import type { SeenBroker } from '../types.ts'

export interface BrokerStatus {
  roleOf(node: NodeId): NodeRole | undefined
  isStopping(node: NodeId): boolean
  isFull(node: NodeId): boolean
  isDegraded(node: NodeId): boolean
}

export function seenBroker(peer: PeerInfo): SeenBroker {
  const { nodeId: node, server, hostLabel, rackLabel, state, boot } = peer
  const suspect = state === 'suspect'
  const alive = state === 'alive' || suspect
  return { node, server, hostLabel, rackLabel, alive, suspect, hasLeft: state === 'left', boot }
}

/**
 * Live members that are not stopping and have disk space. A suspect broker gets no new replica,
 * but stays eligible if it is one of the `current` replicas. A degraded one gets only sealed segments.
 */
export function eligibleBrokers(
  brokers: readonly SeenBroker[],
  status: BrokerStatus,
  current: readonly NodeId[] = [],
  state: 'open' | 'sealed' = 'open',
): readonly SeenBroker[] {
  return brokers.filter(({ node, alive, suspect }) => {
    if (!alive || status.roleOf(node) !== 'member' || status.isStopping(node)) return false
    if (state === 'open' && status.isDegraded(node)) return false
    // A sealed segment does not grow, so an existing replica may stay on a full disk.
    if (current.includes(node)) return state === 'sealed' || !status.isFull(node)
    return suspect !== true && !status.isFull(node)
  })
}

/** The degraded and then the draining brokers that can take an open segment for which there are too few others. */
export function substituteBrokers(
  brokers: readonly SeenBroker[],
  status: BrokerStatus,
): readonly SeenBroker[] {
  const usable = brokers.filter(
    ({ node, alive }) => alive && !status.isStopping(node) && !status.isFull(node),
  )
  return [
    ...usable.filter(({ node }) => status.roleOf(node) === 'member' && status.isDegraded(node)),
    ...usable.filter(({ node }) => status.roleOf(node) === 'draining'),
  ]
}
