// The record calls of BrokerApi: produce, read and offset lookup.

import type { EastGuardError } from '../../base/errors.ts'
import type { ProducerStatus } from '../../core/producers/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import type { EntriesWithAborts, Outcomes } from '../read/committed.ts'
import type { ReadState } from '../read/file-reads.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import type { ReadPacer } from '../read/read-delay.ts'
import type { FoundOffset } from '../read/time-search.ts'
import type { RequestContext } from './request-context.ts'

/** A producer further over its quota than this is refused instead of delayed. */
export const QUOTA_DELAY_MS_MAX = 2000

export interface ReadPosition {
  readonly topicId: TopicId
  readonly partition: number
  readonly offset: number
  /** Default: `committed`. */
  readonly isolation?: Isolation | undefined
  /** Whether an entry may hold a run of batches (model/batch/run.ts). */
  readonly acceptsRuns?: boolean
}

/** The records that a fetch has returned of one partition. */
export interface ReadSpan extends ReadPosition {
  readonly endOffset: number
}

export interface OffsetQuery {
  readonly topicId: TopicId
  readonly partition: number
  /** A number is a timestamp in milliseconds. */
  readonly at: 'earliest' | 'latest' | number
  /** Resumes a timestamp search at the segment named by another broker's NOT_REPLICA. */
  readonly fromSegment?: number
  /** Unless `uncommitted`, the log ends at the last stable offset. */
  readonly isolation?: Isolation | undefined
}

/** Stands for a client that is not known yet, or for several that share a connection. */
export const ANY_CLIENT = 0

/** A client's connection, as `keepOrder` sees it. */
export interface ClientInput {
  /** A 32-bit hash that is equal for a client's connections to all brokers, or ANY_CLIENT. */
  client(): number
  /** See RequestContext. */
  hidesMoves(): boolean
  /** The client's host, if it may spread the batches of a partition over several connections. */
  poolHost(): string | undefined
  /** The total since the connection was opened. */
  receivedBytes(): number
  /** Whether it holds batches that it has not passed to `produce`, or has stopped reading its socket. */
  hasUnread(): boolean
  /** Whether it was closed with batches unanswered, which its client will resend in their order. */
  hasDropped(): boolean
  /**
   * Closes it after the answers in flight, if its client then resends all unacknowledged batches in
   * their order, including those that it sent to other brokers. Otherwise returns false.
   */
  closeForResend(): boolean
  /** Whether it will soon be closed, and an error must first make its client connect to another broker. */
  needsRedirect(): boolean
  /** When a rebalance of a classic group last ended on it, on the monotonic clock, or -Infinity. */
  rebalancedAtMs(): number
  /** Answers its waiting fetch now, if it has one. */
  finishFetch(): void
}

export interface FetchLimits {
  /** The positions for which the fetch must return no records. */
  readonly held: ReadonlySet<ReadPosition>
  readonly waitMsMax: number
}

export interface RecordsApi {
  /**
   * Appends one batch without a promise; `append` is the convenient form. The request's sink is
   * called exactly once, possibly synchronously. Call `commit` in the same event loop turn.
   */
  produce(context: RequestContext, request: ProduceRequest): void
  /** Why `produce` would deny the caller this topic. Ask before preparing batches. */
  produceDenial(context: RequestContext, topicId: TopicId): EastGuardError | undefined
  /**
   * Keeps the order of this caller's batches when a leader moves, by forwarding those that it
   * cannot retry safely (docs/internals/replication.md#forwarding). For `remote-reads`; `setReadState` ends it. Call
   * it again when the input's client changes.
   */
  keepOrder(context: RequestContext, input: ClientInput): void
  /**
   * For a caller of `keepOrder` that overlaps its fetches. Limits a fetch whose records another broker
   * may be delivering to the same client.
   */
  beginFetch(context: RequestContext, positions: readonly ReadPosition[]): Promise<FetchLimits>
  endFetch(context: RequestContext, spans: readonly ReadSpan[]): void
  /**
   * Whether many batches are waiting to be appended. A full queue does not refuse those of
   * `keepOrder`, so such a caller must then send one request at a time.
   */
  isCongested(): boolean
  /**
   * Charges the caller's produce quota, and returns how long it must now pause. Only for a context
   * with `appliesQuota`. A charge of 0 returns the remaining pause.
   */
  chargeQuota(context: RequestContext, bytes: number): number
  /** Starts a group commit of the produced batches, unless one is running. */
  commit(): void
  /** Returns an id for an idempotent producer. Ids are never reused. */
  allocateProducerId(context: RequestContext): Promise<number>
  /** The idempotent producers of a partition that this broker leads. Rejects with NOT_LEADER. */
  producers(
    context: RequestContext,
    topicId: TopicId,
    partition: number,
  ): Promise<readonly ProducerStatus[]>
  /** Returns the error instead of throwing it, because it affects only this partition. */
  openReader(context: RequestContext, position: ReadPosition): PartitionReader | EastGuardError
  /** For a client's reader that yields to writes while the broker is busy. */
  newReadPacer(): ReadPacer
  /**
   * For a partition that the caller has just read. Undefined if it has had no transaction. Without a
   * replica of the open segment, the offsets are -1 and the end of the sealed segments.
   */
  transactionBounds(
    topicId: TopicId,
    partition: number,
  ): Pick<Outcomes, 'stableOffset' | 'highWatermark'> | undefined
  /** Finds the aborts of entries that the caller has just read with the isolation `stable`. */
  findAborts(topicId: TopicId, entries: readonly Entry[]): Promise<EntriesWithAborts>
  /** While paused, no file read starts for this caller. Once closed, its reads fail. */
  setReadState(context: RequestContext, state: ReadState): void
  /** Adds a fetch to the request metrics. `startFetch` calls it. */
  observeFetch(readMs: number, hasError: boolean): void
  /** One result per query, in order. The queries share one decompression limit. */
  findOffsets(
    context: RequestContext,
    queries: readonly OffsetQuery[],
  ): Promise<(FoundOffset | EastGuardError)[]>
}
