// The fixed durations of a range's leader. The configurable ones are in `SegmentTiming`.

import { assert } from '../../base/assert.ts'
import { ROLL_REFUSAL_REPEAT_MS } from '../../core/segment/timings.ts'
import { SEGMENT_TIMING } from '../../core/segment/types.ts'

// Ticks

/**
 * The bounds of the interval at which leaders check their time-outs. It grows with the number of
 * busy leaders.
 */
export const LEADER_TICK_MS_MIN = 25
export const LEADER_TICK_MS_MAX = 100

// Waiting for a lease

/**
 * After this long without a lease, a leader refuses the waiting writes, because another broker may
 * be the leader.
 */
export const LEASE_WAIT_TIMEOUT_MS = 2000
/**
 * How long a batch that is ordered by arrival and has no sequence waits for its leader's lease. The
 * leader may only be overloaded, and the client's retry would repeat or reorder the batch.
 */
export const ORDERED_LEASE_WAIT_MS = 15_000
assert(
  LEASE_WAIT_TIMEOUT_MS < ORDERED_LEASE_WAIT_MS,
  'a batch that is unsafe to retry waits longer for a lease than the others',
)

// Rolls

/**
 * How long a refused roll makes requests fail fast. The coordinator repeats its refusal within that
 * time.
 */
export const ROLL_REFUSED_FOR_MS: number = 2 * ROLL_REFUSAL_REPEAT_MS
/**
 * Initial back-off before retrying a cancelled roll. The segment may exceed its limits meanwhile.
 */
export const CANCELLED_ROLL_BACKOFF_MS_MIN = 1000
/**
 * A frozen leader repeats its request to roll at an interval that doubles up to this. With many
 * frozen leaders, the ticker makes it longer.
 */
export const ROLL_RESEND_MS_MAX = 500
assert(
  2 * ROLL_RESEND_MS_MAX < SEGMENT_TIMING.frozenTimeoutMs,
  'one lost request does not cancel a roll',
)
/** The pause before a leader tries again to cancel a roll. */
export const ROLL_CANCEL_RETRY_MS = 1000
/** The pause after the shard log has not taken a mark for acks=1. */
export const MARK_RETRY_MS = 1000
/** The bounds of the back-off after a segment could not be sealed on disk. */
export const SEAL_RETRY_MS_MIN = 500
export const SEAL_RETRY_MS_MAX = 30_000

// Load and leadership changes

/**
 * How often a leader reports the load of its partitions, from which splits and merges are decided.
 */
export const PARTITION_REPORT_INTERVAL_MS = 500
/**
 * The time constant of the moving average of write rates, which keeps a burst from moving ranges.
 */
export const WRITE_RATE_SMOOTHING_MS = 15_000
/**
 * How long after a move clients may still use the former leader. Common clients refresh their
 * metadata every 5 to 10 minutes.
 */
export const STALE_METADATA_MS = 900_000

// Deduplication ids

/** How often a broker that holds ids compares them with its budget and with their ranges' room. */
export const ID_CHECK_INTERVAL_MS = 1000
/** How long a leader refuses new ids for a replica's broker. That broker asks again at each check. */
export const ID_REFUSAL_MS: number = 5 * ID_CHECK_INTERVAL_MS
