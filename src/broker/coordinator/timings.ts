// The durations with which a coordinator judges brokers, and moves and resizes ranges.

import { assert } from '../../base/assert.ts'
import { SHORT_LIVED_SEGMENT_MS } from '../../core/segment/timings.ts'
import { SEGMENT_TIMING } from '../../core/segment/types.ts'
import { WRITE_RATE_SMOOTHING_MS } from '../range/timings.ts'

// The state of the brokers

/** For this long after a start, brokers that gossip has not mentioned yet count as alive. */
export const UNKNOWN_ALIVE_MS = 10_000
/** A full-disk report expires after this long unless repeated. */
export const FULL_DISK_REPORT_TTL_MS = 5000
/**
 * How often a broker samples and reports its load. In a large cluster, it reports at a multiple of
 * this.
 */
export const LOAD_SAMPLE_MS = 2000
/** A coordinator counts as overloaded for this long after a late tick. */
export const OVERLOAD_HOLD_MS = 2000

// Reconcilers

/** How long an idle reconciler is kept, to preserve its history of the leader. */
export const RECONCILER_LINGER_MS = 15_000
assert(
  SHORT_LIVED_SEGMENT_MS < RECONCILER_LINGER_MS,
  'a reconciler is kept long enough to recognise a repeated failure of its leader',
)
/** A reconciler without progress for this long is requeued if others are waiting. */
export const SEALED_RECONCILER_STALL_MS = 180_000
/** The time constant of the average rate of moves. One segment can take a minute. */
export const MOVE_RATE_SMOOTHING_MS = 120_000

// Placement

/** How long planned rolls add no replicas to a broker after it failed in any range. */
export const FAILED_BROKER_AVOID_MS = 30_000
/** Counting the ranges coordinated here visits every topic, so the result is kept this long. */
export const RANGE_RECOUNT_MS = 1000
/**
 * How long the eligible brokers must stay the same before ranges or segments move, so that a
 * restart moves nothing.
 */
export const BROKERS_STABLE_MS = 10_000
/** The pause between two rounds of the balancer. */
export const BALANCER_ROUND_MS = 1000
/** A move has failed if its range has not rolled in this time. */
export const MOVE_TIMEOUT_MS = 10_000
assert(
  SEGMENT_TIMING.frozenTimeoutMs < MOVE_TIMEOUT_MS,
  'a move waits until its leader has completed or cancelled the roll',
)
/** The balancer waits for a coordinator's moves, and a little longer for its answer. */
export const BALANCER_TURN_TIMEOUT_MS: number = MOVE_TIMEOUT_MS + 2000
/** Back-off after a round with a failed move, which may have paused producers. */
export const BALANCER_BACKOFF_MS_MIN = 5000
export const BALANCER_BACKOFF_MS_MAX = 600_000
/** The pause after a move for load, in which the averages of the load come to include it. */
export const WORK_SETTLE_MS = 20_000
assert(
  WRITE_RATE_SMOOTHING_MS + LOAD_SAMPLE_MS < WORK_SETTLE_MS,
  'the reported rates show most of a move before the next one is planned',
)
/**
 * The longest pause after offers of ranges that had no effect. A range that comes back is not moved
 * again for as long.
 */
export const WORK_HOLD_MS = 600_000
/** A move to another zone that has not begun in this time goes to the end of the queue. */
export const ZONE_MOVE_BEGIN_MS = 10_000
/** The pause between two searches for segments that could move to a disk with room. */
export const DISK_SEARCH_PAUSE_MS = 30_000

// Splits and merges

/** How long a request for a split or a merge waits for the coordinator. */
export const RESIZE_TIMEOUT_MS = 30_000
/** A resize is refused after it has waited this long for its turn. */
export const RESIZE_QUEUED_MS_MAX = 15_000
/**
 * A resize waits until its parents have had their leaders for this long, because it may return a
 * partition to its previous leader. That broker can order the batches of a Kafka producer without
 * idempotence only if the producer has not left it just before.
 */
export const RESIZE_LEADERSHIP_MS_MIN = 750
/** The limit of that wait, for a topic whose leaders change all the time. */
export const RESIZE_LEADERSHIP_WAIT_MS_MAX = 2000
assert(
  RESIZE_LEADERSHIP_MS_MIN < RESIZE_LEADERSHIP_WAIT_MS_MAX,
  'a resize can wait out one change of leader',
)
assert(
  RESIZE_QUEUED_MS_MAX + RESIZE_LEADERSHIP_WAIT_MS_MAX + SEGMENT_TIMING.frozenTimeoutMs <
    RESIZE_TIMEOUT_MS,
  'a resize starts or is refused before its request times out',
)
/** The first back-off of an automatic resize that has failed. */
export const RESIZE_RETRY_MS_MIN = 2000
