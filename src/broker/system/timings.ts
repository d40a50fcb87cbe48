// The durations of calls to the leader of a system topic's partition.

import { assert } from '../../base/assert.ts'
import { KAFKA_SESSION_MS_MIN } from '../../model/group/timings.ts'
import { PEER_CONNECT_MS } from '../common/timings.ts'

/** How long a call waits for a range that is loading, rolling or without a lease. */
export const SYSTEM_RANGE_WAIT_MS = 3000
/** How often the range is checked meanwhile. */
export const SYSTEM_RANGE_POLL_MS = 10
/** The time-out of a call that is forwarded to the leader. */
export const LEADER_CALL_TIMEOUT_MS = 5000
assert(
  PEER_CONNECT_MS + SYSTEM_RANGE_WAIT_MS < LEADER_CALL_TIMEOUT_MS,
  'a leader reports why its range is unavailable before the forwarded call times out',
)
/**
 * A broker retries a group's call for half of the shortest session, so that a member of an isolated
 * broker can still look for another.
 */
export const GROUP_RETRY_MS: number = KAFKA_SESSION_MS_MIN / 2
/** The bounds of the back-off between those retries. */
export const LEADER_CALL_BACKOFF_MS_MIN = 10
export const LEADER_CALL_BACKOFF_MS_MAX = 200
