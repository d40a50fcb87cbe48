// The committed offset calls of BrokerApi.

import type {
  AdvanceRequest,
  ClaimRequest,
  ClaimResult,
  CommitRequest,
  GroupOffsets,
  KafkaGroupOffsets,
  ResetRequest,
  TopicPartition,
} from '../../model/group/offsets.ts'
import type {
  ClaimedProgress,
  DescribedProgress,
  FetchedProgress,
  GroupRequests,
  NewRecordRequest,
  ProgressCommit,
  ProgressCommitResult,
  ProgressQuery,
} from '../../model/group/progress-messages.ts'
import type { OutputsQuery, StoredOutput } from '../../model/group/source-span.ts'
import type { GroupSummary } from '../../model/group/summary.ts'
import type { TopicId } from '../../model/ids.ts'
import type { RedirectBroker } from '../../model/topic/redirect.ts'
import type { RequestContext } from './request-context.ts'

/**
 * A group's coordinator is the leader of its partition of the offsets topic. Calls are forwarded
 * to it. A write takes effect entirely or not at all; after a retriable error its outcome is unknown.
 */
export interface OffsetsApi extends ProgressApi {
  findCoordinator(context: RequestContext, group: string): Promise<RedirectBroker>
  /** Fences earlier owners in a native group, then reads. Rejects with STALE_EPOCH or GROUP_ACTIVE. */
  claim(context: RequestContext, request: ClaimRequest): Promise<ClaimResult>
  /** Rejects with STALE_EPOCH, PARTITION_NOT_OWNED, UNKNOWN_TOPIC or UNKNOWN_PARTITION. */
  commit(context: RequestContext, request: CommitRequest): Promise<void>
  /** Sets offsets from outside the group, creating it if needed. Rejects with GROUP_ACTIVE. */
  reset(context: RequestContext, request: ResetRequest): Promise<void>
  /** Compare-and-set for a cursor group. False if the offset was not the expected one. */
  advance(context: RequestContext, request: AdvanceRequest): Promise<boolean>
  /** Undefined for an unknown group. */
  fetch(context: RequestContext, group: string): Promise<GroupOffsets | undefined>
  /** Like `fetch`, with the negative offsets and leader epochs that Kafka clients committed. */
  fetchForKafka(context: RequestContext, group: string): Promise<KafkaGroupOffsets | undefined>
  /** Like `fetch`, with a native group's live members. Rejects with UNKNOWN_GROUP. */
  describe(context: RequestContext, group: string): Promise<GroupOffsets>
  /** The user that last wrote to the group. */
  lastWriter(context: RequestContext, group: string): Promise<string | undefined>
  /** Rejects with UNKNOWN_GROUP or GROUP_ACTIVE. */
  delete(context: RequestContext, group: string): Promise<void>
  /** Rejects with UNKNOWN_GROUP, or GROUP_ACTIVE if a member may be reading one of the topics. */
  deleteOffsets(
    context: RequestContext,
    group: string,
    partitions: readonly TopicPartition[],
  ): Promise<void>
  /** How far a pipeline's output topic has stored the outputs of its input. Rejects with NOT_READY. */
  findOutputs(context: RequestContext, query: OutputsQuery): Promise<readonly StoredOutput[]>
  /** All groups of the cluster, sorted by name. */
  list(context: RequestContext): Promise<readonly GroupSummary[]>
  /** The groups with an offset or a member in the topic, by name. */
  listReaders(context: RequestContext, topicId: TopicId): Promise<readonly GroupSummary[]>
}

/** The progress of `run`. */
export interface ProgressApi {
  /** Like `claim` and then `fetchProgress`. */
  claimProgress(context: RequestContext, request: ClaimRequest): Promise<ClaimedProgress>
  /** Like `commit`. It never rejects because of the progress. */
  commitProgress(context: RequestContext, request: ProgressCommit): Promise<ProgressCommitResult>
  fetchProgress(context: RequestContext, query: ProgressQuery): Promise<FetchedProgress>
  /** The partitions that have progress. Rejects with UNKNOWN_GROUP. */
  describeProgress(context: RequestContext, group: string): Promise<DescribedProgress>
  /** The requests that the owners have not applied. Empty for an unknown group. */
  fetchRecordRequests(context: RequestContext, group: string): Promise<GroupRequests>
  /** Rejects with UNKNOWN_GROUP, RECORD_NOT_WAITING, TOO_MANY_RECORD_REQUESTS or UNSUPPORTED_VERSION. */
  addRecordRequest(context: RequestContext, request: NewRecordRequest): Promise<void>
}
