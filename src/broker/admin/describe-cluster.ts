// Builds this broker's view of the cluster: brokers, metadata shards and range health.

import type { MetadataView } from '../../core/metadata/types.ts'
import type { DescribeClusterResponse } from '../../model/cluster-admin.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/redirect.ts'
import { userTopicCount } from '../../model/system-topics.ts'
import { isSystemTopic } from '../../model/topic-name.ts'
import type { DiskSpace } from '../../ports/disk.ts'
import type { BrokerOptions, PeerInfo } from '../common/options.ts'
import type { RangeAlert } from '../coordinator/types.ts'
import type { ReplicaIndex } from '../range/replica-index.ts'
import { healthOf, type Liveness } from './health.ts'
import { usablePlaces } from './placement.ts'

type Described = DescribeClusterResponse['brokers'][number]
type Known = Pick<
  Described,
  'nodeId' | 'displayName' | 'host' | 'clientPort' | 'state' | 'hostLabel' | 'rackLabel'
>

/** A registered broker that no running broker has seen: its name and address are unknown. */
const UNSEEN: Omit<Known, 'nodeId'> = {
  state: 'dead',
  displayName: '',
  host: '',
  clientPort: 0,
  hostLabel: '',
  rackLabel: '',
}

export function describeCluster(
  options: BrokerOptions,
  state: MetadataView,
  space: DiskSpace,
  troubles: readonly RangeAlert[] = [],
  diskFull: (node: NodeId) => boolean = () => false,
): DescribeClusterResponse {
  let ranges = 0
  let segments = 0
  for (const topic of state.topics.values()) {
    if (isSystemTopic(topic.name)) continue
    ranges += topic.active.length
    for (const range of topic.ranges) segments += range.segments.length
  }
  const shards = leaderships(options)
  return {
    clusterId: options.clusterId,
    topics: userTopicCount(state.topicsByName),
    ranges,
    segments,
    shards: shards.length,
    shardsLed: shards.filter(({ leader }) => leader !== undefined).length,
    ...healthOf(state, livenessOf(options, state), troubles),
    brokers: describeBrokers(options, state, space, diskFull),
  }
}

/** Alerts for damaged local replicas, which the coordinator may not have reported yet. */
export function localDamageAlerts({ unfit }: Pick<ReplicaIndex, 'unfit'>): readonly RangeAlert[] {
  return Array.from(unfit).flatMap(({ key, status, fault }) => {
    return status === 'broken' ? [{ key, text: `damaged here: ${fault?.message ?? ''}` }] : []
  })
}

function livenessOf(options: BrokerOptions, { nodes }: MetadataView): Liveness {
  const there = options.others().filter(({ state }) => state === 'alive' || state === 'suspect')
  const alive = new Set([options.nodeId, ...there.map(({ nodeId }) => nodeId)])
  return { alive: (node) => alive.has(node), usable: usablePlaces(options, nodes).length }
}

function describeBrokers(
  options: BrokerOptions,
  { nodes }: MetadataView,
  space: DiskSpace,
  diskFull: (node: NodeId) => boolean,
): readonly Described[] {
  const held = new Map<NodeId, number>()
  const led = new Map<NodeId, number>()
  for (const { members, leader } of leaderships(options)) {
    for (const node of members) held.set(node, (held.get(node) ?? 0) + 1)
    if (leader !== undefined) led.set(leader, (led.get(leader) ?? 0) + 1)
  }
  const whole = (known: Known): Described => ({
    nodeNumber: nodes.get(known.nodeId)?.number ?? 0,
    role: nodes.get(known.nodeId)?.role ?? 'member',
    shards: held.get(known.nodeId) ?? 0,
    leads: led.get(known.nodeId) ?? 0,
    version: '',
    diskTotalBytes: 0,
    diskFreeBytes: 0,
    diskFull: diskFull(known.nodeId),
    ...known,
  })
  const { nodeId, displayName, hostLabel, rackLabel, advertised, version } = options
  const { host, port: clientPort } = advertised
  const own = { nodeId, displayName, host, hostLabel, rackLabel, state: 'alive' } as const
  const brokers = [
    {
      ...whole({ ...own, clientPort }),
      version,
      diskTotalBytes: space.totalBytes,
      diskFreeBytes: space.freeBytes,
    },
    ...options
      .others()
      .filter((other) => !isGone(other, nodes))
      .map(
        ({
          nodeId: other,
          displayName: name,
          hostLabel: label,
          rackLabel: rack,
          state: how,
          client,
        }) =>
          whole({
            nodeId: other,
            displayName: name,
            hostLabel: label,
            rackLabel: rack,
            state: how,
            host: client.host,
            clientPort: client.port,
          }),
      ),
  ]
  // Gossip is not stored, so after a full restart only the metadata knows an absent broker.
  const listed = new Set(brokers.map((broker) => broker.nodeId))
  for (const [absent, { role }] of nodes) {
    if (listed.has(absent) || role === 'removed') continue
    brokers.push(whole({ ...UNSEEN, nodeId: absent }))
  }
  return brokers.sort((a, b) => a.nodeNumber - b.nodeNumber)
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

/** Shard members and leaders. A last known leader that is dead or has left counts as no leader. */
function leaderships(options: BrokerOptions): ReturnType<BrokerOptions['shards']> {
  const others = options.others().filter(({ state }) => state === 'dead' || state === 'left')
  const silent = new Set(others.map(({ nodeId }) => nodeId))
  return options
    .shards()
    .map(({ members, leader }) =>
      leader !== undefined && silent.has(leader)
        ? { members, leader: undefined }
        : { members, leader },
    )
}

/** A stopped broker is still listed until an operator removes it, because it still holds shards. */
function isGone({ nodeId, state }: PeerInfo, nodes: MetadataView['nodes']): boolean {
  return state === 'left' && (nodes.get(nodeId)?.role ?? 'removed') === 'removed'
}
