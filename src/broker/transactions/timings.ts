// The fixed durations of transaction coordinators and their markers.

import { assert } from '../../base/assert.ts'
import { LEADER_CALL_TIMEOUT_MS } from '../system/timings.ts'

// Markers

/** How long a partition's leader waits for a marker to be committed. */
export const MARKER_APPEND_MS = 2000
/** The coordinator waits longer than that leader, so that it learns which markers were written. */
export const MARKER_CALL_MS: number = MARKER_APPEND_MS + 1000
/** The bounds of the back-off before the remaining markers are sent again. */
export const MARKER_BACKOFF_MS_MIN = 5
export const MARKER_BACKOFF_MS_MAX = 500
/** How long a request waits for the markers of the id's previous transaction. */
export const MARKERS_WAIT_MS = 1500
assert(
  MARKERS_WAIT_MS < LEADER_CALL_TIMEOUT_MS,
  'a forwarded request that waits for markers is answered before it times out',
)
/** How long an operator's abort of a hanging transaction waits for the partition's leader. */
export const ABORT_HANGING_MS = 10_000
assert(
  LEADER_CALL_TIMEOUT_MS + MARKER_APPEND_MS < ABORT_HANGING_MS,
  'the leader has time to ask the coordinator and to write the abort marker',
)
/**
 * How long a broker retries a request while its coordinator moves, which is below the 30 s after
 * which clients give a request up.
 */
export const TRANSACTION_RETRY_MS = 15_000

// Time-outs of transactions

/** How often a coordinator looks for transactions that have timed out. */
export const TRANSACTION_CHECK_MS = 1000
/**
 * How long a time-out is postponed when a broker goes down, because the producer may be waiting for
 * the fail-over. Kafka, which checks every 10 s, can be as late.
 */
export const FAIL_OVER_GRACE_MS = 10_000
/**
 * The longest that a time-out is postponed without a fail-over. librdkafka fails its unsent batches
 * at the transaction's time-out and then aborts, which is fatal for it if the coordinator has
 * aborted first.
 */
export const ABORT_GRACE_MS_MAX = 2000
/**
 * A transaction is reported as stalled once it has been open for this long beyond the longest
 * time-out.
 */
export const STALLED_TRANSACTION_GRACE_MS = 60_000
assert(
  FAIL_OVER_GRACE_MS + TRANSACTION_CHECK_MS + MARKER_CALL_MS < STALLED_TRANSACTION_GRACE_MS,
  'a transaction that its coordinator aborts in time is not reported as stalled',
)
/** The longest interval between searches for expired transactional ids. */
export const ID_EXPIRY_CHECK_MS_MAX = 600_000

// Holding commits for a backup

/** The longest that commits wait while a backup reads the ends of its partitions. */
export const COMMIT_HOLD_MS = 2000
assert(
  COMMIT_HOLD_MS < LEADER_CALL_TIMEOUT_MS,
  'a backup does not make a forwarded commit time out',
)
/**
 * An expired hold is remembered for this long, because the backup is still consistent if no commit
 * has followed it.
 */
export const EXPIRED_HOLD_MEMORY_MS = 60_000
