// The durations that keep a Kafka group from rebalancing all the time.

import { assert } from '../../base/assert.ts'
import { KAFKA_SESSION_MS_MIN } from '../../model/group/timings.ts'

/**
 * A group of the consumer protocol computes an assignment at most this often, so that members that
 * join together share one.
 */
export const ASSIGNMENT_INTERVAL_MS = 500
/** The window in which the rebalances that a member causes are counted. */
export const FLAP_WINDOW_MS = 60_000
/** How long a static member that was removed for flapping is refused. */
export const FLAP_BAN_MS = 30_000
/** Frequent rebalances are slowed down: each lasts for a time that doubles between these bounds. */
export const FLAP_BACKOFF_MS_MIN = 100
export const FLAP_BACKOFF_MS_MAX = 2000
assert(
  FLAP_BACKOFF_MS_MAX < KAFKA_SESSION_MS_MIN,
  'slowing a rebalance down cannot use up a session',
)
