// The public types of the SDK, documented in docs/reference/sdk.md. Every expected error is an
// EastGuardError with a stable `code`.

import type { Codec } from '../base/compression/codecs.ts'
import type { EastGuardError } from '../base/errors.ts'
import type { BrokerUsage } from '../model/cluster/broker-usage.ts'
import type { Margin } from '../model/cluster/margin.ts'
import type { Alert } from '../model/cluster/monitoring.ts'
import type { GroupSummary } from '../model/group/summary.ts'
import type { NodeId } from '../model/ids.ts'
import type { Forceable } from '../model/segment/ends.ts'
import type { CompactionProgress } from '../model/topic/compaction.ts'
import type {
  BrokerView,
  NodeRole,
  RangeIssue,
  RangeView,
  TopicView,
} from '../model/topic/metadata.ts'
import type { Acks, TopicPolicy } from '../model/topic/policy.ts'
import type { Log } from '../ports/log.ts'
import type { Access, Credentials } from './admin/access-api.ts'
import type { BackupAdmin } from './admin/backups-api.ts'
import type {
  GroupDescription,
  OffsetReset,
  ResetOffsetsOptions,
  ResetTarget,
} from './admin/groups-api.ts'
import type { RecoveryAdmin } from './admin/recovery-api.ts'
import type { ScrubOptions, ScrubReport } from './admin/scrub-api.ts'
import type { TransactionInfo } from './admin/transactions-api.ts'
import type { GroupConsumer, GroupConsumerOptions } from './group/api.ts'
import type { Pipeline, PipelineOptions } from './pipeline/api.ts'
import type { Deserializers, Serializers } from './serialization.ts'
import type { Table, TableOptions } from './table/api.ts'
import type { TlsOptions } from './tls-options.ts'
import type { Transactional, TransactionalOptions } from './transaction/api.ts'

/** Options common to all admin calls. */
export interface CallOptions {
  /**
   * Total time allowed, including retries, before the call rejects with TIMEOUT. Default: the
   * client's `requestTimeoutMs`.
   */
  readonly timeoutMs?: number
  /** Aborting rejects the call with ABORTED. */
  readonly signal?: AbortSignal
}

/** A logger, such as `console`. Receives a message and fields, with any Error under `err`. */
export type ClientLog = Omit<Log, 'child'>

export interface ClientOptions {
  /** Bootstrap brokers as `host:port`; the rest are discovered. Default `['127.0.0.1:2921']`. */
  readonly seeds?: readonly string[]
  /** Connects with TLS and verifies the brokers' certificates. Default false. */
  readonly tls?: boolean | TlsOptions | undefined
  /** A user and password, or a token. Default: no login. */
  readonly credentials?: Credentials | undefined
  /** Identifies the client in broker logs. Default 'eastguard-sdk'. */
  readonly clientName?: string
  /** Timeout of one connection attempt, including the handshake. Default 5,000 ms. */
  readonly connectTimeoutMs?: number
  /** Timeout of a single request, and of an admin call with its retries. Default 30,000 ms. */
  readonly requestTimeoutMs?: number
  /** Initial retry back-off. Doubles after each failure, with jitter. Default 50 ms. */
  readonly backoffMs?: number
  /** Maximum retry back-off. Default 1,000 ms. */
  readonly backoffMaxMs?: number
  /** Consumers prefer replicas on brokers with this `host_label`. Default: the host name. */
  readonly hostLabel?: string
  /** With no replica on the same host, consumers prefer this `rack_label`. Default: none. */
  readonly rackLabel?: string
  /** Logs failures that the client retries. Default: warnings and errors to standard error. */
  readonly log?: ClientLog
}

/** A key, a value or a header's value: bytes, or text that is sent as UTF-8. */
export type Data = string | Uint8Array

type HeadersToSend =
  | Readonly<Record<string, Data | null>>
  | ReadonlyMap<string, Data | null>
  | readonly { readonly key: string; readonly value: Data | null }[]

export interface ProducerRecord<K = Data, V = Data> {
  readonly topic: string
  /** Decides the partition unless `partition` is given. Absent or null: no key. */
  readonly key?: K | null | undefined
  /** Null is stored as null, distinct from an empty value. */
  readonly value: V | null
  /** An object, a Map or a list. Only a list can repeat a key. */
  readonly headers?: HeadersToSend | undefined
  /** ms since 1970-01-01 UTC. Default: now. */
  readonly timestamp?: number | undefined
  readonly partition?: number | undefined
}

/** Where a record was stored. */
export interface RecordPlace {
  readonly partition: number
  /** -1 if unknown: with acks '0', or for a duplicate of a batch the broker no longer tracks. */
  readonly offset: number
  /** The record's timestamp as consumers see it. */
  readonly timestamp: number
}

/** The outcome of one record, in `detail.results` of the error of a failed `sendBatch`. */
export type SendResult =
  | ({ readonly status: 'stored' } & RecordPlace)
  /** 'failed': not stored, and safe to send again. 'unknown': it may have been stored. */
  | { readonly status: 'failed' | 'unknown'; readonly error: EastGuardError }

/** Receives the serialized record. Returns its partition, or undefined for the default choice. */
export type Partitioner = (
  record: Pick<ConsumerRecord, 'topic' | 'key' | 'value'>,
  partitions: number,
) => number | undefined

export interface ProducerOptions extends TransactionalOptions {
  /** From its first send, fences earlier producers of this name. Implies idempotence. */
  readonly name?: string
  /** Called for records without a `partition`. */
  readonly partitioner?: Partitioner
  /**
   * '0': do not wait; '1': wait until the record is durable on the leader; 'all': on every replica.
   * Default: the topic's `acksDefault`.
   */
  readonly acks?: Acks | 0 | 1
  /** Batch compression. Default 'none'. */
  readonly codec?: Codec
  /** Maximum batch size before compression, capped by the topic's limit. Default 1 MiB. */
  readonly maxBatchBytes?: number
  /** Maximum records per batch. Default 20,000. */
  readonly maxBatchRecords?: number
  /**
   * How long a batch waits for more records; 0 waits one event loop turn. Default: one turn if no
   * request is in flight, otherwise 5 ms, or up to 15 ms while the brokers are slow.
   */
  readonly lingerMs?: number
  /** Retries neither duplicate nor reorder records. Default: true when acks is 'all'. */
  readonly idempotent?: boolean
  /** Maximum bytes of unacknowledged records; above it `send()` waits. Default 32 MiB. */
  readonly bufferBytes?: number
  /** Time before `send()` rejects with TIMEOUT, including retries. Default 120,000 ms. */
  readonly deliveryTimeoutMs?: number
}

export interface SendOptions {
  /**
   * Aborting rejects with ABORTED. A record that is already in a batch is still sent, and
   * `detail.maybeStored` is then true.
   */
  readonly signal?: AbortSignal
}

/** Where a consumer begins in each partition. */
export type ConsumeFrom =
  | 'earliest'
  | 'latest'
  /** The first record at or after this time, in ms since 1970-01-01 UTC. */
  | { readonly timestampMs: number }
  /** The same offset in every partition. */
  | { readonly offset: number }
  /** Offset by partition; partitions that are not named begin at `otherwise` (default 'earliest'). */
  | {
      readonly offsets: Readonly<Record<number, number>>
      readonly otherwise?: 'earliest' | 'latest'
    }

/** Records whose xxh32(key) lies in [least, greatest]; records without a key are in no span. */
export interface KeySpan {
  readonly least: number
  readonly greatest: number
}

/** The offsets in [offset, nextOffset) cannot be delivered. */
export interface UnreadableRecords {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly nextOffset: number
  /** DECODE_FAILED or RECORDS_LOST. */
  readonly error: EastGuardError
}

export interface ConsumerOptions {
  readonly topic: string
  /** Default: all partitions that exist when the consumer starts. */
  readonly partitions?: readonly number[]
  /** Default 'earliest'. */
  readonly from?: ConsumeFrom
  /**
   * Stop at the end offsets as of the consumer's start, or at later ones if compaction replaces
   * unread records meanwhile. Default false: wait for new records.
   */
  readonly stopAtEnd?: boolean
  readonly keySpan?: KeySpan
  /** Prefetch limit. Batches are not split, so one batch may exceed it. Default 8 MiB. */
  readonly prefetchBytes?: number
  /** What to do when the next offset was removed by retention, or never existed. Default 'error'. */
  readonly onOffsetOutOfRange?: 'error' | 'earliest' | 'latest'
  /**
   * What to do at an undecodable batch or at lost records. Default 'error'. 'skip' logs a warning
   * and continues. A function is awaited before they are skipped; if it throws, the consumer fails.
   */
  readonly onUnreadable?: 'error' | 'skip' | ((records: UnreadableRecords) => unknown)
  /** How long to retry an unavailable partition. Default 120,000 ms; Infinity is allowed. */
  readonly unavailableTimeoutMs?: number
  /**
   * Ends the iteration after this long without a record. Rejects if a partition has not been read
   * to its end. Default: no timeout.
   */
  readonly idleTimeoutMs?: number
  /** Ends the iteration with ABORTED. */
  readonly signal?: AbortSignal
}

export interface RecordHeader {
  readonly key: string
  readonly value: Uint8Array | null
}

/** Key, value and headers are views into a larger buffer: copy what you keep for long. */
export interface ConsumerRecord<K = Uint8Array, V = Uint8Array> {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly timestamp: number
  readonly key: K | null
  readonly value: V | null
  readonly headers: readonly RecordHeader[]
}

/** The records of one stored batch. A large batch is delivered in several parts. */
export interface ConsumerBatch<K = Uint8Array, V = Uint8Array> {
  readonly topic: string
  readonly partition: number
  readonly records: readonly ConsumerRecord<K, V>[]
  /** The offset at which to resume after these records. */
  readonly nextOffset: number
  /** The end of the partition when the batch was sent. */
  readonly highWatermark: number
}

export interface CompactOptions extends CallOptions {
  readonly onProgress?: (progress: CompactionProgress) => void
}

export type PolicyChanges = Partial<Omit<TopicPolicy, 'partitions' | 'ranges' | 'rangeMode'>>

export interface CreateTopicOptions extends CallOptions {
  /**
   * Omitted fields take the broker's defaults. The default replication factor is capped at the
   * number of brokers.
   */
  readonly policy?: Partial<TopicPolicy>
  /** Succeed if the topic exists, unless a key in `policy` differs. Default: TOPIC_EXISTS. */
  readonly ifNotExists?: boolean
}

/** Which offset `listOffsets` asks for. */
export type OffsetAt = 'earliest' | 'latest' | { readonly timestampMs: number }

export interface ListOffsetsOptions extends CallOptions {
  readonly partitions?: readonly number[]
  /** Moves 'latest' back over the transaction markers that precede it. */
  readonly beforeMarkers?: boolean
}

export interface PartitionOffset {
  readonly partition: number
  /** For a time beyond the last record: the end of the partition. */
  readonly offset: number
  /** The record's timestamp when a time was asked for, otherwise -1. */
  readonly timestamp: number
}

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

export interface Client extends AsyncDisposable {
  producer<K = Data, V = Data>(options: ProducerOptions & Serializers<K, V>): Producer<K, V>
  producer(options?: ProducerOptions): Producer
  consumer<K = Uint8Array, V = Uint8Array>(
    options: GroupConsumerOptions & Deserializers<K, V>,
  ): GroupConsumer<K, V>
  consumer<K = Uint8Array, V = Uint8Array>(
    options: ConsumerOptions & Deserializers<K, V>,
  ): Consumer<K, V>
  consumer(options: ConsumerOptions): Consumer
  /** Consumes, transforms and produces with each output record stored exactly once. */
  pipeline<K = Uint8Array, V = Uint8Array, OutK = Data, OutV = Data>(
    options: PipelineOptions<K, V, OutK, OutV>,
  ): Pipeline
  /** A live view of the newest value of each key. */
  table<K = Uint8Array, V = Uint8Array>(topic: string, options?: TableOptions<K, V>): Table<K, V>
  admin(): Admin
  /** Manages users, grants and tokens. The options apply to each of its calls. */
  access(options?: CallOptions): Access
  /** Flushes and closes the client's producers, and closes its consumers and connections. */
  close(): Promise<void>
}

export interface Producer<K = Data, V = Data> extends Transactional<K, V>, AsyncDisposable {
  /**
   * Resolves when the record is acknowledged according to `acks`. Waits while the buffer is full.
   * Calls may overlap; records of one partition are stored in call order. The record is copied,
   * so its buffers may be reused immediately.
   *
   * Rejects with RECORD_TOO_LARGE, UNKNOWN_TOPIC, UNKNOWN_PARTITION, INVALID_ARGUMENT, TIMEOUT,
   * ABORTED, CLOSED or a broker error. `detail.maybeStored` is true if the record may have been
   * stored despite the error.
   */
  send(record: ProducerRecord<K, V>, options?: SendOptions): Promise<RecordPlace>
  /**
   * As `send` for each, with one promise for all. Not atomic: rejects with the first failure once
   * every record has settled, and `detail.results` holds a `SendResult` for each record.
   */
  sendBatch(
    records: readonly ProducerRecord<K, V>[],
    options?: SendOptions,
  ): Promise<readonly RecordPlace[]>
  /** Sends all buffered records now. Resolves when each has succeeded or failed. */
  flush(): Promise<void>
  /** Flushes the producer and rejects further sends. */
  close(): Promise<void>
}

export interface Consumer<K = Uint8Array, V = Uint8Array>
  extends AsyncIterable<ConsumerRecord<K, V>>,
    AsyncDisposable {
  /** Iterates by batch, which is cheaper per record. Do not mix with iteration by record. */
  batches(): AsyncIterable<ConsumerBatch<K, V>>
  /** Stops fetching and delivering these partitions (default: all) until `resume`. */
  pause(partitions?: readonly number[]): void
  resume(partitions?: readonly number[]): void
  /** Moves the partition's position to `offset` and discards its prefetched records. */
  seek(partition: number, offset: number): void
  /** The offset of the next record to deliver; undefined until the start offset is resolved. */
  position(partition: number): number | undefined
  /** The assigned partitions; empty before the first `next()`. */
  partitions(): readonly number[]
  /** Ends the iteration, even while it is waiting. Leaving a `for await` loop does the same. */
  close(): Promise<void>
}

export interface CreatedTopic extends TopicView {
  /** False if `ifNotExists` was set and the topic already existed. */
  readonly created: boolean
}

export interface ForceableEnd extends Forceable {
  /** The number of the open segment. */
  readonly segment: number
}

export interface Admin extends BackupAdmin, RecoveryAdmin {
  /**
   * Creates a topic; internal retries are idempotent. Rejects with TOPIC_EXISTS,
   * INVALID_TOPIC_NAME, INVALID_POLICY, NOT_ENOUGH_BROKERS, or NOT_ENOUGH_REPLICAS if too few
   * brokers are up to write to it.
   */
  createTopic(name: string, options?: CreateTopicOptions): Promise<CreatedTopic>
  /** Rejects with UNKNOWN_TOPIC, TOPIC_PROTECTED. */
  deleteTopic(name: string, options?: CallOptions): Promise<void>
  alterTopic(name: string, changes: PolicyChanges, options?: CallOptions): Promise<TopicView>
  /** Compacts everything written so far, except what `minCompactionLagMs` protects, and waits. */
  compactTopic(topic: string, options?: CompactOptions): Promise<CompactionProgress>
  /** Deletes the records before an offset, a time or the end. Returns the new start offsets. */
  deleteRecords(
    topic: string,
    before: number | OffsetAt,
    options?: CallOptions & { readonly partitions?: readonly number[] },
  ): Promise<readonly PartitionOffset[]>
  /** Increases the partition count to `partitions`. Some keys then map to other partitions. */
  addPartitions(name: string, partitions: number, options?: CallOptions): Promise<TopicView>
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
  /** Returns members, committed offsets and lag. Rejects with UNKNOWN_GROUP. */
  describeGroup(group: string, options?: CallOptions): Promise<GroupDescription>
  /**
   * Sets where a group resumes. Given a `topic`, it creates an unknown group. Rejects with
   * GROUP_ACTIVE, UNKNOWN_GROUP or OFFSET_OUT_OF_RANGE.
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
  /** What the cluster can lose now, and what stopping these brokers together would risk. */
  describeMargin(stopping?: readonly NodeId[], options?: CallOptions): Promise<Margin>
  /** The pending and firing alerts of the whole cluster, firing ones first. */
  listAlerts(options?: CallOptions): Promise<readonly Alert[]>
  /**
   * 'draining' moves a broker's replicas to other brokers, 'member' undoes that, and 'removed'
   * drains it permanently. Resolves when the role is committed, before the data has moved. Rejects
   * with UNKNOWN_BROKER, or METADATA_CONFLICT if the broker was already removed.
   */
  setBrokerRole(nodeId: NodeId, role: NodeRole, options?: CallOptions): Promise<void>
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
   * entries are lost, even if acknowledged. Resolves once decided; the next segment opens shortly
   * afterwards.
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
