// The durations of copying segments between replicas, and of scrubs.

import { assert } from '../../base/assert.ts'

// Repairs

/** A copy fails after this long without data, which allows one part to cross a slow link. */
export const REPAIR_FETCH_TIMEOUT_MS = 10_000
/** The source of a copy delays a response for its background budget by at most this. */
export const REPAIR_BUDGET_WAIT_MS_MAX = 2000
assert(
  REPAIR_BUDGET_WAIT_MS_MAX < REPAIR_FETCH_TIMEOUT_MS,
  'a source that paces a copy does not make it time out',
)
/** A source that did not answer is asked last for this long, so that its time-outs cost about 3 %. */
export const FAILED_SOURCE_MS: number = 30 * REPAIR_FETCH_TIMEOUT_MS
/** The bounds of the back-off after a failed repair. */
export const REPAIR_RETRY_MS_MIN = 500
export const REPAIR_RETRY_MS_MAX = 30_000
/**
 * A broker's repairs count as stalled after this long without progress, which no back-off explains.
 */
export const REPAIRS_STALLED_MS: number = 2 * REPAIR_RETRY_MS_MAX
/**
 * A request to describe a topic waits at most this long for the check of its segment files. On a
 * slow disk, the check continues afterwards.
 */
export const FILE_CHECK_WAIT_MS_MAX = 250

// Scrubs

/**
 * The first pass starts within this time, so that a broker that restarts more often than the
 * interval still scrubs.
 */
export const FIRST_SCRUB_MS_MAX = 3_600_000
/** A requested pass is cancelled when its client has not polled for this long. */
export const SCRUB_POLL_TIMEOUT_MS = 30_000
/** Without this pause, a pass over tiny segments would take a whole core at any byte rate. */
export const SCRUB_SEGMENT_PAUSE_MS = 4
/** How often a pass checks whether the damage that it found has been repaired. */
export const SCRUB_REPAIR_POLL_MS = 100
/** The pass stops waiting when no repair advances for this long. The repairs keep retrying. */
export const SCRUB_REPAIR_STALL_MS = 20_000
assert(
  REPAIR_FETCH_TIMEOUT_MS + REPAIR_RETRY_MS_MIN < SCRUB_REPAIR_STALL_MS,
  'a scrub waits for the second attempt of a repair whose source is silent',
)
