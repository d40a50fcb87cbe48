// Range state: the next offsets, producer table and log time derived from a range's entries
// (docs/internals/protocols.md §5, §8). The leader checks each batch, appends it, and commits it
// when the high watermark passes it.

import type { ErrorCode } from '../../base/errors.ts'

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
      | 'DUPLICATE_SEQUENCE'
      | 'OUT_OF_ORDER_SEQUENCE'
      | 'UNKNOWN_PRODUCER_ID'
      | 'PRODUCER_FENCED'
      | 'CORRUPT_BATCH'
      | 'PARTIAL_DUPLICATE'
      | 'TOO_MANY_SOURCES'
    >
