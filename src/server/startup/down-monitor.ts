// Connects the detection of brokers that are down to gossip, the cluster port and the shards.

import type { Scope } from '../../base/scope.ts'
import type { DegradedBrokers } from '../../broker/common/degraded-brokers.ts'
import { DownMonitor } from '../../broker/degradation/down-monitor.ts'
import { clusterLevel } from '../../broker/metadata/feature-level.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import type { ControlTransport } from '../../broker/transport/control/control-transport.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import type { ServerPorts, ServerSettings } from '../types.ts'
import type { Discovery } from './discovery.ts'

interface Options {
  readonly ports: ServerPorts
  readonly settings: ServerSettings
  readonly dataDir: DataDir
  readonly discovery: Discovery
}

export function monitorPeers(
  scope: Scope,
  { ports, settings, dataDir, discovery }: Options,
  log: ShardedLog,
  peers: ControlTransport,
  degraded: DegradedBrokers,
): DownMonitor {
  const monitor = new DownMonitor({
    scope,
    log: ports.log,
    metrics: ports.metrics,
    nodeId: dataDir.nodeId,
    serverOf: (node) => log.state.nodes.get(node)?.server?.id ?? node,
    silenceMs: settings.segmentTiming.replicaAckTimeoutMs,
    timeoutMs: settings.segmentTiming.leaseGraceMs,
    degraded,
    isEnabled: () => clusterLevel(log) >= FEATURE_LEVEL_6,
    peers: () =>
      discovery
        .known()
        .flatMap(({ nodeId, state }) => (state === 'alive' || state === 'suspect' ? nodeId : [])),
    ping: (node) => discovery.ping(node),
    canPing: (node) => !discovery.withoutUdp().includes(node),
    send: (to, message) => peers.send(to, [message]),
  })
  discovery.onPingAnswer((node) => monitor.onPingAnswer(node))
  degraded.onChange(() => log.shards.onBrokersChanged())
  return monitor
}
