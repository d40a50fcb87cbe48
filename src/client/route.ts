// A topic as a client reaches it: who leads each partition, and who holds what is written there now. Which segment that
// holds for is part of it, because segment numbers only grow: whoever names a greater one knows better, be it a route that
// was looked up or a broker that sends the client elsewhere (model/redirect.ts).

import type { NodeId } from '../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../model/limits.ts'
import type { BrokerView, RangeIssue, RangeView, TopicView } from '../model/metadata.ts'
import { SEGMENT_UNKNOWN } from '../model/redirect.ts'
import type { Address } from '../ports/streams.ts'

/** A broker that can be read from, and where it stands. */
export interface Replica {
  readonly nodeId: NodeId
  /** As people know it; 0: not known. */
  readonly nodeNumber: number
  readonly address: Address
  /** Empty: not known. */
  readonly hostLabel: string
  readonly rackLabel: string
  /** The others hold it for dead: asked last. */
  readonly gone: boolean
}

export interface PartitionRoute {
  /** The open segment; SEGMENT_UNKNOWN for a partition that nobody told of. */
  readonly segment: number
  /** Undefined: not known; ask any broker. */
  readonly leader: Address | undefined
  readonly replicas: readonly Replica[]
  /** Why nothing can be written there, as the cluster says; undefined: it can, or nobody has said why not. */
  readonly unavailable: string | undefined
}

/** A topic as it was when looked up. */
export interface TopicRoute {
  readonly view: TopicView
  readonly loadedAtMs: number
  readonly partitions: readonly PartitionRoute[]
  /** All brokers by address, so that one to which a broker sends the client can be judged by where it stands. */
  readonly brokers: ReadonlyMap<string, Replica>
}

const NOWHERE: PartitionRoute = {
  segment: SEGMENT_UNKNOWN,
  leader: undefined,
  replicas: [],
  unavailable: undefined,
}

export function addressName({ host, port }: Address): string {
  return `${host}:${port}`
}

export function routeOf(
  view: TopicView,
  {
    brokers,
    issues,
  }: { readonly brokers: readonly BrokerView[]; readonly issues: readonly RangeIssue[] },
  loadedAtMs: number,
): TopicRoute {
  // A dead broker may be listed without an address.
  const addressed = brokers.filter(({ host }) => host !== '')
  const replicas = new Map(addressed.map((broker) => [broker.nodeId, replicaOf(broker)]))
  const partitions: PartitionRoute[] = Array.from({ length: view.policy.partitions }, () => NOWHERE)
  for (const range of view.ranges) {
    if (range.state !== 'active') continue
    const open = range.segments.at(-1)?.segment ?? 0
    const issue = issues.find(
      ({ topic, range: number, segment, kind }) =>
        topic === view.name && number === range.range && segment >= open && kind === 'unavailable',
    )
    partitions.fill(
      rangeRoute(range, replicas, issue?.why),
      range.firstPartition,
      range.endPartition,
    )
  }
  const byAddress = [...replicas.values()].map((each) => [addressName(each.address), each] as const)
  return { view, loadedAtMs, partitions, brokers: new Map(byAddress) }
}

function rangeRoute(
  range: RangeView,
  brokers: ReadonlyMap<NodeId, Replica>,
  unavailable: string | undefined,
): PartitionRoute {
  const open = range.segments.at(-1)
  if (open === undefined) return NOWHERE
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
    gone: state === 'dead' || state === 'left',
  }
}

export function routeTo(route: TopicRoute, partition: number): PartitionRoute {
  return route.partitions[partition] ?? NOWHERE
}

/** What is said of many partitions, in as many requests as a broker wants it in. */
export function inRequests<T>(all: readonly T[]): readonly (readonly T[])[] {
  const requests: (readonly T[])[] = []
  for (let at = 0; at < all.length; at += REQUEST_PARTITIONS_MAX) {
    requests.push(all.slice(at, at + REQUEST_PARTITIONS_MAX))
  }
  return requests
}
