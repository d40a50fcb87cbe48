// Implements ClusterApi.

import * as s from '../../base/schema.ts'
import { nextTurn } from '../../base/timing.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import type { QuorumStatus } from '../../model/cluster/raft-status.ts'
import { countServers, serverOfPeer } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import { RESIZE_REQUEST, type ResizeRequest } from '../../model/topic/resize.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ClusterApi } from '../api/cluster.ts'
import type { NamedListener } from '../api/request-context.ts'
import { isUp, type PeerInfo } from '../common/options.ts'
import { resultOf, validateResize } from '../coordinator/resize/resize-request.ts'
import { RESIZE_TIMEOUT_MS } from '../coordinator/timings.ts'
import { Router } from '../forwarding/router.ts'
import { FAILOVER_WAIT_MS } from '../forwarding/timings.ts'
import { clusterLevel } from '../metadata/feature-level.ts'
import { refused } from '../metadata/refused.ts'
import {
  countShards,
  describeCluster,
  localDamageAlerts,
  reachable,
} from '../monitoring/describe-cluster.ts'
import { quorumProgress } from '../monitoring/quorum-progress.ts'
import { clusterReports } from '../monitoring/reports.ts'
import { configApi } from './config-service.ts'
import type { ServiceDeps } from './dependencies.ts'
import { forceEndCall } from './force-end.ts'
import { notCoordinator } from './not-coordinator.ts'
import { procedureApi } from './procedure-service.ts'
import { processApi } from './process-service.ts'
import { findFresh, findWithLeaders } from './topic-lookup.ts'
import { upgradeApi } from './upgrade-service.ts'

const SPACE_AGE_MS_MAX = 1000
const STATUS_AGE_MS_MAX = 100

const RESIZE = {
  name: 'ranges.resize',
  request: s.struct({ topic: s.text, request: RESIZE_REQUEST }),
  response: s.list(s.u32),
}

type Resize = (topic: string, request: ResizeRequest) => Promise<readonly number[]>

export function clusterApi(deps: ServiceDeps): ClusterApi {
  const { options, metadata, control, scrubber } = deps
  const reach = (node: NodeId): readonly RedirectBroker[] => reachable(options, [node])
  const brokers: ClusterApi['brokers'] = ({ listener }) => {
    const { rackLabel, advertisedKafka: kafka } = options
    const self = { state: 'alive', rackLabel, kafka } as const
    const peers = new Map(options.others().map((peer) => [peer.nodeId, peer]))
    const trustsGossip = isGossipReliable(deps, [...peers.values()])
    return Array.from(metadata.state.nodes, ([nodeId, record]) => {
      const { number: nodeNumber, role, server, profile } = record
      const known = nodeId === options.nodeId ? self : peers.get(nodeId)
      const isAlive = known !== undefined && isUp(known)
      const isMissing = known !== undefined && known.state !== 'left' && role !== 'removed'
      return {
        nodeId,
        server,
        nodeNumber,
        isAlive,
        mayBeAlive: isAlive || (isMissing && !trustsGossip),
        isRemoved: role === 'removed',
        rackLabel: known?.rackLabel ?? profile?.zone ?? '',
        kafka: listener?.addressOf === undefined ? known?.kafka : listener.addressOf(nodeId),
      }
    })
  }
  const resize = async (name: string, request: ResizeRequest): Promise<readonly number[]> => {
    const topic = await findWithLeaders(deps, await findFresh(metadata, { name }), FAILOVER_WAIT_MS)
    const earlier = resultOf(topic, request)
    if (earlier !== undefined) return earlier
    validateResize(topic, request)
    const started = control.resize(topic, request)
    if ('coordinator' in started)
      throw notCoordinator(topic.name, started, reach, deps.calls.nameOf)
    return await started
  }
  const describe = sharedDescription(deps)
  const forwardResize = forwardedResize(deps, resize)
  const quorum = (): QuorumStatus => options.quorum()
  return {
    brokers,
    isCutOff: () => options.contact.isCutOff,
    isStale: (topicId) => options.isShardStale(metadata.shardOf(topicId)),
    ...clusterReports(deps.calls, deps.monitor, brokers),
    ...configApi(deps, brokers),
    ...upgradeApi(deps, brokers),
    ...processApi(deps),
    ...procedureApi(deps),
    awaitDown: (_context, node, waitMs) => deps.leaders.untilDown(node, waitMs),
    quorum,
    quorumProgress: quorumProgress(deps.calls, () => quorum().raft),
    describe: async ({ listener }) => withAddresses(await describe(), listener?.addressOf),
    featureLevels: () => ({
      current: clusterLevel(metadata),
      supported: options.supportedLevel,
    }),
    margin: (_context, stopping) => deps.margin.describe(stopping),
    async moves() {
      const shortfalls = await deps.margin.shortfalls(control.moves.roomByServer())
      return { ...control.moves.progress(), shortfalls }
    },
    async usage() {
      const nodes = [...metadata.state.nodes].filter(([, { role }]) => role !== 'removed')
      return nodes.map(([node]) => control.usageOf(node))
    },
    async setRole(_context, nodeId, role) {
      const result = await metadata.propose({ kind: 'SetNodeRole', nodeId, role })
      if (result.ok) return result.answer.role
      throw refused(result)
    },
    recoverMetadata: (_context, names, dryRun) => deps.recovery.recover(names, dryRun),
    readOrphans: (_context, from) => deps.recovery.readOrphans(from),
    resumeCollection: () => deps.recovery.resumeCollection(),
    forceEnd: forceEndCall({ metadata, control, clock: deps.ports.clock, reach }),
    resizeRanges: ({ routing }, name, request) =>
      routing === 'forward' ? forwardResize(name, request) : resize(name, request),
    async scrub(_context, scrubId, name) {
      const status = scrubber.poll(scrubId)
      if (status !== undefined) return status
      const topic = name === '' ? undefined : await findFresh(metadata, { name })
      return scrubber.start(scrubId, topic)
    },
  }
}

/** Gossip also declares live brokers dead if this one is in a minority, or if UDP is dropped. */
function isGossipReliable({ options, metadata }: ServiceDeps, peers: readonly PeerInfo[]): boolean {
  const { contact } = options
  const members = peers.filter(({ nodeId }) => metadata.state.nodes.get(nodeId)?.role !== 'removed')
  const silent = members.filter(({ state }) => state === 'dead' || state === 'suspect')
  const isContradicted = silent.some((peer) => !isUp(peer) && contact.hasHeardFrom(peer.nodeId))
  const servers = countServers([options, ...members], serverOfPeer)
  return contact.hasLeader && !isContradicted && 2 * countServers(silent, serverOfPeer) <= servers
}

/** Clients ask for this with their topic lookups, so each call must be cheap. */
function sharedDescription(deps: ServiceDeps): () => Promise<DescribeClusterResponse> {
  const { options, metadata, store, control, ports, totals } = deps
  const space = cachedFor(ports.clock, SPACE_AGE_MS_MAX, () => deps.space())
  const alerts = cachedFor(ports.clock, STATUS_AGE_MS_MAX, () => [
    ...control.alerts(),
    ...localDamageAlerts(deps.context.replicaIndex),
  ])
  const shards = cachedFor(ports.clock, STATUS_AGE_MS_MAX, () =>
    countShards(options, metadata.state),
  )
  const isFull = (node: NodeId): boolean =>
    node === options.nodeId ? store.isFull : control.conditionOf(node).isFull
  // Built after all its callers have asked, so it includes every topic and role that they have seen.
  let next: Promise<DescribeClusterResponse> | undefined
  const build = async (): Promise<DescribeClusterResponse> => {
    await nextTurn(ports.clock)
    const disk = await space().finally(() => {
      next = undefined
    })
    // This makes a client ask another broker. The alerts leave it out, since the shards may be fine.
    const counts = options.contact.isCutOff ? { ...shards(), led: [] } : shards()
    return describeCluster(options, metadata.state, totals, disk, alerts(), isFull, counts)
  }
  return () => (next ??= build())
}

/** A broker that lacks the listener gets the empty address of one that has never been seen. */
function withAddresses(
  cluster: DescribeClusterResponse,
  addressOf: NamedListener['addressOf'],
): DescribeClusterResponse {
  if (addressOf === undefined) return cluster
  const brokers = cluster.brokers.map((broker) => {
    const { host, port } = addressOf(broker.nodeId) ?? { host: '', port: 0 }
    return { ...broker, host, clientPort: port }
  })
  return { ...cluster, brokers }
}

function cachedFor<T>(clock: Clock, ms: number, compute: () => T): () => T {
  let cached: { readonly value: T; readonly untilMs: number } | undefined
  return () => {
    const nowMs = clock.monotonic()
    if (cached === undefined || nowMs >= cached.untilMs)
      cached = { value: compute(), untilMs: nowMs + ms }
    return cached.value
  }
}

/**
 * Takes a split or merge to the topic's coordinator, for a caller that cannot follow a redirect.
 * `resize` must be idempotent, and reject with NOT_LEADER naming the coordinator.
 */
function forwardedResize({ calls, metadata, ports, leaders }: ServiceDeps, resize: Resize): Resize {
  calls.register(RESIZE, ({ topic, request }) => resize(topic, request))
  const router = new Router(calls, ports.clock, leaders)
  return async (topic, request) => {
    // The router would retry an unknown topic until its deadline.
    await findFresh(metadata, { name: topic })
    return await router.run({
      what: `the ${request.kind} in topic ${topic}`,
      timeoutMs: RESIZE_TIMEOUT_MS,
      candidates: () => [calls.nodeId],
      attempt: (node, timeoutMs) => calls.call(node, RESIZE, { topic, request }, timeoutMs),
    })
  }
}
