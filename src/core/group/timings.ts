// The durations by which the members of a native group are judged alive.

import { assert } from '../../base/assert.ts'
import { SESSION_TIMEOUT_MS_MAX } from '../../model/group/timings.ts'

/** A member sends three heartbeats per session time-out, and at least one in this time. */
export const HEARTBEAT_INTERVAL_MS_MAX = 1000
/** Caps a static member's lease, so that its restart need not wait for a long session timeout. */
export const STATIC_TAKEOVER_MS = 3000
assert(
  3 * HEARTBEAT_INTERVAL_MS_MAX <= STATIC_TAKEOVER_MS,
  "a static member's lease spans three heartbeats, so that it survives a lost one",
)

/**
 * Heartbeats that arrive within this time share one timestamp, so their ages are understated by at
 * most this much.
 */
export const HEARTBEAT_AGE_RESOLUTION_MS = 250
/**
 * How often a broker confirms that it still leads a group's log. A longer gap counts as an outage.
 */
export const LEADING_CHECK_MS = 1000

/** A group whose members all crashed is dropped after this long. */
export const ABANDONED_GROUP_MS = 86_400_000
assert(
  SESSION_TIMEOUT_MS_MAX < ABANDONED_GROUP_MS,
  'a group is not dropped while one of its sessions can be alive',
)
