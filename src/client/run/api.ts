// The public types of `consumer.run`, documented in docs/develop/processing.md.

import type { Bytes, ConsumerBatch, ConsumerRecord } from '../types.ts'

export interface HandlerContext {
  /** Starts at 1. With `autoCommit`, it goes on after a restart or a rebalance. */
  readonly attempt: number
  /**
   * Fires when the partition is revoked, lost or moved by `seek`, the consumer closes, or
   * `handlerTimeoutMs` passes. A call that has seen it fire does not finish its records.
   */
  readonly signal: AbortSignal
}

export interface RunContext extends HandlerContext {
  /**
   * How often a process has ended while it ran this record or batch. The first crash in a row is
   * not included, because nothing has recorded what was running. Always 0 without `autoCommit`.
   * `run` always sets it; a test that calls a handler may leave it out.
   */
  readonly crashes?: number
}

/** At most `calls` handler calls start in any `intervalMs`. */
export interface RateLimit {
  readonly calls: number
  readonly intervalMs: number
  /**
   * With 'group', the members share the limit, and each must be given the same one. A member that
   * starts or gains partitions waits for an interval before it uses their share. Default 'consumer'.
   */
  readonly scope?: 'consumer' | 'group' | undefined
}

export interface RetryOptions {
  /** Calls of the handler, including the first. Default 3; Infinity is allowed. */
  readonly attempts?: number
  /** Doubles after each failure, with jitter. Default 100 ms. */
  readonly backoffMs?: number
  /** Default 10,000 ms. */
  readonly backoffMaxMs?: number
  /** Return false for an error that a retry cannot fix. */
  readonly isRetriable?: (error: unknown) => boolean
}

/** The handling of a record that cannot be deserialized or fails its last attempt. Give at most one. */
export interface FailureOptions {
  /** An existing topic to which such records are written. */
  readonly deadLetterTopic?: string
  /**
   * With 'error', the default, `run` rejects. 'skip' logs a warning and continues. A function gets
   * the undeserialized record and is awaited; the record is skipped unless it throws.
   */
  readonly onFailure?: 'error' | 'skip' | ((record: ConsumerRecord, error: unknown) => unknown)
}

/** Give exactly one of `eachRecord` and `eachBatch`. */
export interface RunOptions<K = Bytes, V = Bytes> extends FailureOptions {
  /** Records with the same partition and key are handled one at a time, in order. */
  readonly eachRecord?: (record: ConsumerRecord<K, V>, context: RunContext) => unknown
  /** Batches of one partition are handled one at a time, in order. */
  readonly eachBatch?: (batch: ConsumerBatch<K, V>, context: RunContext) => unknown
  /** Maximum handler calls in progress. Default 1. */
  readonly concurrency?: number
  /** For this consumer or its whole group, including retries. Default: no limit. */
  readonly rateLimit?: RateLimit | undefined
  /** Default: no retries. */
  readonly retry?: RetryOptions | undefined
  /**
   * A record that waits for a retry gives up its slot and holds up only its key. Keyless records
   * are then independent of each other. Needs `eachRecord` and `autoCommit`. Default false.
   */
  readonly nonBlockingRetries?: boolean
  /** Fires a call's signal after this long. Its key stays blocked until it settles. Default: no limit. */
  readonly handlerTimeoutMs?: number
  /**
   * At a close or an orderly rebalance, running `eachRecord` calls get this long before their signal
   * fires, but at most half of `releaseTimeoutMs` and of the close's `timeoutMs`. Default 2,000 ms.
   */
  readonly handlerGraceMs?: number
}

/** A Node.js writable stream. */
export interface Destination {
  write(chunk: unknown, callback: (error?: Error | null) => void): unknown
  on(event: 'error' | 'close', listener: (error?: unknown) => void): unknown
  off(event: 'error' | 'close', listener: (error?: unknown) => void): unknown
}
