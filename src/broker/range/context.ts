// The services that a broker's ranges share. Only the wiring holds the whole set: each class
// declares the members it uses with `Pick`.

import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { LogStore } from '../../storage/types.ts'
import type { TrafficMeter } from '../common/traffic.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { RangeFollower } from './follower.ts'
import type { LeaderTicker } from './leader-ticker.ts'
import type { PartitionMeter } from './partition-meter.ts'
import type { BlockedLeaders, ProduceQueueBudget } from './produce-queue.ts'
import type { RangeReplica } from './range-replica.ts'
import type { ReplicaIndex } from './replica-index.ts'
import type { ReplicatorFactory } from './replicator.ts'
import type { SegmentSealer } from './segment-sealer.ts'
import type { StagedSnapshots } from './staged-snapshots.ts'
import type { ReplicaHooks } from './types.ts'

export interface RangeContext {
  readonly store: LogStore
  readonly metadata: MetadataLog
  readonly clock: Clock
  readonly log: Log
  readonly nodeId: NodeId
  readonly producerIdExpiryMs: number
  readonly timing: SegmentTiming
  readonly produceBudget: ProduceQueueBudget
  /** Leaders with queued requests, so that resuming or expiring them needs no full scan. */
  readonly blockedLeaders: BlockedLeaders
  /** Time-out timer for leaders that wait for acknowledgements or a roll. */
  readonly ticker: LeaderTicker
  readonly staged: StagedSnapshots
  readonly seals: SegmentSealer
  readonly partitionMeter: PartitionMeter
  readonly replicaIndex: ReplicaIndex
  readonly hooks: ReplicaHooks
  readonly replicators: ReplicatorFactory
  /** True if this broker holds a valid leader lease for the segment. */
  leased(key: SegmentKey): boolean
  /** The known client addresses of these brokers. */
  reachable(nodes: readonly NodeId[]): readonly RedirectBroker[]
  /** Called when a segment is no longer open here: it rolled or its replica was closed. */
  onSegmentClosed(key: SegmentKey): void
  /** Called when the local copy of a segment is found damaged. */
  damaged(key: SegmentKey): void
  /** Called after an attempt to write a snapshot for the successor segment `key`. */
  stored(key: SegmentKey, token: string): void
  /** Followers with entries that wait for capacity in the log store. */
  readonly parked: Set<RangeFollower>
  /** Replicas that have, or recently had, readers waiting for new records. */
  readonly watched: Set<RangeReplica>
  /** A follower redirects readers after this long without contact with its leader. */
  readonly hwStaleMs: number
  /** Plain counters for the hot path, read when metrics are collected. */
  readonly totals: { batches: number; bytes: number }
  readonly traffic: TrafficMeter
  readonly counters: {
    readonly rolls: Counter
    readonly endsWithoutFollowers: Counter
    readonly endsTakenBack: Counter
    readonly heldTimeouts: Counter
  }
}
