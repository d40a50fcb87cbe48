// Interface of the metadata log: propose, read and subscribe. It hides the Raft shards.

import type { ShardVoters } from '../../core/margin/survey.ts'
import type { Command, ResultOf } from '../../core/metadata/commands.ts'
import type { ClusterView, Reservation, Topic } from '../../core/metadata/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { TopicLookup, TopicRef } from './topic-lookup.ts'

/**
 * Called after a change of topics or of the cluster's settings, before its proposer is answered.
 * Must not throw.
 */
export type MetadataListener = (changed: readonly TopicId[], shard: number) => void

export interface MetadataLog {
  /** The brokers, users and feature level. Values are immutable; the maps change in place. */
  readonly state: ClusterView
  readonly shardCount: number
  /** From a recovery until the operator's release. The metadata may not name all that must be kept. */
  readonly isCollectionSuspended: boolean
  /** A local lookup, which may be stale. A topic with a segment or files here is never unknown. */
  topic(topicId: TopicId): TopicLookup
  topicNamed(name: string): TopicLookup
  /** A restore's reservation for an absent topic. A local lookup, as fresh as that of the topic. */
  reservation(ref: TopicRef): Reservation | undefined
  /** The topics that this broker has. They include all that it holds, but not all that exist. */
  localTopics(): ReadonlyMap<TopicId, Topic>
  /** A lookup for a client. It keeps the topic known for a while, or starts to fetch it. */
  watch(ref: TopicRef): TopicLookup
  /**
   * Like `watch`, but waits while the topic is unknown. Undefined means absent. Rejects with
   * METADATA_UNAVAILABLE or TOO_MANY_REQUESTS.
   */
  load(ref: TopicRef): Promise<Topic | undefined>
  /**
   * Runs `work` once the topic is known, and keeps it known until then. Rejects with
   * METADATA_UNAVAILABLE.
   */
  whileKnown<T>(ref: TopicRef, work: () => Promise<T>): Promise<T>
  /**
   * Resolves with the command's result once it is committed and applied. With `term`, it can only
   * be appended in that Raft term. Rejects with METADATA_UNAVAILABLE (not accepted), TIMEOUT
   * (outcome unknown), STORAGE_FULL, TOO_MANY_REQUESTS, BROKER_STOPPED, DISK_FAILED, or
   * UNSUPPORTED_VERSION if the command needs a higher feature level.
   */
  propose<C extends Command>(command: C, term?: number): Promise<ResultOf<C['kind']>>
  /** Throws METADATA_UNAVAILABLE if a client may have given its request up. `propose` calls it. */
  refuseAfterStall(): void
  /**
   * Like `load`, but includes every change to the topic that any broker acknowledged before this
   * call. Only this proves that a topic was deleted.
   */
  readBarrier(ref: TopicRef): Promise<Topic | undefined>
  /** A read barrier on every shard, after which a listing has every acknowledged topic. */
  readBarrierOnAll(): Promise<void>
  /** Whether `localTopics` has all topics of the shard. True for a shard that this broker leads. */
  isComplete(shard: number): boolean
  /** The SHARD_TOTALS of a shard that is not complete. Undefined if they are missing or stale. */
  reportedTotals(shard: number): Uint8Array | undefined
  /** Supplies them to other brokers. The array must stay the same until the totals change. */
  serveTotals(totalsOf: (shard: number) => Uint8Array | undefined): void
  shardOf(topicId: TopicId): number
  /** The index up to which a shard's log is applied here. */
  appliedOf(shard: number): number
  /** Returns an unsubscribe function. A changed topic that is absent was deleted. */
  onChange(listener: MetadataListener): () => void
  /** Waits briefly for pending proposals, then closes. */
  close(): Promise<void>
}

/** What a survey of the margin needs from the shards. */
export interface VoterPlacement {
  /** This broker's `metadata_replication_factor`; 0 for the default. */
  readonly configuredVoters: number
  /** The presumed leader of shard 0. */
  registryLeader(): NodeId | undefined
  topicsOf(shard: number): ReadonlyMap<TopicId, Topic>
  /** Resolves once the shard is applied up to `index`, or by default up to its leader's commit. */
  reach(shard: number, index?: number): Promise<void>
  /** Brings the views of a led shard up to date, which spares each a read barrier in `reach`. */
  announce(shard: number): void
  /** The number of voters rises only if `responders` finds enough brokers. */
  confirmBrokersBy(responders: () => Promise<ReadonlySet<NodeId>>): void
  /** The brokers and number of voters in this broker's plan, and the shards that it leads. */
  outlook(): {
    readonly ring: readonly NodeId[]
    readonly voters: number
    readonly perZone: number
    readonly shards: readonly (ShardVoters & { readonly shard: number; readonly index: number })[]
  }
}
