// A topic's routing table: the leader and replicas of each partition's open segment. Segment
// numbers only increase, so they show whether a route or a redirect (model/topic/redirect.ts) is newer.

import type { NodeId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import type { BrokerView, RangeIssue, RangeView, TopicView } from '../../model/topic/metadata.ts'
import { SEGMENT_UNKNOWN } from '../../model/topic/redirect.ts'
import type { Address } from '../../ports/streams.ts'

/** A broker's address and location. */
export interface Replica {
  readonly nodeId: NodeId
  /** The number shown by describe-cluster; 0 if unknown. */
  readonly nodeNumber: number
  readonly address: Address
  /** Labels are empty if unknown. */
  readonly hostLabel: string
  readonly rackLabel: string
  /** The broker is dead or has left, so it is tried last. */
  readonly isDown: boolean
  /** It is tried last too, but no error blames it: the broker that says so may be cut off itself. */
  readonly isSuspect?: boolean
}

export interface PartitionRoute {
  /** The open segment; SEGMENT_UNKNOWN if the metadata does not cover the partition. */
  readonly segment: number
  /** Undefined if the leader is unknown; any broker can then redirect. */
  readonly leader: Address | undefined
  readonly replicas: readonly Replica[]
  /** The reason, if the cluster reports the partition as unavailable. */
  readonly unavailable: string | undefined
}

/** A topic as it was when looked up. */
export interface TopicRoute {
  readonly view: TopicView
  readonly loadedAtMs: number
  readonly partitions: readonly PartitionRoute[]
  /** All brokers by address, for finding the location of a redirect target. */
  readonly brokers: ReadonlyMap<string, Replica>
}

const UNKNOWN_ROUTE: PartitionRoute = {
  segment: SEGMENT_UNKNOWN,
  leader: undefined,
  replicas: [],
  unavailable: undefined,
}

export function addressName({ host, port }: Address): string {
  return `${host}:${port}`
}

/** The brokers with a known address. The routes of one batch of lookups share it. */
export interface BrokerTable {
  readonly byId: ReadonlyMap<NodeId, Replica>
  readonly byAddress: ReadonlyMap<string, Replica>
}

export function brokerTable(brokers: readonly BrokerView[]): BrokerTable {
  // A broker that is dead, or lacks this client's listener, may be listed without an address.
  const replicas = brokers.filter(({ host }) => host !== '').map(replicaOf)
  return {
    byId: new Map(replicas.map((replica) => [replica.nodeId, replica])),
    byAddress: new Map(replicas.map((replica) => [addressName(replica.address), replica])),
  }
}

export function routeOf(
  view: TopicView,
  brokers: BrokerTable,
  issues: readonly RangeIssue[],
  loadedAtMs: number,
): TopicRoute {
  const partitions: PartitionRoute[] = Array.from(
    { length: view.policy.partitions },
    () => UNKNOWN_ROUTE,
  )
  for (const range of view.ranges) {
    if (range.state !== 'active') continue
    const open = range.segments.at(-1)?.segment ?? 0
    const issue = issues.find(
      ({ topic, range: number, segment, kind }) =>
        topic === view.name && number === range.range && segment >= open && kind === 'unavailable',
    )
    partitions.fill(
      rangeRoute(range, brokers.byId, issue?.why),
      range.firstPartition,
      range.endPartition,
    )
  }
  return { view, loadedAtMs, partitions, brokers: brokers.byAddress }
}

function rangeRoute(
  range: RangeView,
  brokers: ReadonlyMap<NodeId, Replica>,
  unavailable: string | undefined,
): PartitionRoute {
  const open = range.segments.at(-1)
  if (open === undefined) return UNKNOWN_ROUTE
  const [leader] = open.replicas
  return {
    segment: open.segment,
    leader: leader === undefined ? undefined : brokers.get(leader)?.address,
    replicas: open.replicas.flatMap((node) => brokers.get(node) ?? []),
    unavailable,
  }
}

function replicaOf(broker: BrokerView): Replica {
  const { nodeId, nodeNumber, host, clientPort, hostLabel, rackLabel, state } = broker
  const address = { host, port: clientPort }
  return {
    nodeId,
    nodeNumber,
    address,
    hostLabel,
    rackLabel,
    isDown: state === 'dead' || state === 'left',
    isSuspect: state === 'suspect',
  }
}

export function routeTo(route: TopicRoute, partition: number): PartitionRoute {
  return route.partitions[partition] ?? UNKNOWN_ROUTE
}

/** Splits per-partition items into chunks that fit one request each. */
export function inRequests<T>(all: readonly T[]): readonly (readonly T[])[] {
  const requests: (readonly T[])[] = []
  for (let at = 0; at < all.length; at += REQUEST_PARTITIONS_MAX) {
    requests.push(all.slice(at, at + REQUEST_PARTITIONS_MAX))
  }
  return requests
}
