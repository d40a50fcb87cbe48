// The durations with which a consumer chooses replicas and notices changes.

import { assert } from '../../base/assert.ts'

/** How long a failed broker is skipped while other replicas are available. */
export const FAILED_REPLICA_AVOID_MS = 10_000
/** Interval between attempts to return partitions to their preferred replica. */
export const PREFERRED_REPLICA_RETRY_MS = 30_000
assert(
  FAILED_REPLICA_AVOID_MS < PREFERRED_REPLICA_RETRY_MS,
  'a preferred replica that failed is no longer skipped when its partitions try to return',
)
/** A stream that stayed open this long resets the partition's retry state. */
export const STEADY_STREAM_MS = 5000
/** Interval between checks for stalled partitions to log. */
export const STALL_CHECK_MS = 1000
/** How often a consumer of all partitions looks for added ones. */
export const PARTITION_REFRESH_MS = 5000
/** How often a read checks whether an open transaction holds it up. */
export const OPEN_TRANSACTION_CHECK_MS = 1000
/** A short `openTransactionTimeoutMs` shortens that interval, but not below this. */
export const OPEN_TRANSACTION_CHECK_MS_MIN = 10
