// What all ranges of a broker share.

import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/redirect.ts'
import type { SegmentKey } from '../../model/segment-key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { LogStore } from '../../storage/types.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { FileReads } from '../read/file-reads.ts'
import type { RangeFollower } from './follower.ts'
import type { LeaderTicker } from './leader-ticker.ts'
import type { BlockedLeaders, ProduceQueueBudget } from './produce-queue.ts'
import type { RangeReplica } from './range-replica.ts'
import type { ReplicaIndex } from './replica-index.ts'
import type { Replicators } from './replicator.ts'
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
  readonly held: ProduceQueueBudget
  readonly reads: FileReads
  /** Ranges with produces that wait, so that room and deadlines reach them without a scan over all. */
  readonly holding: BlockedLeaders
  /** Leaders with something that only time can end. */
  readonly ticking: LeaderTicker
  readonly staged: StagedSnapshots
  readonly seals: SegmentSealer
  readonly census: ReplicaIndex
  readonly hooks: ReplicaHooks
  readonly sendings: Replicators
  /** Whether this broker has a lease of the open segment that it leads. */
  leased(key: SegmentKey): boolean
  /** Where clients reach these brokers, as far as that is known. */
  reachable(nodes: readonly NodeId[]): readonly RedirectBroker[]
  /** The segment is not open here any more: it has a successor, or its range has gone. */
  over(key: SegmentKey): void
  /** Something of the segment turned out to be damaged here. */
  damaged(key: SegmentKey): void
  /** A package for a successor was stored here. */
  stored(key: SegmentKey, token: string): void
  /** Followers with entries that wait for room. */
  readonly parked: Set<RangeFollower>
  /** Copies at whose end somebody waits, or did a moment ago. */
  readonly watched: Set<RangeReplica>
  /** Without news from its leader for so long, a follower sends readers elsewhere. */
  readonly hwStaleMs: number
  /** Plain numbers, read when metrics are collected: the hot path only adds. */
  readonly totals: { batches: number; bytes: number }
  readonly counters: {
    readonly rolls: Counter
    readonly endsWithoutFollowers: Counter
    readonly endsTakenBack: Counter
    readonly heldTimeouts: Counter
  }
}
