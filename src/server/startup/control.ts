// Connects the segment control plane to the metadata, peer discovery and the log store.

import { ControlPlane } from '../../broker/control/control-plane.ts'
import { seenBroker } from '../../broker/coordinator/placement/eligibility.ts'
import { diskUsageOf } from '../../broker/coordinator/placement/load-reports.ts'
import type { ControlOptions, SeenBroker } from '../../broker/coordinator/types.ts'
import { clusterLevel } from '../../broker/metadata/feature-level.ts'
import type { Replicas } from '../../broker/range/types.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import type { LogStore } from '../../storage/types.ts'
import type { MetadataOptions, OpenedMetadata } from './metadata.ts'

/** Starts receiving control messages at once. Stop its scope before closing its dependencies. */
export function openControl(
  { ports, wallClocks, settings, dataDir, discovery }: MetadataOptions,
  part: OpenedMetadata,
  store: LogStore,
  replicas: Replicas,
  hooks: Pick<ControlOptions, 'scope' | 'onDelays' | 'onFaults' | 'autoBalance'>,
): ControlPlane {
  const { nodeId, bootCount: boot } = dataDir
  const { hostLabel, membership } = settings
  const { rackLabel } = membership
  const server = settings.server?.id
  const own: SeenBroker = { node: nodeId, server, hostLabel, rackLabel, alive: true, boot }
  const { log: metadata } = part
  const { shards } = metadata
  const control = new ControlPlane({
    ports,
    wallClocks,
    nodeId,
    boot,
    metadata,
    shards: {
      count: shards.count,
      leads: (shard) => (metadata.deferred.has(shard) ? undefined : shards.leads(shard)),
      holdsLease: (shard) => shards.holdsLease(shard),
      leaseIndex: (node, shard) => shards.copies.leaseIndex(node, shard),
      isElecting: () => shards.isElecting,
      stateMachineOf: (shard) => shards.stateMachineOf(shard),
      leaderOf: (shard) => shards.leaderOf(shard),
      rivalLeaseMs: (shard) => shards.groups.rivalLeaseMs(shard),
      onNewTerm: (listener) => hooks.scope.onStop(shards.onNewTerm(listener)),
    },
    trustsLeases: () => clusterLevel(metadata) < FEATURE_LEVEL_6,
    timing: settings.segmentTiming,
    leaseSyncMs: settings.leaseSyncMs,
    drainTimeoutMs: settings.drainTimeoutMs,
    brokers: () => [
      own,
      ...discovery.known().map((peer) => seenBroker(part.degraded.judged(peer))),
    ],
    oldestSyncMs: () => store.oldestSyncAgeMs(),
    diskFull: () => store.isFull,
    diskUsage: diskUsageOf(store, ports.clock),
    diskSize: () => store,
    send: (to, messages) => part.send(to, messages),
    isSilent: (node) => part.isSilent(node),
    isUnreachable: (node) => part.isUnreachable(node),
    replicas,
    degraded: part.degraded,
    ...hooks,
  })
  part.attach(control)
  return control
}
