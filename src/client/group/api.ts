// The public types of group consumers, documented in docs/develop/consuming.md#consumer-groups.

import type { OffsetAt } from '../admin/api.ts'
import type { ConsumerOptions } from '../consumer/api.ts'
import type { Destination, RunOptions } from '../run/api.ts'
import type {
  Bytes,
  CallOptions,
  CloseOptions,
  ConsumerBatch,
  ConsumerRecord,
  TopicDefinition,
} from '../types.ts'

export interface TopicPartition {
  readonly topic: string
  readonly partition: number
}

export interface TopicPartitionOffset extends TopicPartition {
  /** The offset of the next record to process. */
  readonly offset: number
}

export interface AssignedPartition extends TopicPartitionOffset {
  /** Changes when the topic is deleted and created again. */
  readonly topicId: string
  /** Increases whenever the partition gets an owner, so it can serve as a fencing token. */
  readonly epoch: number
}

/** After 'lost', another member may already own the partitions, and they cannot be committed. */
export type RevokeReason = 'rebalance' | 'close' | 'lost'

type SharedOptions = Pick<
  ConsumerOptions,
  | 'prefetchBytes'
  | 'onOffsetOutOfRange'
  | 'onUnreadable'
  | 'signal'
  | 'isolation'
  | 'onOpenTransaction'
  | 'openTransactionTimeoutMs'
>

/** Give exactly one of `topic`, `topics` and `pattern`. */
export interface GroupConsumerOptions extends SharedOptions {
  readonly group: string
  readonly topic?: string
  readonly topics?: readonly string[]
  /** Subscribes to all topics with a matching name, including those created later. */
  readonly pattern?: RegExp
  /**
   * Where to start in a partition that has no committed offset. Default 'earliest'. Partitions that
   * are added after the group's first start are always read from their beginning.
   */
  readonly from?: OffsetAt
  /** Commit finished records periodically, on revocation and on close. Default true. */
  readonly autoCommit?: boolean
  /** Default 1,000 ms. */
  readonly autoCommitIntervalMs?: number
  /** The member is evicted after this long without a heartbeat. Default 3,000 ms. */
  readonly sessionTimeoutMs?: number
  /** How long a revocation waits for unfinished records and `onRevoked`. Default 60,000 ms. */
  readonly releaseTimeoutMs?: number
  /** Interval between checks for new partitions and topics. Default 5,000 ms. */
  readonly metadataRefreshMs?: number
  /** Makes the member static: after a restart it gets the same partitions. Unique in the group. */
  readonly instanceId?: string
  /**
   * The most records in a batch. Smaller prefetched batches of a partition are merged up to it.
   * Default: merges up to 500 records, and leaves larger batches whole.
   */
  readonly maxBatchRecords?: number
  /** Stop when all assigned partitions have been read to their end. Default false. */
  readonly stopAtEnd?: boolean
  /** Ends the iteration after this long without a record. Default: no timeout. */
  readonly idleTimeoutMs?: number
  /** How long to retry an unavailable partition or group. Default: without limit. */
  readonly unavailableTimeoutMs?: number
  /** Awaited before the first record of these partitions. May call `seek` and `pause`. */
  readonly onAssigned?: (partitions: readonly AssignedPartition[]) => unknown
  /** Awaited before the partitions are released. May call `commit`, unless they are lost. */
  readonly onRevoked?: (partitions: readonly TopicPartition[], reason: RevokeReason) => unknown
}

/** Give either `topic` or `topics`. Each record is read by the definition of its topic. */
export interface TypedGroupConsumerOptions<T extends TopicDefinition>
  extends Omit<GroupConsumerOptions, 'topic' | 'topics' | 'pattern'> {
  readonly topic?: T
  readonly topics?: readonly T[]
}

/** A record or batch that is processed in the background. End it with `finish` or `abandon`. */
export interface DeferredRecords {
  /** Fires when the partition is being revoked, is lost, or is moved by `seek`. */
  readonly signal: AbortSignal
  /** Whether more of these records may be started: no signal yet, and the session is valid. */
  readonly active: boolean
  /** Marks the records of a batch before `offset` as finished. */
  advance(offset: number): void
  finish(): void
  /** Lets a revocation proceed. Commits stay before the unfinished records, so they repeat. */
  abandon(): void
}

export interface GroupCloseOptions extends CloseOptions {
  readonly leaveGroup?: boolean
}

export interface PartitionStatus extends TopicPartition {
  /** All records before this offset are finished. */
  readonly offset: number
  /** The offsets from there on that can be read now. Null if a leader of the topic did not answer. */
  readonly lag: number | null
  /** The further offsets that an open transaction holds back. */
  readonly heldBack: number | null
  /** The lag without the records that `run` has finished out of order. Null if unknown. */
  readonly unfinished: number | null
  readonly paused: boolean
}

export interface ConsumerStatus {
  /** 'new' until the first `next()` or `run`. */
  readonly state: 'new' | 'running' | 'closed' | 'failed'
  /** Why it has failed. */
  readonly error: unknown
  /** It is a member, and the leaders of all its partitions have answered this call. */
  readonly connected: boolean
  /** It has joined the group, and its heartbeats succeed. */
  readonly member: boolean
  /** When a record was last finished, in ms since 1970-01-01 UTC. */
  readonly lastProgressAt: number | null
  /** The time since it last finished a record, or since `status` last found none for it to process. */
  readonly stalledMs: number
  /**
   * For a liveness probe: like `stalledMs`, but failed attempts and waits for a retry reset it. It is
   * at least the time by which a running call has passed `handlerTimeoutMs`.
   */
  readonly stuckMs: number
  /** The records or batches of `run` that wait for a retry. */
  readonly waiting: number
  /** The number of partitions that `run` does not read, because too many keys are unfinished. */
  readonly fullPartitions: number
  /** These three are sums over `partitions`, and null unless `connected`. */
  readonly lag: number | null
  readonly heldBack: number | null
  readonly unfinished: number | null
  readonly partitions: readonly PartitionStatus[]
}

/**
 * Joins at the first `next()`. A record or batch is finished when the next one is requested, so a
 * stream, which reads ahead, gets INVALID_ARGUMENT: use `writeTo`.
 */
export interface GroupConsumer<K = Bytes, V = Bytes>
  extends AsyncIterable<ConsumerRecord<K, V>>,
    AsyncDisposable {
  /** Iterates by batch, which is cheaper per record. */
  batches(): AsyncIterable<ConsumerBatch<K, V>>
  /** Calls a handler instead of iterating. Resolves when the consumer has closed. */
  run(options: RunOptions<K, V>): Promise<void>
  /**
   * Like `run`, but writes to a stream and commits only what that has written. `format` returns a
   * chunk or an array of chunks, and may be async. Refuses a Transform. Leaves the stream open.
   */
  writeTo(destination: Destination, format: (batch: ConsumerBatch<K, V>) => unknown): Promise<void>
  /**
   * Keeps the record or batch just delivered unfinished while the iteration continues. Deferred
   * records may finish in any order; commits stop at the first unfinished one of each partition.
   */
  defer(): DeferredRecords
  /**
   * Commits the given offsets, or by default all finished records and the one just delivered.
   * Rejects with PARTITION_NOT_OWNED or STALE_EPOCH if this member does not own a partition.
   */
  commit(offsets?: readonly TopicPartitionOffset[]): Promise<void>
  /** Stops delivering these partitions. Default: all, including those assigned later. */
  pause(partitions?: readonly TopicPartition[]): void
  resume(partitions?: readonly TopicPartition[]): void
  /** Moves the position; commits follow it, even backwards. Throws PARTITION_NOT_OWNED. */
  seek(to: TopicPartitionOffset): void
  /** The offset of the next record to deliver; undefined if the partition is not assigned. */
  position(partition: TopicPartition): number | undefined
  assignment(): readonly TopicPartition[]
  /** For a health probe. Reports a broker's failure instead of rejecting. `timeoutMs` defaults to 800. */
  status(options?: CallOptions): Promise<ConsumerStatus>
  /**
   * Commits finished records and hands the partitions over. Leaving a `for await` loop does the
   * same. With `leaveGroup: false`, a static member's partitions wait for its restart until the
   * session times out.
   */
  close(options?: GroupCloseOptions): Promise<void>
}
