// Range state: the next offsets, producer table and log time derived from a range's entries
// (docs/internals/replication.md). The leader checks each batch, appends it, and commits it
// when the high watermark passes it.

import type { ErrorCode } from '../../base/errors.ts'
import type { DuplicateRecord } from '../../model/batch/deduplication.ts'

/** A batch that is already in the log. */
export interface Duplicate {
  /** -1 for a pipeline batch, whose offset is not kept. */
  readonly baseOffset: number
  /** The original's entry if it is uncommitted, in which case the retry must wait for it. */
  readonly pendingEntry: number | undefined
  /** If set, only these records are in the log, by their ids, and the batch is refused. */
  readonly duplicates?: readonly DuplicateRecord[]
  /** The batch is refused: it lacks scopes, or its sender cannot be told which record conflicts. */
  readonly isConflict?: true
}

/** Result of the idempotence check: append the batch, answer it as a duplicate, or refuse it. */
export type Verdict =
  | 'accept'
  | Duplicate
  | Extract<
      ErrorCode,
      | 'DUPLICATE_SEQUENCE'
      | 'OUT_OF_ORDER_SEQUENCE'
      | 'UNKNOWN_PRODUCER_ID'
      | 'PRODUCER_FENCED'
      | 'CORRUPT_BATCH'
      | 'PARTIAL_DUPLICATE'
      | 'DEDUPLICATION_DISABLED'
      | 'DEDUPLICATION_FULL'
      | 'TOO_MANY_SOURCES'
      | 'CONCURRENT_TRANSACTIONS'
      | 'INVALID_TRANSACTION_STATE'
      | 'TRANSACTION_LIMIT'
    >

/** The last committed batch of an idempotent producer in one partition. */
export interface ProducerStatus {
  readonly id: number
  readonly epoch: number
  readonly lastSequence: number
  /** Log time. */
  readonly lastTimeMs: number
  /** The first offset of its open transaction, if it has one. */
  readonly transactionOffset?: number | undefined
}
