// The fixed durations of the metadata shards. Those of Raft itself are passed in as `ShardTiming`.

import { assert } from '../../base/assert.ts'

// Proposals and read barriers

/**
 * A request to a shard's leader is sent again after this long without an answer, because messages
 * may be lost.
 */
export const SHARD_RESEND_MS = 500
/** The pause before a request is repeated that did not reach the shard's leader. */
export const SHARD_RETRY_MS = 50
/** Interval between leader lookups while no leader is known. */
export const LEADER_LOOKUP_MS = 200
/** The longest that a message which is not urgent waits to share a frame with others. */
export const RAFT_LINGER_MS = 20
/** Time allowed for pending proposals at shutdown. */
export const PROPOSALS_CLOSE_MS = 2000

// Full feeds and partial views

/** How often a broker renews its subscription to a shard of which it is not a member. */
export const SUBSCRIPTION_RENEW_MS = 2000
/**
 * The pause between a subscriber's requests while it has no source, or lacks an index that it
 * needs.
 */
export const SUBSCRIPTION_RETRY_MS = 200
/** A source forgets a subscriber that has not renewed for this long. */
export const SUBSCRIPTION_TTL_MS = 7000
assert(3 * SUBSCRIPTION_RENEW_MS < SUBSCRIPTION_TTL_MS, 'a subscription survives two lost renewals')
/** How often the source of partial views looks for expired subscriptions. */
export const SUBSCRIPTION_SWEEP_MS = 1000
/** The follower of a full feed switches to another source after this long without a message. */
export const FEED_LOST_MS: number = 2 * SUBSCRIPTION_RENEW_MS
/** An unanswered request for a partial view is sent again after this long. */
export const VIEW_RESEND_MS = 500
/**
 * The follower of a partial view switches to another source after three requests without an answer.
 */
export const VIEW_LOST_MS: number = 3 * VIEW_RESEND_MS
/** How long a leader that failed as a source is passed over. */
export const VIEW_SOURCE_AVOID_MS = 4000
/** Totals from a shard's source are ignored after this long without an update. */
export const SHARD_TOTALS_TTL_MS = 5000
assert(
  SUBSCRIPTION_RENEW_MS + VIEW_LOST_MS < SHARD_TOTALS_TTL_MS,
  "a shard's totals stay valid while its follower changes to another source",
)

// Members and leaders

/** A broker that Raft has sent entries this recently may be joining the shard. */
export const SHARD_JOINING_MS = 2000
/** A non-member that has had no entries for this long is not about to join. */
export const SHARD_REMOVED_MS = 10_000
assert(
  SHARD_JOINING_MS < SHARD_REMOVED_MS,
  'a broker that may be joining a shard does not count as removed from it',
)
/** How often the members and leaders of the shards are compared with their intended placement. */
export const SHARD_REBALANCE_TICK_MS = 500
/** While shards are moving, their next steps are tried at this interval between ticks. */
export const SHARD_REBALANCE_FOLLOW_UP_MS = 50
/**
 * Exponential back-off between leadership transfers of a shard. Brokers with different views would
 * otherwise pass it back and forth, blocking proposals each time.
 */
export const TRANSFER_PAUSE_MS_MIN = 2000
export const TRANSFER_PAUSE_MS_MAX = 10_000
/** How often a stopping broker checks whether it still leads a shard. */
export const TRANSFER_POLL_MS = 50
/** A shard without a leader is logged after this long, which an ordinary election does not take. */
export const LEADERLESS_WARNING_MS = 5000
/** How often the shards are checked for that. */
export const LEADERLESS_CHECK_MS = 500
/**
 * The longest delay of a tick in this window decides how much extra time a slow broker allows
 * before an election.
 */
export const LATE_TICK_WINDOW_MS = 2000
/** A tick that is less late than this shows only the jitter of timers. */
export const LATE_TICK_MS_MIN = 25

// A full disk

/**
 * The back-off of checkpoints on a full disk is long, because every attempt appends to the journal.
 */
export const CHECKPOINT_FULL_PAUSE_MS = 5000
/** How often a member tries again to save its Raft state on a full disk. */
export const JOURNAL_SPACE_POLL_MS = 1000

/**
 * How often a broker that is no member of shard 0 saves that shard's changes. If it restarts while
 * the shard has no quorum, it can lack the changes of this much time before its stop.
 */
export const CLUSTER_STATE_SAVE_MS = 1000
