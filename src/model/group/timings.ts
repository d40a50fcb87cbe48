// The durations of consumer groups that clients and brokers must agree on.

import { assert } from '../../base/assert.ts'

// Sessions

/** The bounds of a Kafka member's `session.timeout.ms`, which are Kafka's defaults. */
export const KAFKA_SESSION_MS_MIN = 6000
export const KAFKA_SESSION_MS_MAX = 1_800_000
/** The bounds of a native member's `sessionTimeoutMs`. */
export const SESSION_TIMEOUT_MS_MIN = 300
export const SESSION_TIMEOUT_MS_MAX = 1_800_000
/** How long members have to reconnect after an outage before they count as timed out. */
export const MEMBER_RECONNECT_MS = 5000
/**
 * How long a member's watch waits for a change of its group. A stopping broker waits this long for
 * the watch, too.
 */
export const GROUP_WATCH_MS = 2000

// Probation of members that keep crashing

/** A member that crashes within this time of getting partitions has crashed early. */
export const EARLY_CRASH_MS = 60_000
/**
 * Members that joined or timed out closer together than this count as one crash, because they
 * probably shared a host.
 */
export const SEPARATE_CRASH_MS = 1000
/** The bounds of a probation, which grows with the age at which the member crashed. */
export const PROBATION_MS_MIN = 10_000
export const PROBATION_MS_MAX = 300_000
/**
 * How long a crash is remembered: twice the longest pause that Kubernetes makes between restarts.
 */
export const CRASH_MEMORY_MS = 600_000
assert(
  PROBATION_MS_MAX + EARLY_CRASH_MS < CRASH_MEMORY_MS,
  "a member's crashes are remembered until it has outlived its probation",
)
