// The fixed durations of the brokers' side of consumer groups.

import { assert } from '../../base/assert.ts'
import { GROUP_WATCH_MS } from '../../model/group/timings.ts'
import { PEER_CALL_TIMEOUT_MS_MAX } from '../common/timings.ts'
import { LEADER_CALL_TIMEOUT_MS } from '../system/timings.ts'

// Native groups

/** Idle watches end at multiples of this, so that one wake-up answers many. */
export const WATCH_EXPIRY_STEP_MS = 100
assert(
  WATCH_EXPIRY_STEP_MS < GROUP_WATCH_MS,
  'a watch still waits after its end has been rounded down',
)
/** A heartbeat that takes this long counts as an outage of the log. */
export const SLOW_HEARTBEAT_MS = 1000
/** The longest outage before a roll or fail-over after which members still count as live. */
export const GROUP_OUTAGE_MS_MAX = 60_000

// Work within a client's request

/** The time-out of the lookup of the end offsets that a pipeline's request needs. */
export const PIPELINE_LOOKUP_MS = 3000
assert(
  PIPELINE_LOOKUP_MS < LEADER_CALL_TIMEOUT_MS,
  'a slow lookup fails before the forwarded call, whose time-out would blame the coordinator',
)
/**
 * How long a request reads records to learn their ages, which is well below the time after which a
 * client tries another broker.
 */
export const RECORD_AGE_READS_MS = 1500

// Kafka groups

/** How often a broker checks which groups it has begun or ceased to coordinate. */
export const GROUP_LEADERSHIP_CHECK_MS = 1000
/**
 * The stored groups are scanned again this often, in case leadership moved away and back between
 * two checks.
 */
export const GROUP_RESCAN_MS = 60_000
/**
 * A forwarded call that waits for a rebalance gets the longest time-out. The coordinator ends the
 * rebalance by its members' time-outs, and a lost link ends the call.
 */
export const REBALANCE_CALL_MS: number = PEER_CALL_TIMEOUT_MS_MAX
/**
 * How long a heartbeat waits for its topics to be looked up. It then goes on with what is known,
 * and a later one gets the rest.
 */
export const SUBSCRIPTION_WAIT_MS = 1000
assert(
  SUBSCRIPTION_WAIT_MS < LEADER_CALL_TIMEOUT_MS,
  'a slow lookup of topics does not fail a forwarded heartbeat',
)
/** The shortest interval between renewals of a group's watches. */
export const SUBSCRIPTION_FOLLOW_MS = 1000
/** A subscription pattern that no group has used for this long may be dropped. */
export const PATTERN_IDLE_MS = 300_000
/** How long a subscription pattern may overlook a change of its user's grants. */
export const PATTERN_GRANTS_CHECK_MS = 5000
/** How often a coordinator looks for changes of the topics to which its groups subscribe. */
export const TOPIC_CHANGES_POLL_MS = 3000
/**
 * How long the result of a lookup or listing is used: two heartbeats. An older one may be from
 * before another broker coordinated the group.
 */
export const TOPIC_LOOKUP_TTL_MS = 12_000
assert(
  TOPIC_CHANGES_POLL_MS < TOPIC_LOOKUP_TTL_MS,
  'a listing of topics is renewed before it expires',
)
/** How often the results that are no longer used are dropped. */
export const TOPIC_LOOKUP_SWEEP_MS = 60_000

// Missed records

/**
 * A group without members counts as a reader of a topic for this long after its last commit, because
 * a consumer may exit when it finds its records gone.
 */
export const RECENT_READER_MS = 3_600_000
/** The RecordsMissed alert lasts this long after a group's last loss. */
export const MISSED_RECORDS_MS = 3_600_000

// Idle groups

/** The GroupsEvicted alert lasts this long after a broker's last eviction. */
export const EVICTION_ALERT_MS = 3_600_000
