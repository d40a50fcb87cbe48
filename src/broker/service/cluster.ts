// Implements ClusterApi.

import { EastGuardError } from '../../base/errors.ts'
import type { DiskSpace } from '../../ports/disk.ts'
import type { LogStore } from '../../storage/types.ts'
import type { ClusterApi } from '../api/cluster.ts'
import type { BrokerOptions } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { describeCluster, localDamageAlerts, reachable } from '../monitoring/describe-cluster.ts'
import type { TopicTotals } from '../monitoring/topic-totals.ts'
import type { ReplicaIndex } from '../range/replica-index.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { Scrubber } from '../repair/scrubber.ts'
import { forceEnd } from './force-end.ts'
import { resizeRanges } from './resize.ts'
import type { TopicService } from './topic-service.ts'

interface Dependencies {
  readonly options: BrokerOptions
  readonly metadata: MetadataLog
  readonly store: LogStore
  readonly topics: TopicService
  readonly totals: TopicTotals
  readonly control: CoordinatorClient
  readonly replicaIndex: ReplicaIndex
  readonly scrubber: Scrubber
  space(): Promise<DiskSpace>
}

export function clusterApi(deps: Dependencies): Omit<ClusterApi, 'alerts' | 'sample'> {
  const { options, metadata, store, topics, control, replicaIndex, scrubber } = deps
  return {
    brokers() {
      const self = { state: 'alive', rackLabel: options.rackLabel, kafka: options.advertisedKafka }
      const peers = new Map(options.others().map((peer) => [peer.nodeId, peer]))
      return Array.from(metadata.state.nodes, ([nodeId, { number: nodeNumber }]) => {
        const known = nodeId === options.nodeId ? self : peers.get(nodeId)
        const isAlive = known?.state === 'alive' || known?.state === 'suspect'
        return {
          nodeId,
          nodeNumber,
          isAlive,
          rackLabel: known?.rackLabel ?? '',
          kafka: known?.kafka,
        }
      })
    },
    quorum() {
      if (options.quorum !== undefined) return options.quorum()
      throw new EastGuardError('METADATA_UNAVAILABLE', 'this broker has no metadata quorum')
    },
    async describe() {
      const space = await deps.space()
      const alerts = [...control.troubles(), ...localDamageAlerts(replicaIndex)]
      return describeCluster(options, metadata.state, deps.totals, space, alerts, (node) =>
        node === options.nodeId ? store.isFull : control.diskFull(node),
      )
    },
    async usage() {
      const nodes = [...metadata.state.nodes].filter(([, { role }]) => role !== 'removed')
      return nodes.map(([node]) => control.usageOf(node))
    },
    async setRole(_context, nodeId, role) {
      const result = await metadata.propose({ kind: 'SetNodeRole', nodeId, role })
      if (result.ok) return result.answer.role
      throw new EastGuardError(result.code, result.message, { detail: result.detail })
    },
    async forceEnd(_context, request) {
      const topic = await topics.findFresh({ name: request.topic })
      return forceEnd(topic, request, control, (node) => reachable(options, [node]))
    },
    async resizeRanges(_context, name, request) {
      const topic = await topics.findFresh({ name })
      return await resizeRanges(topic, request, control, (node) => reachable(options, [node]))
    },
    async scrub(_context, scrubId, name) {
      const status = scrubber.poll(scrubId)
      if (status !== undefined) return status
      const topic = name === '' ? undefined : await topics.findFresh({ name })
      return scrubber.start(scrubId, topic)
    },
  }
}
