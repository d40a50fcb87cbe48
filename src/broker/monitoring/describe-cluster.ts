// Builds this broker's view of the cluster: brokers, metadata shards and range health.

import type { ClusterView } from '../../core/metadata/types.ts'
import { keptVotes } from '../../core/metadata/voters.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import { coreOf, countServers, serverId, serverOfPeer } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { DiskSpace } from '../../ports/disk.ts'
import { type BrokerOptions, isUp, type PeerInfo } from '../common/options.ts'
import { eligibleLocations } from '../coordinator/placement/new-ranges.ts'
import type { RangeAlert } from '../coordinator/types.ts'
import type { ReplicaIndex } from '../range/replica-index.ts'
import type { Liveness } from './health.ts'
import type { TopicTotals } from './topic-totals.ts'

type Described = DescribeClusterResponse['brokers'][number]
type Known = Pick<PeerInfo, 'displayName' | 'client' | 'state' | 'hostLabel' | 'rackLabel'>

interface ShardCounts {
  readonly total: number
  /** The shards that have a leader. */
  readonly led: readonly number[]
  readonly heldBy: ReadonlyMap<NodeId, number>
  readonly ledBy: ReadonlyMap<NodeId, number>
}

/** A registered broker that no running broker has seen: its address is unknown. */
const UNSEEN: Omit<Known, 'displayName' | 'rackLabel'> = {
  client: { host: '', port: 0 },
  state: 'dead',
  hostLabel: '',
}

export function describeCluster(
  options: BrokerOptions,
  state: ClusterView,
  totals: TopicTotals,
  space: DiskSpace,
  alerts: readonly RangeAlert[] = [],
  diskFull: (node: NodeId) => boolean = () => false,
  shards: ShardCounts = countShards(options, state),
): DescribeClusterResponse {
  const health = totals.read(livenessOf(options, state), alerts)
  return {
    clusterId: options.clusterId,
    shards: shards.total,
    // A shard whose ranges are missing from the totals must not let the cluster seem healthy.
    shardsLed: shards.led.filter((shard) => !totals.unreported.has(shard)).length,
    ...health,
    brokers: describeBrokers(options, state, shards, space, diskFull),
  }
}

/** Alerts for damaged local replicas, which the coordinator may not have reported yet. */
export function localDamageAlerts({ broken }: Pick<ReplicaIndex, 'broken'>): readonly RangeAlert[] {
  return Array.from(broken, ({ key, fault }) => ({
    key,
    text: `damaged here: ${fault?.message ?? ''}`,
  }))
}

export function livenessOf(options: BrokerOptions, state: ClusterView): Liveness {
  const peers = options.others().filter(isUp)
  const alive = new Set([options.nodeId, ...peers.map(({ nodeId }) => nodeId)])
  const usable = countServers(
    eligibleLocations(options, state.nodes, undefined, alive.size),
    serverId,
  )
  const servers = new Map([options, ...peers].map((peer) => [peer.nodeId, serverOfPeer(peer)]))
  const hasCores = new Set(servers.values()).size < servers.size
  return {
    alive,
    serverOf: hasCores ? (node) => servers.get(node) ?? node : undefined,
    usable,
  }
}

function describeBrokers(
  options: BrokerOptions,
  { nodes }: ClusterView,
  shards: ShardCounts,
  space: DiskSpace,
  diskFull: (node: NodeId) => boolean,
): readonly Described[] {
  const brokers = new Map<NodeId, Described>()
  const listed = knownBrokers(options, nodes)
  const hasCores = [...listed.keys()].some((node) => nodes.get(node)?.server !== undefined)
  for (const [nodeId, known] of listed) {
    const isSelf = nodeId === options.nodeId
    brokers.set(nodeId, {
      nodeNumber: nodes.get(nodeId)?.number ?? 0,
      role: nodes.get(nodeId)?.role ?? 'member',
      shards: shards.heldBy.get(nodeId) ?? 0,
      leads: shards.ledBy.get(nodeId) ?? 0,
      version: isSelf ? options.version : '',
      diskTotalBytes: isSelf ? space.totalBytes : 0,
      diskFreeBytes: isSelf ? space.freeBytes : 0,
      diskFull: diskFull(nodeId),
      nodeId,
      displayName: known.displayName,
      host: known.client.host,
      clientPort: known.client.port,
      hostLabel: known.hostLabel,
      rackLabel: known.rackLabel,
      state: known.state,
      ...(hasCores && coreOf(nodeId, nodes.get(nodeId)?.server)),
    })
  }
  return [...brokers.values()].sort((a, b) => a.nodeNumber - b.nodeNumber)
}

/**
 * A last known leader counts as none if it or half of its voters are dead or have left. The votes that
 * a draining broker keeps are left out, because scripts wait for its count to reach 0.
 */
export function countShards(options: BrokerOptions, registry: ClusterView): ShardCounts {
  const keptOf = keptVotes(registry, livenessOf(options, registry).alive)
  const gone = options.others().filter((peer) => !isUp(peer))
  const silent = new Set(gone.map(({ nodeId }) => nodeId))
  const shards = options.shards()
  const heldBy = new Map<NodeId, number>()
  const ledBy = new Map<NodeId, number>()
  const led: number[] = []
  for (const [shard, { members, leader: current, outgoingLeader }] of shards.entries()) {
    // A transfer of leadership is not an outage.
    const leader = current ?? outgoingLeader
    const kept = keptOf(members)
    for (const node of members) {
      if (node === leader || !kept.includes(node)) heldBy.set(node, (heldBy.get(node) ?? 0) + 1)
    }
    if (leader === undefined || silent.has(leader)) continue
    const missing = members.filter((node) => silent.has(node)).length
    if (missing > 0 && 2 * missing >= members.length) continue
    ledBy.set(leader, (ledBy.get(leader) ?? 0) + 1)
    led.push(shard)
  }
  return { total: shards.length, led, heldBy, ledBy }
}

function knownBrokers(
  options: BrokerOptions,
  nodes: ClusterView['nodes'],
): ReadonlyMap<NodeId, Known> {
  const { nodeId, displayName, advertised: client, hostLabel, rackLabel } = options
  const known = new Map<NodeId, Known>()
  known.set(nodeId, { displayName, client, state: 'alive', hostLabel, rackLabel })
  for (const peer of options.others()) if (!isDown(peer, nodes)) known.set(peer.nodeId, peer)
  // Gossip is not stored, so after a full restart only the metadata knows an absent broker.
  for (const [node, { role, profile }] of nodes) {
    if (known.has(node) || role === 'removed') continue
    known.set(node, { displayName: profile?.name ?? '', rackLabel: profile?.zone ?? '', ...UNSEEN })
  }
  return known
}

/** The client addresses of `nodes`, for redirects. Nodes with unknown addresses are omitted. */
export function reachable(
  options: BrokerOptions,
  nodes: readonly NodeId[],
): readonly RedirectBroker[] {
  const addresses = new Map([[options.nodeId, options.advertised]])
  for (const { nodeId, client } of options.others()) addresses.set(nodeId, client)
  return nodes.flatMap((nodeId) => {
    const address = addresses.get(nodeId)
    return address === undefined ? [] : [{ nodeId, address }]
  })
}

/** A stopped broker is still listed until an operator removes it, because it still holds shards. */
function isDown({ nodeId, state }: PeerInfo, nodes: ClusterView['nodes']): boolean {
  return state === 'left' && (nodes.get(nodeId)?.role ?? 'removed') === 'removed'
}
