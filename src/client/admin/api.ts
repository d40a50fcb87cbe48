// The public types of the admin client, documented in docs/reference/sdk.md.

import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type { Alert, EventLoopTime } from '../../model/cluster/monitoring.ts'
import type { Moves } from '../../model/cluster/moves.ts'
import type { RegisteredBroker } from '../../model/cluster/processes.ts'
import type { RestartClaim, RestartLockHolder } from '../../model/cluster/restart-lock.ts'
import type { BrokerCore } from '../../model/cluster/servers.ts'
import type { GroupProgress, GroupSummary } from '../../model/group/summary.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Cut, TrimPlan } from '../../model/plan/types.ts'
import type { Forceable } from '../../model/segment/ends.ts'
import type { CompactionProgress } from '../../model/topic/compaction.ts'
import type {
  BrokerView,
  NodeRole,
  RangeIssue,
  RangeView,
  TopicView,
} from '../../model/topic/metadata.ts'
import type { PolicyInput } from '../../model/topic/policy.ts'
import type { PendingRemoval, PendingRemovals } from '../../model/topic/removal.ts'
import type { IsolationLevel } from '../consumer/api.ts'
import type { CallOptions } from '../types.ts'
import type { BackupAdmin } from './backups-api.ts'
import type { ConfigAdmin } from './config-api.ts'
import type {
  GroupDescription,
  OffsetReset,
  RecordLocation,
  ResetOffsetsOptions,
  ResetTarget,
  TopicReaders,
} from './groups-api.ts'
import type {
  AlterOptions,
  ChangeOptions,
  DeleteOptions,
  DeletionPreview,
  DryRunOptions,
  PolicyPreview,
  TrimPreview,
} from './preview-api.ts'
import type { RecoveryAdmin } from './recovery-api.ts'
import type { ScheduleAdmin } from './schedules-api.ts'
import type { ScrubOptions, ScrubReport } from './scrub-api.ts'
import type { TransactionInfo } from './transactions-api.ts'

export interface CompactOptions extends CallOptions {
  readonly onProgress?: (progress: CompactionProgress) => void
}

export type PolicyChanges = Omit<PolicyInput, 'partitions' | 'ranges' | 'rangeMode'>

export interface CreateTopicOptions extends CallOptions {
  /**
   * Omitted fields take the broker's defaults. The default replication factor is capped at the
   * number of brokers.
   */
  readonly policy?: PolicyInput
  /** Succeed if the topic exists, unless a key in `policy` differs. Default: TOPIC_EXISTS. */
  readonly ifNotExists?: boolean
}

export interface AddPartitionsOptions extends CallOptions {
  /** Allows it for a compacted topic, which then keeps the old value of every key that moves. */
  readonly moveKeys?: boolean
}

export interface TrimOptions extends CallOptions {
  /** Default: all. */
  readonly partitions?: readonly number[]
}

/** Which offset `listOffsets` asks for. */
export type OffsetAt = 'earliest' | 'latest' | { readonly timestampMs: number }

export interface ListOffsetsOptions extends CallOptions {
  readonly partitions?: readonly number[]
  /** Moves 'latest' back over the transaction markers that precede it. */
  readonly beforeMarkers?: boolean
  /** 'latest' is by default the last stable offset, and with 'read-uncommitted' the high watermark. */
  readonly isolation?: IsolationLevel
}

export interface PartitionOffset {
  readonly partition: number
  /** For a time beyond the last record: the end of the partition. */
  readonly offset: number
  /** The record's timestamp when a time was asked for, otherwise -1. */
  readonly timestamp: number
}

/** `offset` is the partition's new start. */
/** `previewed` deletes exactly the records that a dry run counted, whatever was written since. */
export type TrimTarget = number | OffsetAt | { readonly previewed: TrimPlan }

export interface TrimmedPartition
  extends PartitionOffset,
    Pick<Cut, 'heldBack' | 'deletedUnstable'> {}

/** Only the responding broker has a version and disk sizes. The others have `''` and 0. */
export interface BrokerInfo extends BrokerView {
  readonly version: string
  readonly diskTotalBytes: number
  readonly diskFreeBytes: number
  /** The broker rejects writes for lack of disk space, according to the responding broker. */
  readonly diskFull: boolean
}

export interface ClusterInfo {
  readonly clusterId: string
  /** The broker that answered. */
  readonly nodeId: string
  readonly brokerVersion: string
  readonly brokers: readonly BrokerInfo[]
  readonly topics: number
  readonly ranges: number
  readonly segments: number
  /**
   * The number of metadata shards. `shardsLed` counts those with a known leader. The counts of
   * topics and ranges are complete only if the two are equal, and can be about two seconds old.
   */
  readonly shards: number
  readonly shardsLed: number
  /** Ranges with too few replicas. `unavailable` counts those not writable or fully readable. */
  readonly underReplicated: number
  readonly unavailable: number
  /** A sample of the unavailable and under-replicated ranges, most severe first. */
  readonly issues: readonly RangeIssue[]
}

export interface CreatedTopic extends TopicView {
  /** False if `ifNotExists` was set and the topic already existed. */
  readonly created: boolean
}

export interface ForceableEnd extends Forceable {
  /** The number of the open segment. */
  readonly segment: number
}

export interface Admin extends BackupAdmin, ConfigAdmin, RecoveryAdmin, ScheduleAdmin {
  /**
   * Creates a topic; internal retries are idempotent. Rejects with TOPIC_EXISTS,
   * INVALID_TOPIC_NAME, INVALID_POLICY, NOT_ENOUGH_BROKERS, or NOT_ENOUGH_REPLICAS if too few
   * brokers are up to write to it.
   */
  createTopic(name: string, options?: CreateTopicOptions): Promise<CreatedTopic>
  deleteTopic(name: string, options: DryRunOptions): Promise<DeletionPreview>
  /** Rejects with UNKNOWN_TOPIC, TOPIC_PROTECTED. */
  deleteTopic(name: string, options?: DeleteOptions): Promise<void>
  /** The deleted topics and changes of policy whose records are kept for `undo_window_ms`. */
  listRemovals(options?: CallOptions & { readonly topic?: string }): Promise<PendingRemovals>
  /** Brings a deleted topic back, or restores its retention and cleanup policy. Rejects with NO_PENDING_REMOVAL. */
  undoRemoval(topic: string, options?: CallOptions): Promise<PendingRemoval>
  /** Ends the topic's undo window now. Rejects with NO_PENDING_REMOVAL or TOPIC_PROTECTED. */
  purgeRemoval(topic: string, options?: CallOptions): Promise<PendingRemoval>
  alterTopic(name: string, changes: PolicyChanges, options: DryRunOptions): Promise<PolicyPreview>
  alterTopic(name: string, changes: PolicyChanges, options?: AlterOptions): Promise<TopicView>
  /** Compacts everything written so far, except what `minCompactionLagMs` protects, and waits. */
  compactTopic(topic: string, options?: CompactOptions): Promise<CompactionProgress>
  deleteRecords(
    topic: string,
    before: number | OffsetAt,
    options: TrimOptions & DryRunOptions,
  ): Promise<TrimPreview>
  /**
   * Deletes the records before an offset, a time or the end. Returns the new start offsets. A time and
   * 'latest' stop at an open transaction.
   */
  deleteRecords(
    topic: string,
    before: TrimTarget,
    options?: TrimOptions & ChangeOptions,
  ): Promise<readonly TrimmedPartition[]>
  /** Increases the partition count to `partitions`. Some keys then map to other partitions, so a compacted topic needs `moveKeys`. */
  addPartitions(
    name: string,
    partitions: number,
    options?: AddPartitionsOptions,
  ): Promise<TopicView>
  /** Rejects with UNKNOWN_TOPIC. */
  describeTopic(name: string, options?: CallOptions): Promise<TopicView>
  /**
   * Describes the topic on each broker that has a replica of it; `held` is that broker's copy.
   * Omits brokers that are down or do not respond within 3 s.
   */
  describeReplicas(topic: TopicView, options?: CallOptions): Promise<ReadonlyMap<NodeId, TopicView>>
  /** Describes the named topics, or all topics. */
  describeTopics(names?: readonly string[], options?: CallOptions): Promise<readonly TopicView[]>
  /** Returns all topic names, sorted. `internal` includes the system topics. */
  listTopics(options?: CallOptions & { readonly internal?: boolean }): Promise<readonly string[]>
  /** Returns the groups of all kinds, sorted by name. */
  listGroups(options?: CallOptions): Promise<readonly GroupSummary[]>
  /** The groups with an offset or a member in the topic. It makes one request per group of the cluster. */
  listReaders(topic: string, options?: CallOptions): Promise<TopicReaders>
  /** Returns members, committed offsets and lag. Rejects with UNKNOWN_GROUP. */
  describeGroup(group: string, options?: CallOptions): Promise<GroupDescription>
  /** The waiting records of a group that uses `run`, and the age of its oldest unfinished record. */
  describeProgress(group: string, options?: CallOptions): Promise<GroupProgress>
  /**
   * Stores a request to try a waiting record now, which the partition's owner applies. Rejects with
   * RECORD_NOT_WAITING, TOO_MANY_RECORD_REQUESTS or UNKNOWN_GROUP.
   */
  retryRecord(group: string, record: RecordLocation, options?: CallOptions): Promise<void>
  /** Like `retryRecord`, for every waiting record. Resolves with their number. */
  retryAllRecords(group: string, options?: CallOptions): Promise<number>
  /**
   * Like `retryRecord`. The record goes to `deadLetterTopic` or `onFailure`, or else is skipped, and
   * cannot be retried. Of a batch, name the one record that fails: the listed batch is refused.
   */
  giveUpRecord(group: string, record: RecordLocation, options?: CallOptions): Promise<void>
  /**
   * Sets where a group resumes. Given a `topic`, it creates an unknown group. Rejects with
   * GROUP_ACTIVE, UNKNOWN_GROUP, OFFSET_OUT_OF_RANGE or PREVIEW_OUTDATED.
   */
  resetOffsets(
    group: string,
    to: ResetTarget,
    options?: ResetOffsetsOptions & CallOptions,
  ): Promise<readonly OffsetReset[]>
  /** Deletes a group's committed offsets. Rejects with GROUP_ACTIVE or UNKNOWN_GROUP. */
  deleteGroup(group: string, options?: CallOptions): Promise<void>
  /** The open transactions, sorted by id. `all` adds the other transactional ids. */
  listTransactions(
    options?: CallOptions & { readonly all?: boolean },
  ): Promise<readonly TransactionInfo[]>
  /** Aborts like a time-out. Rejects with UNKNOWN_TRANSACTIONAL_ID or INVALID_TRANSACTION_STATE. */
  abortTransaction(transactionalId: string, options?: CallOptions): Promise<void>
  /** Aborts the partition's oldest open transaction if no coordinator knows it. */
  abortHangingTransaction(
    topic: string,
    partition: number,
    options?: CallOptions,
  ): Promise<{ readonly firstOffset: number }>
  describeCluster(options?: CallOptions): Promise<ClusterInfo>
  /** Ranges led, replicas and bytes per broker. */
  describeUsage(options?: CallOptions): Promise<readonly BrokerUsage[]>
  /** The progress of repairs and drains, and the servers whose segments the others have no room for. */
  describeMoves(options?: CallOptions): Promise<Moves>
  /** For how long the event loop of each live broker has been busy. */
  describeEventLoops(options?: CallOptions): Promise<readonly EventLoopTime[]>
  /** Every broker that has ever registered, with the release, uptime and cluster keys of live ones. */
  describeProcesses(options?: CallOptions): Promise<readonly RegisteredBroker[]>
  /** The server and core of every broker that has ever registered. */
  describeCores(options?: CallOptions): Promise<readonly BrokerCore[]>
  /** The cluster's fault tolerance margin, and the risks of stopping the servers of these brokers. */
  describeMargin(stopping?: readonly NodeId[], options?: CallOptions): Promise<Margin>
  /** The pending and firing alerts of the whole cluster, firing ones first. */
  listAlerts(options?: CallOptions): Promise<readonly Alert[]>
  /**
   * 'draining' moves a broker's replicas to other brokers, 'member' undoes that, and 'removed'
   * drains it permanently. Resolves when the role is committed, before the data has moved. Rejects
   * with UNKNOWN_BROKER, or METADATA_CONFLICT if the broker was already removed. A first core
   * takes its whole server along.
   */
  setBrokerRole(nodeId: NodeId, role: NodeRole, options?: CallOptions): Promise<void>
  /**
   * Sets the role 'draining' only if all of `staying` are still members, as one atomic change.
   * Resolves with whether the broker is draining.
   */
  drainBroker(nodeId: NodeId, staying: readonly NodeId[], options?: CallOptions): Promise<boolean>
  /**
   * Takes or renews the lock of `eg-cli rolling-restart` for a minute, and resolves with undefined.
   * If another token has the lock, resolves with its holder. Taking it needs the admin grant.
   */
  lockRestarts(claim: RestartClaim, options?: CallOptions): Promise<RestartLockHolder | undefined>
  /** Releases that lock, if `token` has it. */
  unlockRestarts(token: string, options?: CallOptions): Promise<void>
  /**
   * Splits a range and resolves with its two children. `at` is the first partition of the second;
   * the default is the middle. Rejects with RANGE_FIXED if the range cannot be split.
   */
  splitRange(
    topic: string,
    range: number,
    options?: CallOptions & { readonly at?: number },
  ): Promise<readonly [RangeView, RangeView]>
  /** Merges two neighbouring ranges and resolves with the new one. Rejects with RANGE_FIXED. */
  mergeRanges(topic: string, left: number, right: number, options?: CallOptions): Promise<RangeView>
  /**
   * Previews `forceEnd` for a range that is unavailable because no replica is known to have its
   * whole open segment. Rejects with END_NOT_FORCED if the range may still recover automatically.
   */
  describeForcedEnd(topic: string, range: number, options?: CallOptions): Promise<ForceableEnd>
  /**
   * Seals the open segment after its first `end` entries, which a live replica must have. Later
   * entries are lost, even if acknowledged. Resolves once the next segment is open, or after 2.5 s
   * if it is still being prepared.
   */
  forceEnd(
    topic: string,
    range: number,
    at: { readonly segment: number; readonly end: number },
    options?: CallOptions,
  ): Promise<ForceableEnd>
  /**
   * Verifies the stored segments of a topic, or of all topics, and repairs damaged copies.
   * Unrepaired damage and unreachable brokers do not reject: check `healthy`.
   */
  scrub(topic?: string, options?: ScrubOptions): Promise<ScrubReport>
  /** Looks up offsets by position or time, by default in all partitions. */
  listOffsets(
    topic: string,
    at: OffsetAt,
    options?: ListOffsetsOptions,
  ): Promise<readonly PartitionOffset[]>
}
