// The public types of stand-alone consumers, documented in docs/reference/sdk.md.

import type { EastGuardError } from '../../base/errors.ts'
import type { Bytes, ConsumerBatch, ConsumerRecord, TopicDefinition } from '../types.ts'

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

/**
 * 'read-committed' hides aborted records, and ends the log at its oldest open transaction.
 * 'read-uncommitted' shows every stored record.
 */
export type IsolationLevel = 'read-committed' | 'read-uncommitted'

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

/** How a read treats the records of transactions. */
export interface TransactionReadOptions {
  /** Default 'read-committed'. */
  readonly isolation?: IsolationLevel
  /**
   * What a read to the end does at another client's open transaction. Default 'wait'. 'stop' logs a
   * warning and ends before its first record, without the acknowledged records that follow it.
   */
  readonly onOpenTransaction?: 'wait' | 'stop'
  /** How long 'wait' lasts before TIMEOUT. Default 120,000 ms; Infinity is allowed. */
  readonly openTransactionTimeoutMs?: number
}

export interface ConsumerOptions extends TransactionReadOptions {
  readonly topic: string
  /** Default: all partitions that exist when the consumer starts. */
  readonly partitions?: readonly number[]
  /** Default 'earliest'. */
  readonly from?: ConsumeFrom
  /**
   * Stop after the records that were acknowledged before the consumer's start, or later if
   * compaction replaces unread records meanwhile. Default false: wait for new records.
   */
  readonly stopAtEnd?: boolean
  /** With `stopAtEnd`: by partition, an offset before which to stop even if records follow. */
  readonly endOffsets?: Readonly<Record<number, number>>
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
   * to its end. Without `stopAtEnd`, it waits for committed records behind an open transaction.
   * Default: no timeout.
   */
  readonly idleTimeoutMs?: number
  /** Ends the iteration with ABORTED. */
  readonly signal?: AbortSignal
}

export interface TypedConsumerOptions<T extends TopicDefinition>
  extends Omit<ConsumerOptions, 'topic'> {
  readonly topic: T
}

export interface Consumer<K = Bytes, V = Bytes>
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
