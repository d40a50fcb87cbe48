// Replica placement candidates for a range's reconciler.

import { type PlacedBroker, placeSegment } from '../../core/placement/segment-placement.ts'
import type { Candidates } from '../../core/segment/reconciler-types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentLoad } from '../metadata/segment-load.ts'
import type { BrokerStatusTracker } from './broker-status-tracker.ts'

/** `salt` breaks ties, so that ranges spread over equally loaded brokers. */
export function candidatesFor(
  brokers: BrokerStatusTracker,
  load: SegmentLoad,
  salt: string,
  state: 'open' | 'sealed',
): Candidates {
  return {
    alive: (node) => brokers.isAlive(node),
    leaving: (node) => brokers.isLeaving(node) || (state === 'open' && brokers.isStopping(node)),
    stopping: (node) => brokers.isStopping(node),
    diskFull: (node) => brokers.isFull(node),
    members: () => brokers.members(),
    boot: (node) => brokers.boot(node),
    deadSince: (node) => brokers.deadSince(node),
    pick: (count, keep, first, without) => {
      // A sealed segment does not grow, so an existing replica may stay on a full disk.
      const hasRoom = (node: NodeId): boolean =>
        !brokers.isFull(node) || (state === 'sealed' && keep.includes(node))
      const placed: PlacedBroker[] = []
      for (const { node, hostLabel: host, rackLabel: rack } of brokers.healthy()) {
        if (without?.has(node) === true || !hasRoom(node)) continue
        const { held, led } = load.of(node)
        placed.push({ node, host, rack, held, led })
      }
      return placeSegment(placed, { count, keep, first, salt })
    },
  }
}
