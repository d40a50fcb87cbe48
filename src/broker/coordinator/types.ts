// Dependencies of the coordinator and the control plane.

import type { Scope } from '../../base/scope.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { RingNode } from '../../model/cluster/ring.ts'
import type { NodeId } from '../../model/ids.ts'
import type {
  BrokerDelays,
  BrokerFaults,
  DiskUsage,
  LinkProbe,
  SegmentMessage,
} from '../../wire/peer/segments.ts'
import type { ShardLeader } from '../../wire/peer/shards.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import type { Shards } from '../metadata/shards/shards.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { Replicas } from '../range/types.ts'

/** A broker of the cluster, as this one sees it now. */
export interface SeenBroker extends RingNode {
  /** True unless SWIM reports the broker as dead or left. */
  readonly alive: boolean
  /** SWIM suspects that the broker has failed. */
  readonly suspect?: boolean
  /** The broker was stopped cleanly. */
  readonly hasLeft?: boolean
  /** Latest known boot count. */
  readonly boot: number
}

type ControlPorts = Pick<BrokerPorts, 'clock' | 'random' | 'log' | 'metrics'>

export interface ControlOptions {
  readonly scope: Scope
  readonly ports: ControlPorts
  readonly wallClocks: Pick<WallClocks, 'latest'>
  readonly nodeId: NodeId
  readonly boot: number
  readonly metadata: MetadataLog
  readonly shards: Pick<Shards, 'count' | 'leads' | 'holdsLease' | 'stateMachineOf'> & {
    leaderOf(shard: number): ShardLeader | undefined
    /** The index that `node` must have applied to use a lease that is granted now. */
    leaseIndex(node: NodeId, shard: number): number
    /** Whether this broker may soon be elected in a shard. */
    isElecting(): boolean
    /** How long after this broker's election its predecessor may still grant leases. */
    rivalLeaseMs(shard: number): number
    /** The listener hears when this broker has applied the first entry of a shard's new leader. */
    onNewTerm(listener: (shard: number) => void): void
  }
  /** True below feature level 6, where a leader may answer on the strength of its lease. */
  readonly trustsLeases: () => boolean
  readonly timing: SegmentTiming
  /** Lease renewal interval. */
  readonly leaseSyncMs: number
  /** How long a broker that stops waits for its segments to move. */
  readonly drainTimeoutMs: number
  /** All known brokers, including this one. */
  brokers(): readonly SeenBroker[]
  /** Age of the log store's oldest pending write or sync; 0 if there is none. */
  oldestSyncMs(): number
  /** Whether this broker is refusing writes because its disk is full. */
  diskFull(): boolean
  diskUsage(): DiskUsage
  diskSize(): { readonly totalBytes: number; readonly reserveBytes: number }
  /** Whether this broker runs the balancer while it leads metadata shard 0. */
  readonly autoBalance: () => boolean
  readonly degraded: DegradedBrokers
  onDelays(from: NodeId, message: BrokerDelays): void
  onFaults(from: NodeId, message: BrokerFaults | LinkProbe): void
  /** Sends to a peer, in order but best effort. */
  send(to: NodeId, messages: readonly SegmentMessage[]): void
  /** Whether the last attempt to connect to the peer has failed, so that `send` cannot deliver to it. */
  isUnreachable(node: NodeId): boolean
  /** Whether the peer is unreachable or late with an answer, which shows before a link counts as broken. */
  isSilent(node: NodeId): boolean
  /** This broker's local replicas. */
  readonly replicas: Replicas
}

export type { RangeAlert } from '../../wire/peer/segments.ts'
