// The durations that keep one client from holding the broker's memory or its event loop.

import { assert } from '../../base/assert.ts'

/** How often the budget looks for clients that hold memory without making progress. */
export const STALLED_CLIENT_CHECK_MS = 500
/** A client has stalled if, at its recent rate, its pending bytes would take longer than this. */
export const CLIENT_TRANSFER_MS_MAX = 30_000
/**
 * Scheduled work gets this much of one turn of the event loop, so that replication and timers keep
 * running.
 */
export const TURN_BUDGET_MS = 10
/** A turn with heavy work that takes this long is followed by a pause of its own length. */
export const SLOW_TURN_MS = 40
export const TURN_PAUSE_MS_MAX = 1000
assert(TURN_BUDGET_MS < SLOW_TURN_MS, 'a turn that keeps to its budget causes no pause')
