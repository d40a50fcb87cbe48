// Connects the detection of slow brokers, hung disks and broken links to the logs, the transports and the membership.

import type { Scope } from '../../base/scope.ts'
import type { Broker } from '../../broker/broker.ts'
import type { ControlPlane } from '../../broker/control/control-plane.ts'
import { reportIntervalMs } from '../../broker/coordinator/placement/load-reports.ts'
import { DegradationMonitor } from '../../broker/degradation/degradation-monitor.ts'
import { FaultMonitor } from '../../broker/degradation/fault-monitor.ts'
import type { ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LogSyncs } from '../../storage/wal/log-syncs.ts'
import type { MetadataOptions, OpenedMetadata } from './metadata.ts'

const DEGRADED_DELAY_MS = 50

function serversIn({ log }: OpenedMetadata): ServerOf {
  return (node) => log.state.nodes.get(node)?.server?.id ?? node
}

export function monitorDegradation(
  scope: Scope,
  { ports, settings, dataDir, discovery, journalSyncs }: MetadataOptions,
  opened: OpenedMetadata,
  broker: Broker,
  walSyncs: LogSyncs,
  isServing: (node: NodeId) => boolean,
): DegradationMonitor {
  const { log: metadata, degraded } = opened
  const roleOf = (node: NodeId): string => metadata.state.nodes.get(node)?.role ?? 'removed'
  return new DegradationMonitor({
    scope,
    ports,
    nodeId: dataDir.nodeId,
    floorMs: settings.degradedDelayMs ?? DEGRADED_DELAY_MS,
    degraded,
    logs: [walSyncs, journalSyncs],
    calls: broker.data.calls,
    hasOthers: () => metadata.state.nodes.size > 1,
    peers: () =>
      discovery
        .known()
        .filter(({ state }) => state === 'alive' || state === 'suspect')
        .map(({ nodeId, rackLabel }) => ({ node: nodeId, zone: rackLabel })),
    isMember: (node) => roleOf(node) === 'member' && isServing(node),
    serverOf: serversIn(opened),
    isRegistered: (node) => roleOf(node) !== 'removed',
    replicationPeers: () => broker.data.replicationPeers(),
    ledBytes: () => broker.ledBytes,
    openSegments: () => broker.openSegments,
    send: (to, message) => opened.send(to, [message]),
  })
}

export function monitorFaults(
  scope: Scope,
  { ports, settings, dataDir, discovery, journalSyncs }: MetadataOptions,
  opened: OpenedMetadata,
  broker: Broker,
  walSyncs: LogSyncs,
  control: Pick<ControlPlane, 'hasRecovered' | 'conditionOf'>,
): FaultMonitor {
  const { log: metadata, degraded } = opened
  const { leaseTtlMs, replicaAckTimeoutMs } = settings.segmentTiming
  return new FaultMonitor({
    scope,
    ports,
    nodeId: dataDir.nodeId,
    // After a sync has taken this long, the broker has failed as a follower and is about to lose
    // its leases.
    hungMs: Math.max(leaseTtlMs, 2 * replicaAckTimeoutMs),
    degraded,
    logs: [walSyncs, journalSyncs],
    calls: broker.data.calls,
    peers: () =>
      discovery
        .known()
        .filter(({ state }) => state === 'alive' || state === 'suspect')
        .filter(
          ({ nodeId }) =>
            metadata.state.nodes.has(nodeId) && !control.conditionOf(nodeId).isStopping,
        ),
    isRecovering: (node) => !control.hasRecovered(node),
    hasShardLeader: () => metadata.shards.contact.hasLeader,
    receivedAtMs: (node) => opened.receivedAtMs(node),
    silenceMsMax: () => 2 * reportIntervalMs(metadata.state),
    serverOf: serversIn(opened),
    ledBytes: () => broker.ledBytes,
    isLeaving: (node) => metadata.state.nodes.get(node)?.role !== 'member',
    send: (to, message) => opened.send(to, [message]),
  })
}
