// Interfaces between this broker's replicas and their coordinators, local or remote.
//
//   coordinator ── ask-end, fence, stage-order, inspect ──> Replicas
//   coordinator <── give-end, stage-report ── ReplicaHooks

import type { ErrorCode } from '../../base/errors.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { WorkByPartition } from '../../core/placement/range-work.ts'
import type { WorkScale } from '../../core/placement/relief-planner.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { BrokerCondition } from '../../model/cluster/condition.ts'
import type { ClusterFaults } from '../../model/cluster/faults.ts'
import type { MoveProgress } from '../../model/cluster/moves.ts'
import type { NodeId } from '../../model/ids.ts'
import type {
  EndReason,
  FenceAnswer,
  Forceable,
  InspectAnswer,
  LeadersEnd,
  StageReport,
} from '../../model/segment/ends.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { PartitionBytes, ResizeRequest } from '../../model/topic/resize.ts'
import type {
  RangeAlert,
  RangeRate,
  ShardAt,
  StageOrder,
  UnfitSegment,
} from '../../wire/peer/segments.ts'
import type { NodeLoad } from '../metadata/segment-load.ts'

export interface Replicas {
  /**
   * Permanently stops appends to the segment and reports its contents once the fence is durable.
   * May be repeated. Rejects with an EastGuardError if the segment is unknown or not ready.
   */
  fence(key: SegmentKey): Promise<FenceAnswer>
  /** Reads the local copy, and returns the greatest end that an operator can force on it. */
  countIntact(key: SegmentKey): Promise<number>
  /** Asks the local leader, if any, to roll. It proposes the end through `ReplicaHooks`. */
  requestRoll(key: SegmentKey, attempt: number, why: EndReason): void
  /** The coordinator cannot roll the segment. Waiting produce requests fail with this error. */
  onRollRefused(key: SegmentKey, code: ErrorCode, text: string): void
  /** Retries queued produce requests, which may have been waiting for a lease. */
  resumeQueued(): void
  /** Local leaders of the affected segments repeat the ends that they have proposed. */
  onNewCoordinator(isAffected: (key: SegmentKey) => boolean): void
  /** Starts staging. A repeated order reports progress; a new token cancels the previous order. */
  stage(order: Omit<StageOrder, 'kind'>): void
  /** Reports the state of the local copy of a sealed segment. Rejects like `fence`. */
  inspect(key: SegmentKey): Promise<InspectAnswer>
  /** Number of blocks hashed in this boot. Growth shows that inspections are making progress. */
  digestedBlocks(): number
  /**
   * Open segments whose local replica is fenced, damaged or from an earlier boot. Returns up to
   * `limit` with waiting producers and as many others. The next call continues with the rest.
   */
  unfitSegments(limit: number): readonly UnfitSegment[]
  /** The shards, or those of `among`, in which this broker leads open segments, with their applied indexes. */
  ledShards(among?: Iterable<number>): readonly ShardAt[]
  /** Whether this broker has accepted writes for a topic of the shard in the last few seconds. */
  isActive(shard: number): boolean
  /** Ends a sampling period and returns the write rates of the ranges led here, highest first. */
  sampleRates(elapsedMs: number): readonly RangeRate[]
  /** Ends a sampling period. Undefined if the event loop is not measured. */
  sampleWork(elapsedMs: number): WorkSample | undefined
}

/** Averages over the last few sampling periods. */
export interface WorkSample {
  /** The fraction of the time in which the event loop was busy. */
  readonly utilization: number
  /** An estimate of the same without the read delay, which would otherwise hide a saturation. */
  readonly load: number
  /** The part of `load` that was spent on requests for partitions that other brokers lead. */
  readonly misdirected: number
  readonly scale: WorkScale
  /** The ranges that this broker leads, except for idle ones. */
  readonly ranges: readonly {
    readonly key: SegmentKey
    readonly topic: Topic
    readonly partitions: WorkByPartition
  }[]
}

/** Reports from replicas to the topic's coordinator. They may be lost, so callers repeat them. */
export interface ReplicaHooks {
  onEndProposed(key: SegmentKey, proposed: LeadersEnd): void
  onStaged(key: SegmentKey, token: string, report: StageReport): void
  /** A producer is blocked on this segment, so its lease or roll should be prioritised. */
  onProducerBlocked(key: SegmentKey): void
}

/** Another broker coordinates the topic. */
export interface CoordinatorRedirect {
  /** Undefined if the coordinator is unknown, or is this broker but not ready yet. */
  readonly coordinator: NodeId | undefined
}

/** The replicas' view of the control plane. */
export interface CoordinatorClient {
  readonly hooks: ReplicaHooks
  /** True if this broker holds a valid leader lease for the segment. */
  leased(key: SegmentKey): boolean
  /**
   * True if this broker holds a valid lease for every segment that it leads. The cost does not grow
   * with the number of segments.
   */
  hasAllLeases(): boolean
  /**
   * Describes an open segment that only an operator can seal. With `end`, also seals it there.
   * Throws END_NOT_FORCED or METADATA_UNAVAILABLE.
   */
  forceEnd(key: SegmentKey, end: number | undefined): Forceable | CoordinatorRedirect
  /** Whether this broker holds a forced end of the segment that is not committed yet. */
  isForcingEnd(key: SegmentKey): boolean
  /** Splits or merges ranges. Resolves with the children once the change is committed. */
  resize(topic: Topic, request: ResizeRequest): Promise<readonly number[]> | CoordinatorRedirect
  /** Reports a local leader's recent writes to its coordinator. */
  reportLoad(key: SegmentKey, written: readonly PartitionBytes[]): void
  /** Range faults that coordinators cannot resolve. */
  alerts(): readonly RangeAlert[]
  /** Only coordinators hear of another broker's full disk or shutdown. */
  conditionOf(node: NodeId): BrokerCondition
  /** True if its peers or gossip have declared `node` down. It may still run, and may return. */
  isDown(node: NodeId): boolean
  /** For every change of a broker's condition. Returns a function that removes the listener. */
  onBrokersChanged(listener: () => void): () => void
  /** Has the range fail over before idle ones. The request may be lost, so repeat it while waiting. */
  requestFailover(key: Omit<SegmentKey, 'segment'>): void
  /** The brokers that are slow or excluded, each with its evidence. */
  degradedBrokers(): ReadonlyMap<NodeId, string>
  /** The hung disks and broken links that this broker knows of. */
  faults(): ClusterFaults
  /** The number of open segments that `node` holds and leads. */
  loadOf(node: NodeId): NodeLoad
  usageOf(node: NodeId): BrokerUsage
  readonly moves: MoveStatus
}

/** The moves of sealed segments in the whole cluster, as the brokers last reported them. */
export interface MoveStatus {
  progress(): MoveProgress
  /** The bytes that repairs may copy to each live server that is not leaving. Infinite if unknown. */
  roomByServer(): ReadonlyMap<NodeId, number>
  /** Set if this broker's disk is crowded, and no segment can move off it. */
  reliefObstacle(): string | undefined
}
