// This broker's view of cluster health. Computing it visits every range, so it is reused until the
// metadata, the brokers or the coordinators' reports change.

import type { DescribeClusterResponse } from '../../model/cluster-admin.ts'
import type { NodeId } from '../../model/ids.ts'
import { segmentsHeld } from '../../model/segments-held.ts'
import type { LogStore } from '../../storage/types.ts'
import { describeCluster } from '../admin/describe-cluster.ts'
import type { BrokerOptions } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { CoordinatorClient } from '../range/types.ts'

export interface ClusterState extends DescribeClusterResponse {
  /** Draining or removed brokers, with the number of shards and segments that they still hold. */
  readonly drains: readonly { readonly broker: number; readonly remaining: number }[]
}

interface Dependencies {
  readonly options: BrokerOptions
  readonly metadata: MetadataLog
  readonly store: LogStore
  readonly control: CoordinatorClient
}

export function clusterStateOf(deps: Dependencies): () => ClusterState {
  const { options, metadata, store, control } = deps
  const isFull = (node: NodeId): boolean =>
    node === options.nodeId ? store.isFull : control.diskFull(node)
  let cached: { readonly inputs: string; readonly state: ClusterState } | undefined
  return () => {
    const { topics } = metadata.state
    const faults = control.troubles()
    const inputs = JSON.stringify([
      options.shards().map(({ leader }, shard) => [leader, metadata.appliedOf(shard)]),
      options.others().map(({ nodeId, state }) => [nodeId, state, isFull(nodeId)]),
      [faults, store.isFull, topics.size],
    ])
    if (cached?.inputs === inputs) return cached.state
    const unknownSpace = { totalBytes: 0, freeBytes: 0 }
    const cluster = describeCluster(options, metadata.state, unknownSpace, faults, isFull)
    const drains = cluster.brokers
      .filter(({ role }) => role !== 'member')
      .map(({ nodeId, nodeNumber, shards }) => ({
        broker: nodeNumber,
        remaining: shards + segmentsHeld(topics.values(), nodeId),
      }))
    cached = { inputs, state: { ...cluster, drains } }
    return cached.state
  }
}
