// Places the replicas of the ranges of a new topic, or of added partitions.

import { EastGuardError } from '../../base/errors.ts'
import type { Placement } from '../../core/metadata/types.ts'
import { RecentPlacements } from '../../core/placement/recent-placements.ts'
import { spreadsAsWidely } from '../../core/placement/zone-spread.ts'
import { countServers, serverId } from '../../model/cluster/servers.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { CHANGE_PREPARATION_MS } from '../../model/limits.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { CreateTopicRequest } from '../api/topics.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import { PEER_CONNECT_MS } from '../common/timings.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { reportIntervalMs } from '../coordinator/placement/load-reports.ts'
import {
  type BrokerLocation,
  eligibleLocations,
  PendingPlacements,
  placeByReports,
  placeRanges,
  placeWithDistinctLeaders,
} from '../coordinator/placement/new-ranges.ts'
import { hasAllTopics, type NodeLoad } from '../metadata/segment-load.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { findSilent } from './silent-brokers.ts'

export interface RangePlacerDeps {
  readonly metadata: MetadataLog
  readonly calls: Pick<PeerCalls, 'call'>
  readonly ports: Pick<BrokerPorts, 'clock'>
  readonly wallClocks: Pick<WallClocks, 'latest'>
}

export type BrokerStatus = Pick<CoordinatorClient, 'conditionOf' | 'loadOf'>

interface NewRanges {
  readonly topicId: TopicId
  readonly ranges: number
  readonly policy: TopicPolicy
  readonly requested: CreateTopicRequest['replicas']
  readonly system?: boolean
  /** When the broker began to serve the request, on the monotonic clock. */
  readonly beganMs: number
}

export class RangePlacer {
  private readonly options: BrokerOptions
  private readonly parts: RangePlacerDeps
  private readonly brokers: BrokerStatus
  private readonly pending = new PendingPlacements()
  private readonly recent = new RecentPlacements()

  constructor(options: BrokerOptions, parts: RangePlacerDeps, brokers: BrokerStatus) {
    this.options = options
    this.parts = parts
    this.brokers = brokers
  }

  /**
   * Places the ranges, and counts them as load until `propose` has settled. A range with one replica
   * cannot fail over, so its broker is pinged first, and another is chosen if it does not answer.
   */
  async place<T>(
    { topicId, ranges, policy, requested, system = false, beganMs }: NewRanges,
    propose: (placements: readonly Placement[]) => Promise<T>,
  ): Promise<T> {
    const { calls, ports } = this.parts
    const down: NodeId[] = []
    const choose = (): readonly Placement[] =>
      system
        ? this.systemPlacements(topicId, policy)
        : this.placements(topicId, ranges, policy, requested, down)
    const needsAnswer = !system && requested === undefined && policy.replicationFactor === 1
    const asked = new Set([this.options.nodeId])
    let chosen = choose()
    for (;;) {
      const leftMs = beganMs + CHANGE_PREPARATION_MS - ports.clock.monotonic()
      const unasked = new Set(
        chosen.flatMap(({ replicas }) => replicas).filter((node) => !asked.has(node)),
      )
      if (!needsAnswer || unasked.size === 0 || leftMs <= 0)
        return await this.pending.track(chosen, propose(chosen))
      for (const node of unasked) asked.add(node)
      const pings = findSilent(calls, unasked, Math.min(leftMs, PEER_CONNECT_MS))
      const found = await this.pending.track(chosen, pings)
      down.push(...found)
      if (found.length > 0) chosen = choose()
    }
  }

  locations(): readonly BrokerLocation[] {
    return eligibleLocations(this.options, this.parts.metadata.state.nodes)
  }

  /**
   * Excludes stopping and degraded brokers and full disks if enough others remain; missing replicas are added
   * later. Otherwise new topics could delay a graceful shutdown indefinitely.
   */
  private healthyLocations(
    leastReplicas: number,
    down: readonly NodeId[] = [],
  ): readonly BrokerLocation[] {
    const { nodes } = this.parts.metadata.state
    const isUp = ({ node }: BrokerLocation): boolean => !down.includes(node)
    const healthy = eligibleLocations(this.options, nodes, this.brokers, leastReplicas).filter(isUp)
    return countServers(healthy, serverId) >= leastReplicas
      ? healthy
      : this.locations().filter(isUp)
  }

  /** Brokers in `requested` that cannot take a replica now are left out, and replaced later. */
  placements(
    topicId: TopicId,
    ranges: number,
    policy: TopicPolicy,
    requested?: CreateTopicRequest['replicas'],
    down: readonly NodeId[] = [],
  ): readonly Placement[] {
    const locations = this.healthyLocations(policy.minInsyncReplicas, down)
    if (requested !== undefined) {
      const usable = new Set(locations.map(({ node }) => node))
      return requested.map((nodes) => placeOn(nodes, usable, policy))
    }
    const { replicationFactor } = policy
    const answering = locations.filter(({ node }) => !this.brokers.conditionOf(node).isSilent)
    const areEnough =
      countServers(answering, serverId) >= replicationFactor &&
      spreadsAsWidely(answering, locations, replicationFactor)
    const nodes = this.placeByLoad(
      topicId,
      ranges,
      replicationFactor,
      areEnough ? answering : locations,
    )
    return nodes.map((chosen) => ({ replicas: chosen, token: '', stateDigest: '' }))
  }

  private placeByLoad(
    topicId: TopicId,
    ranges: number,
    replicas: number,
    locations: readonly BrokerLocation[],
  ): readonly (readonly NodeId[])[] {
    const { metadata, wallClocks } = this.parts
    const loadOf = (node: NodeId): NodeLoad => this.brokers.loadOf(node)
    if (!hasAllTopics(metadata, metadata.state.cluster?.shards ?? 0)) {
      this.recent.fade(wallClocks.latest(), reportIntervalMs(metadata.state))
      return placeByReports(ranges, replicas, locations, loadOf, topicId, this.recent)
    }
    // Every broker sees the same loads and may be making the same choice, so a pending range counts
    // once per broker.
    const load = (node: NodeId): NodeLoad =>
      this.pending.addTo(node, loadOf(node), locations.length)
    return placeRanges(ranges, replicas, locations, load, topicId)
  }

  /** The leaders of a system topic coordinate groups, so each broker leads a range, whatever its load. */
  private systemPlacements(topicId: TopicId, policy: TopicPolicy): readonly Placement[] {
    const locations = this.healthyLocations(policy.minInsyncReplicas)
    const leaders = locations.filter(({ isSubstitute }) => isSubstitute !== true).length
    const ranges = Math.min(policy.partitions, Math.max(1, leaders))
    const nodes = placeWithDistinctLeaders(ranges, policy.replicationFactor, locations, topicId)
    return nodes.map((chosen) => ({ replicas: chosen, token: '', stateDigest: '' }))
  }
}

function placeOn(
  nodes: readonly NodeId[],
  usable: ReadonlySet<NodeId>,
  { minInsyncReplicas }: TopicPolicy,
): Placement {
  const replicas = nodes.filter((node) => usable.has(node))
  if (replicas.length >= minInsyncReplicas) return { replicas, token: '', stateDigest: '' }
  const message = `only ${replicas.length} of the ${nodes.length} assigned brokers can take a replica, and the topic needs ${minInsyncReplicas}; the others are down, draining or full`
  throw new EastGuardError('NOT_ENOUGH_REPLICAS', message)
}
