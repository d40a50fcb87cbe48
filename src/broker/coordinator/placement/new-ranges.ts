// Initial replica placement for new ranges. The algorithm is in core/placement.

import type { Placement } from '../../../core/metadata/types.ts'
import { NO_LOAD } from '../../../core/placement/load-table.ts'
import type { RecentPlacements } from '../../../core/placement/recent-placements.ts'
import { placeSegment } from '../../../core/placement/segment-placement.ts'
import { BrokerCondition } from '../../../model/cluster/condition.ts'
import { type OnServer, onePerServer, serverId } from '../../../model/cluster/servers.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { NodeRole } from '../../../model/topic/metadata.ts'
import type { BrokerOptions } from '../../common/options.ts'
import type { NodeLoad } from '../../metadata/segment-load.ts'
import type { CoordinatorClient } from '../../range/types.ts'
import type { SeenBroker } from '../types.ts'
import { seenBroker } from './eligibility.ts'

export interface BrokerLocation extends OnServer {
  readonly hostLabel: string
  readonly rackLabel: string
  /** Degraded or draining, and used only for lack of others. */
  readonly isSubstitute?: boolean
}

/**
 * The eligible brokers, and substitutes up to a total of `least` servers. Without `status`, stopping and
 * degraded brokers and full disks are included.
 */
export function eligibleLocations(
  options: Pick<BrokerOptions, 'nodeId' | 'server' | 'hostLabel' | 'rackLabel' | 'boot' | 'others'>,
  nodes: ReadonlyMap<NodeId, { readonly role: NodeRole }>,
  status?: Pick<CoordinatorClient, 'conditionOf'>,
  least: number = 0,
): readonly BrokerLocation[] {
  const { nodeId, server, hostLabel, rackLabel, boot } = options
  const own: SeenBroker = { node: nodeId, server, hostLabel, rackLabel, boot, alive: true }
  const brokers = [own, ...options.others().map(seenBroker)].map((broker) => {
    const known = status?.conditionOf(broker.node)
    // A broker that has just joined may be known to neither the coordinator nor the registry here.
    const condition = new BrokerCondition({
      health: !broker.alive ? 'dead' : known?.isDegraded === true ? known.health : 'healthy',
      role: nodes.get(broker.node)?.role ?? 'member',
      isSuspect: broker.suspect === true,
      isStopping: known?.isStopping === true,
      isFull: known?.isFull === true,
    })
    return { condition, isSubstitute: condition.isSubstitute, ...broker }
  })
  const eligible = brokers.filter(({ condition }) => condition.mayHold('open', false))
  const servers = onePerServer(eligible, serverId)
  if (servers.length >= least) return eligible
  const substitutes = brokers
    .filter(({ isSubstitute }) => isSubstitute)
    .sort((a, b) => Number(a.condition.isLeaving) - Number(b.condition.isLeaving))
  const added = onePerServer([...servers, ...substitutes], serverId).slice(servers.length, least)
  return [...eligible, ...added]
}

/**
 * Chooses replicas, leader first, for each new range. Each choice adds `weight` to the load seen by
 * the next.
 */
export function placeRanges(
  ranges: number,
  replicas: number,
  locations: readonly BrokerLocation[],
  loadOf: (node: NodeId) => NodeLoad,
  salt: string,
  weight: number = 1,
): readonly (readonly NodeId[])[] {
  const brokers = new Map(
    locations.map(({ node, server, hostLabel: host, rackLabel: rack, isSubstitute }) => [
      node,
      // A substitute leads only if no other broker can.
      {
        node,
        server,
        host,
        rack,
        ...loadOf(node),
        ...(isSubstitute === true && { led: Infinity }),
      },
    ]),
  )
  return Array.from({ length: ranges }, (_, range) => {
    const nodes = placeSegment([...brokers.values()], { count: replicas, salt: `${salt}/${range}` })
    for (const [at, node] of nodes.entries()) {
      const broker = brokers.get(node)
      if (broker === undefined) continue
      const led = broker.led + (at === 0 ? weight : 0)
      brokers.set(node, { ...broker, held: broker.held + weight, led })
    }
    return nodes
  })
}

/** Like `placeRanges`, where `loadOf` is only as recent as the brokers' reports. */
export function placeByReports(
  ranges: number,
  replicas: number,
  locations: readonly BrokerLocation[],
  loadOf: (node: NodeId) => NodeLoad,
  salt: string,
  recent: RecentPlacements,
): readonly (readonly NodeId[])[] {
  const nodes = locations.map(({ node }) => node)
  const loads = recent.adjust({ of: (node) => ({ ...NO_LOAD, ...loadOf(node) }) }, nodes, salt)
  const placed = placeRanges(
    ranges,
    replicas,
    locations,
    (node) => loads.of(node),
    salt,
    nodes.length,
  )
  for (const chosen of placed)
    recent.record(undefined, { replicas: chosen, rate: 0, rotates: false })
  return placed
}

/** Like `placeRanges`, for at most one range per broker. */
export function placeWithDistinctLeaders(
  ranges: number,
  replicas: number,
  locations: readonly BrokerLocation[],
  salt: string,
): readonly (readonly NodeId[])[] {
  const brokers = locations.map(({ node, server, hostLabel: host, rackLabel: rack }) => {
    return { node, server, host, rack, held: 0, led: 0 }
  })
  return Array.from({ length: ranges }, (_, range) =>
    placeSegment(brokers, {
      count: replicas,
      first: brokers[range]?.node,
      salt: `${salt}/${range}`,
    }),
  )
}

/** Counts placements that are proposed but not committed, so that concurrent creations spread. */
export class PendingPlacements {
  private readonly loads = new Map<NodeId, NodeLoad>()

  /** Each pending range counts `weight` times. */
  addTo(node: NodeId, { held, led }: NodeLoad, weight: number = 1): NodeLoad {
    const pending = this.loads.get(node)
    return { held: held + weight * (pending?.held ?? 0), led: led + weight * (pending?.led ?? 0) }
  }

  /** Counts the placements until their proposal settles. */
  track<T>(placements: readonly Placement[], proposal: Promise<T>): Promise<T> {
    this.count(placements, 1)
    return proposal.finally(() => this.count(placements, -1))
  }

  private count(placements: readonly Placement[], change: number): void {
    for (const { replicas } of placements) {
      for (const [at, node] of replicas.entries()) {
        const load = this.addTo(node, { held: change, led: at === 0 ? change : 0 })
        if (load.held === 0) this.loads.delete(node)
        else this.loads.set(node, load)
      }
    }
  }
}
