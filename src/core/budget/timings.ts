// The durations with which background work adapts to the load from clients.

import { assert } from '../../base/assert.ts'

/** The limit on background work is adjusted once per window. */
export const BUDGET_WINDOW_MS = 100
/**
 * Clients, and each kind of background work, count as active for this long after they were last
 * seen.
 */
export const ACTIVITY_MEMORY_MS = 1000
assert(
  BUDGET_WINDOW_MS < ACTIVITY_MEMORY_MS,
  'activity is still remembered when the limit is next adjusted',
)
/** A disk sync may be this much slower than usual without counting as delayed. */
export const SYNC_MARGIN_MS = 1
/** The event loop may be this much later than usual without counting as delayed. */
export const LOOP_MARGIN_MS = 2
/** Work that its configured rate limits may save up this much time for a burst. */
export const CAP_BURST_MS = 100
/** Work that yields to clients may save up only this much, because a burst delays them. */
export const SHARE_BURST_MS = 20
/** Background work is reported as yielding to clients for this long after its limit has fallen. */
export const YIELDING_MS = 5000
