// The durations of a Walrus request, all of which must fit into its one time-out.

import { assert } from '../../base/assert.ts'

/** A request fails after this long, which leaves time to deliver the error within five seconds. */
export const REQUEST_TIMEOUT_MS = 4500
/** The time-out of one call to the broker, so that a request has three attempts. */
export const CALL_ATTEMPT_MS: number = REQUEST_TIMEOUT_MS / 3
/** The pause before each attempt from the third on. */
export const CALL_RETRY_MS = 50
/** How long a request waits for a starting broker. */
export const STARTUP_WAIT_MS = 3000
/**
 * Requests are run together only if they arrived within this time, because they then share a
 * deadline.
 */
export const SHARED_DEADLINE_SPREAD_MS = 100
/** A commit that is started with less time left could consume records without delivering them. */
export const CURSOR_COMMIT_MS_MIN = 500
assert(
  STARTUP_WAIT_MS + SHARED_DEADLINE_SPREAD_MS + CURSOR_COMMIT_MS_MIN < REQUEST_TIMEOUT_MS,
  'a read that has waited for the broker to start can still commit its cursor',
)
