// The topic administration calls of BrokerApi.

import type { EastGuardError } from '../../base/errors.ts'
import type { PartitionEnd } from '../../model/group/lag.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { CompactionStatus } from '../../model/topic/compaction.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { type RemoteStorageStatus } from '../../model/topic/remote-storage.ts'
import type { DescribedRemovals, RemovalRef } from '../../model/topic/removal.ts'
import type { StoredChanges, StoredPolicy } from '../../model/topic/stored-policy.ts'
import type { HeldTopic, NamedTopic, TopicSummary } from '../../model/topic/summary.ts'
import type { TopicUsage } from '../../model/topic/usage.ts'
import type { TopicRef } from '../metadata/topic-lookup.ts'
import type { RequestContext } from './request-context.ts'

export interface TopicPage {
  /** Only names that sort after this one. */
  readonly after?: string
  readonly limit?: number
}

export interface CreateTopicRequest {
  readonly name: string
  /** Absent fields get defaults. Replication factor 0: the default, capped at the broker count. */
  readonly policy: Partial<StoredPolicy>
  /** Idempotency token in hexadecimal, or empty. A retry with it gets the original result. */
  readonly creationToken: string
  readonly ifNotExists: boolean
  /** The first replicas of each range, leader first. Default: the cluster chooses. */
  readonly replicas?: readonly (readonly NodeId[])[] | undefined
}

/** Asynchronous calls may reject with METADATA_UNAVAILABLE or, given a `ref`, UNKNOWN_TOPIC. */
export type TopicVersion = Pick<TopicView, 'name' | 'topicId' | 'version'>

export interface TopicsApi {
  create(
    context: RequestContext,
    request: CreateTopicRequest,
  ): Promise<{ readonly topic: TopicView; readonly existing: boolean }>
  /** Resolves when the deletion is committed and, without an undo window, this broker has freed the space. */
  delete(context: RequestContext, ref: TopicRef): Promise<void>
  /** Like `list`, for the topics with a pending removal, including deleted ones. */
  listWithRemovals(context: RequestContext): Promise<readonly NamedTopic[]>
  /** A linearizable read. It leaves out the topics without one. */
  describeRemovals(context: RequestContext, names: readonly string[]): Promise<DescribedRemovals>
  /** Rejects with NO_PENDING_REMOVAL. */
  undo(context: RequestContext, name: string, removal: RemovalRef): Promise<void>
  /** Rejects with NO_PENDING_REMOVAL or TOPIC_PROTECTED. */
  purge(context: RequestContext, name: string, removal: RemovalRef): Promise<void>
  /**
   * Rejects with INVALID_POLICY if `changes` has `partitions`, `rangeMode` or `ranges`, and with
   * METADATA_CONFLICT if `seen` is given and is no longer the topic's policy. `separatesPartitions`
   * also sets `retention_scope=range` and starts the splits into a range per partition.
   */
  alter(
    context: RequestContext,
    ref: TopicRef,
    changes: StoredChanges,
    seen?: StoredPolicy,
    separatesPartitions?: boolean,
  ): Promise<TopicView>
  /** Rejects as `alter` would, and changes nothing. */
  checkAlter(context: RequestContext, ref: TopicRef, changes: StoredChanges): Promise<void>
  /**
   * Raises the partition count to `total`, and optionally `retention_bytes` in proportion. The new
   * partitions form one range, which starts on `replicas` if they are given.
   */
  addPartitions(
    context: RequestContext,
    ref: TopicRef,
    total: number,
    scaleRetention?: boolean,
    replicas?: readonly NodeId[],
  ): Promise<TopicView>
  /**
   * Raises the log start offsets of all the given partitions, or of none, and returns them. Rejects
   * with OFFSET_OUT_OF_RANGE, UNKNOWN_PARTITION or TOPIC_PROTECTED. With `onFailed`, partitions
   * fail one by one, and the call rejects if none succeeds.
   */
  deleteRecords(
    context: RequestContext,
    ref: TopicRef,
    before: readonly { readonly partition: number; readonly offset: number | 'latest' }[],
    onFailed?: (partition: number, error: EastGuardError) => void,
  ): Promise<readonly { readonly partition: number; readonly offset: number }[]>
  /** Starts compaction if `endOffsets` is empty. Repeat with the returned ones until it is done. */
  compact(
    context: RequestContext,
    ref: TopicRef,
    endOffsets: readonly number[],
  ): Promise<CompactionStatus>
  /** A linearizable read, including the sizes of the segments stored on this broker. */
  describe(context: RequestContext, ref: TopicRef): Promise<TopicView>
  /** From local metadata. Rejects with UNKNOWN_TOPIC. */
  remoteStorage(context: RequestContext, ref: TopicRef): Promise<RemoteStorageStatus>
  /**
   * For routing: falls back to local metadata if the shard leader does not respond promptly. A caller
   * that needs the leaders gives `failoverMs`. Those that are down are then replaced at once, and
   * the call waits up to that long for it.
   */
  route(context: RequestContext, ref: TopicRef, failoverMs?: number): Promise<TopicView>
  /**
   * Waits until one of the topics has a newer version, and returns those that do. Their leaders that
   * are down are replaced at once.
   */
  awaitNewer(
    context: RequestContext,
    known: readonly TopicVersion[],
    waitMs: number,
  ): Promise<readonly TopicView[]>
  /** Like `route`. `isFresh` is false if it has fallen back to local metadata. */
  lookUp(context: RequestContext, ref: TopicRef): Promise<{ topic: TopicView; isFresh: boolean }>
  /** The topic in the local metadata, which may be stale. Undefined does not mean that it is absent. */
  local(context: RequestContext, ref: TopicRef): TopicView | undefined
  /** The policy that `create` would apply. Throws INVALID_POLICY or NOT_ENOUGH_BROKERS. */
  resolvePolicy(context: RequestContext, policy: Partial<TopicPolicy>): TopicPolicy
  /**
   * All user topics, sorted by name, or none: it rejects if a shard cannot be read. It has every
   * change that this broker has applied, and may lack later ones.
   */
  list(context: RequestContext, page?: TopicPage): Promise<readonly TopicSummary[]>
  /** The user topics that this broker has, sorted by name. They include all that it holds. */
  listLocal(context: RequestContext): Promise<readonly TopicView[]>
  /** Like `list`, for the topics and ranges with a segment on a broker. */
  heldBy(context: RequestContext, node: NodeId): Promise<readonly HeldTopic[]>
  /**
   * One result per topic, in order, from one call to each broker per 500 segments. It waits for no
   * leader or quorum. A request for n topics may get figures that are n milliseconds old.
   */
  usage(context: RequestContext, topics: readonly NamedTopic[]): Promise<readonly TopicUsage[]>
  /** For an estimate: the bytes that count towards retention, by `range/segment`. */
  segmentSizes(context: RequestContext, topicId: TopicId): Promise<ReadonlyMap<string, number>>
  /**
   * By partition, for display. Unlike `findOffsets`, it gives null instead of waiting for a leader.
   * `forLag` leaves out trailing markers.
   */
  endOffsets(
    context: RequestContext,
    topicId: TopicId,
    options?: { readonly forLag: boolean },
  ): Promise<readonly (PartitionEnd | null)[]>
}
