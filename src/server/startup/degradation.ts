// Connects the detection of a slow broker to the logs, the transports and the membership.

import type { Broker } from '../../broker/broker.ts'
import { DegradationMonitor } from '../../broker/degradation/degradation-monitor.ts'
import { clusterLevel } from '../../broker/metadata/feature-level.ts'
import { FEATURE_LEVEL_3 } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LogSyncs } from '../../storage/wal/log-syncs.ts'
import type { MetadataOptions, OpenedMetadata } from './metadata.ts'

const DEGRADED_DELAY_MS = 50

export function monitorDegradation(
  { ports, settings, dataDir, discovery, journalSyncs }: MetadataOptions,
  opened: OpenedMetadata,
  broker: Broker,
  walSyncs: LogSyncs,
  isServing: (node: NodeId) => boolean,
): DegradationMonitor {
  const { log: metadata, degraded } = opened
  const roleOf = (node: NodeId): string => metadata.state.nodes.get(node)?.role ?? 'removed'
  return new DegradationMonitor({
    ports,
    nodeId: dataDir.nodeId,
    floorMs: settings.degradedDelayMs ?? DEGRADED_DELAY_MS,
    degraded,
    logs: [walSyncs, journalSyncs],
    calls: broker.data.calls,
    isSupported: () => clusterLevel(metadata) >= FEATURE_LEVEL_3 && metadata.state.nodes.size > 1,
    peers: () =>
      discovery
        .known()
        .filter(({ state }) => state === 'alive' || state === 'suspect')
        .map(({ nodeId, rackLabel }) => ({ node: nodeId, zone: rackLabel })),
    isMember: (node) => roleOf(node) === 'member' && isServing(node),
    isRegistered: (node) => roleOf(node) !== 'removed',
    replicationPeers: () => broker.data.replicationPeers(),
    ledBytes: () => broker.ledBytes,
    send: (to, message) => opened.send(to, [message]),
  })
}
