// The fixed durations of joining and of full syncs, and the orderings that `SWIM_SETTINGS` must
// keep.

import { assert } from '../../base/assert.ts'
import { SWIM_SETTINGS } from './types.ts'

/** Delay before syncing with an unknown sender, since gossip may introduce it first. */
export const UNKNOWN_SENDER_DELAY_MS = 1000
/**
 * Members that return cause at most one full sync in this time, because many return together when a
 * partition heals.
 */
export const RETURN_SYNC_INTERVAL_MS = 2000
/** The bounds of the back-off between rounds of attempts to join through the seeds. */
export const JOIN_RETRY_MS_MIN = 500
export const JOIN_RETRY_MS_MAX = 10_000
/**
 * The next round starts this soon once another broker is up, because a cluster may be about to
 * form.
 */
export const BOOTSTRAP_RETRY_MS = 250
/** How often a member announces its cluster at a vacant address. See vacancies.ts. */
export const ANNOUNCE_MS = 100
/** Above this many live members, each announces less often, so that the traffic does not grow. */
export const ANNOUNCERS_MAX = 4
/** A member's address counts as vacant for this long after a connection to it has failed. Probes take over by then. */
export const DISCONNECTED_MS: number = 10 * SWIM_SETTINGS.periodMs
/** How long a broker listens for another cluster. One lost announcement does no harm. */
export const LISTEN_MS: number = 2.5 * ANNOUNCE_MS

assert(
  SWIM_SETTINGS.gossipMs < UNKNOWN_SENDER_DELAY_MS,
  'gossip can introduce an unknown sender before a full sync does',
)
assert(
  2 * SWIM_SETTINGS.pingTimeoutMs < SWIM_SETTINGS.periodMs,
  'a probe period has room for a direct and an indirect ping',
)
assert(
  SWIM_SETTINGS.syncTimeoutMs < SWIM_SETTINGS.syncEveryMs,
  'a periodic full sync ends before the next is due',
)
