// This broker's view of cluster health.

import { needsDrainingVoters } from '../../core/metadata/voters.ts'
import type { DescribeClusterResponse } from '../../model/cluster/admin.ts'
import type { ClusterFaults } from '../../model/cluster/faults.ts'
import type { NodeId } from '../../model/ids.ts'
import type { CoordinatorClient } from '../range/types.ts'
import type { Uses } from '../rpc/service-parts.ts'
import { describeCluster } from './describe-cluster.ts'
import type { TopicTotals } from './topic-totals.ts'

interface Drain {
  readonly broker: number
  /** The shards and segments that the broker has yet to hand over. */
  readonly remaining: number
}

export interface ClusterState extends DescribeClusterResponse {
  /** Draining or removed brokers. */
  readonly drains: readonly Drain[]
  /** A drain cannot finish if fewer brokers remain. */
  readonly brokersNeeded: number
  readonly needsDrainingVoters: boolean
  /** The numbers of replaced brokers, and of those that took their names. */
  readonly successors: ReadonlyMap<number, number>
  /** The evidence against each degraded broker. */
  readonly degraded: ReadonlyMap<NodeId, string>
  /** Whether some repair or drain waits for disk space. */
  readonly lacksRoom: boolean
  readonly faults: ClusterFaults
}

interface Dependencies extends Uses<'options' | 'metadata' | 'store'> {
  readonly totals: TopicTotals
  readonly control: CoordinatorClient
}

export function clusterStateOf(deps: Dependencies): () => ClusterState {
  const { options, metadata, store, totals, control } = deps
  const isFull = (node: NodeId): boolean =>
    node === options.nodeId ? store.isFull : control.conditionOf(node).isFull
  return () => {
    const faults = control.alerts()
    const unknownSpace = { totalBytes: 0, freeBytes: 0 }
    const cluster = describeCluster(options, metadata.state, totals, unknownSpace, faults, isFull)
    const drains = cluster.brokers
      .filter(({ role }) => role !== 'member')
      .map(({ nodeId, nodeNumber, shards }) => ({
        broker: nodeNumber,
        remaining: shards + totals.segmentsOn(nodeId),
      }))
    const { nodes } = metadata.state
    const successors = new Map<number, number>()
    for (const { number, replacedBy } of nodes.values()) {
      const successor = replacedBy && nodes.get(replacedBy)
      if (successor !== undefined) successors.set(number, successor.number)
    }
    return {
      ...cluster,
      drains,
      successors,
      degraded: control.degradedBrokers(),
      lacksRoom: control.moves.progress().bytesWithoutRoom > 0,
      faults: control.faults(),
      brokersNeeded: totals.minInsyncMax,
      needsDrainingVoters: needsDrainingVoters(metadata.state),
    }
  }
}
