// Range state: the next offsets, producer table and log time derived from a range's entries
// (docs/internals/protocols.md §5, §8). The leader checks each batch, appends it, and commits it
// when the high watermark passes it.

import type { ErrorCode } from '../../base/errors.ts'
import type { Entry } from '../../model/entry.ts'

/**
 * Result of the idempotence check. `accept`: append the batch. `seen`: it is committed at
 * `verdictOffset`. `pending`: it is in the uncommitted entry `verdictEntry` at `verdictOffset`, so
 * the retry must wait. Other values are error codes.
 */
export type Verdict =
  | 'accept'
  | 'seen'
  | 'pending'
  | Extract<
      ErrorCode,
      'DUPLICATE_SEQUENCE' | 'OUT_OF_ORDER_SEQUENCE' | 'UNKNOWN_PRODUCER_ID' | 'PRODUCER_FENCED'
    >

/** Range state as used by leaders, followers and recovery. Partition numbers are the topic's. */
export interface RangeFold {
  readonly firstPartition: number
  readonly endPartition: number
  /** The greatest log time appended so far. Log time never decreases. */
  readonly logTimeMs: number

  /** Checks a batch without allocating. The verdict fields are valid until the next call. */
  check(partition: number, batch: Uint8Array): Verdict
  readonly verdictOffset: number
  readonly verdictEntry: number

  /**
   * The offset that the next batch of the partition gets: entries appended but not committed are
   * counted.
   */
  nextOffset(partition: number): number
  /** The partition's first uncommitted offset. */
  committedOffset(partition: number): number

  /** Adds an uncommitted entry. Its number must be `nextEntry`. */
  append(entry: Entry): void
  /** Commits the entries below `endEntry`, updating the producer table. */
  commit(endEntry: number): void
  /** Appends and commits one entry. Used by recovery and followers. */
  fold(entry: Entry): void
  /** Entries appended and not committed. */
  readonly pendingEntries: number
  readonly nextEntry: number
  /** A new segment: entries are numbered from 0 again (or `fromEntry`). Nothing may be pending. */
  begin(fromEntry?: number): void
}
