// The fixed durations of a group member in the SDK.

import { assert } from '../../base/assert.ts'
import { MEMBER_RECONNECT_MS } from '../../model/group/timings.ts'

// Calls to the group's broker

/**
 * One attempt gets half of the session time-out, within these bounds, so that a second can follow.
 */
export const GROUP_ATTEMPT_MS_MIN = 1500
export const GROUP_ATTEMPT_MS_MAX = 10_000
/**
 * The bounds of the back-off between attempts. It is short, because the session runs out meanwhile.
 */
export const GROUP_BACKOFF_MS_MIN = 20
export const GROUP_BACKOFF_MS_MAX = 250
assert(
  GROUP_ATTEMPT_MS_MIN + GROUP_BACKOFF_MS_MAX < MEMBER_RECONNECT_MS,
  'a member with a short session can lose an attempt after an outage and still reconnect in time',
)
/** If a member cannot announce that it leaves in this time, its peers evict it instead. */
export const LEAVE_TIMEOUT_MS = 3000
/** Pause between watches per member, so that a large group handles changes in batches. */
export const WATCH_PAUSE_PER_MEMBER_MS = 0.25
/**
 * The default time-out of a member's status, which is below the second that Kubernetes gives a
 * probe.
 */
export const GROUP_STATUS_TIMEOUT_MS = 800

// Staying in the group

/**
 * Prefetched records and synchronous handlers need no IO, so their loops yield this often to let
 * heartbeats run.
 */
export const HEARTBEAT_YIELD_MS = 20
/** How often a member that waits to rejoin checks whether its group has become empty. */
export const PEER_CHECK_MS = 500
/** Back-off before rejoining after the second eviction in a row. Doubles with each further one. */
export const REJOIN_BACKOFF_MS_MIN = 1000
export const REJOIN_BACKOFF_MS_MAX = 30_000
/** A session that lasts this long resets the back-off before rejoining. */
export const STABLE_SESSION_MS = 60_000
/**
 * A longer block of the event loop is taken for a suspended process, which says nothing about the
 * handlers.
 */
export const EVENT_LOOP_BLOCK_MS_MAX = 60_000

// Taking and releasing partitions

/** The time-out of a claim or an automatic commit, which is long enough for a broker fail-over. */
export const BACKGROUND_CALL_TIMEOUT_MS = 10_000
/** The time-out of the lookup that checks whether an offset lies within its partition. */
export const OFFSET_RANGE_CHECK_MS = 2000
/** The pause before a failed claim of partitions is repeated. */
export const CLAIM_RETRY_MS = 250
/** A claim that keeps failing is logged this often. */
export const CLAIM_WARNING_MS = 10_000
/** A revocation that takes this long commits what has finished, in case the process is killed. */
export const SLOW_REVOCATION_MS = 100
/** The pause before a member reads a topic again after a failure. */
export const READ_RETRY_MS = 500
