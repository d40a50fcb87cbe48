// The rule for which brokers may hold a replica. Topic creation, rolls, repair and the balancer
// all use it.

import type { Brokers } from '../../../model/cluster/condition.ts'
import type { NodeId } from '../../../model/ids.ts'
import { isUp, type PeerInfo } from '../../common/options.ts'
import type { SeenBroker } from '../types.ts'

export function seenBroker(peer: PeerInfo): SeenBroker {
  const { nodeId: node, server, hostLabel, rackLabel, state, boot } = peer
  const alive = isUp(peer)
  const suspect = alive && state === 'suspect'
  return { node, server, hostLabel, rackLabel, alive, suspect, hasLeft: state === 'left', boot }
}

/** Those that may get a replica, or keep theirs if they are among the `current` ones. */
export function eligibleBrokers(
  brokers: Pick<Brokers, 'conditionOf'> & { all(): readonly SeenBroker[] },
  current: readonly NodeId[] = [],
  state: 'open' | 'sealed' = 'open',
): readonly SeenBroker[] {
  return brokers
    .all()
    .filter(({ node }) => brokers.conditionOf(node).mayHold(state, current.includes(node)))
}
