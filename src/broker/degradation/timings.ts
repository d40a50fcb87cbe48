// The durations with which brokers measure themselves and their links, and tell each other the
// results.

import { assert } from '../../base/assert.ts'
import { DELAY_WINDOW_MS, STEADY_SLOW_MS } from '../../core/degradation/timings.ts'
import { PEER_CONNECT_MS, PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { LINK_SETTINGS } from '../transport/links/settings.ts'

// Measuring slowness

/** How often a busy broker measures the delay of its event loop. */
export const MEASURE_TICK_MS = 25
/** An idle broker measures only this often, to save CPU time. */
export const MEASURE_IDLE_TICK_MS = 1000
/** The interval between rounds of reports, pings and probes. */
export const MEASURE_ROUND_MS = 250
/** How long a write, or a peer's request for a report, keeps the measurements going. */
export const MEASURE_ACTIVE_MS = 3000
assert(
  DELAY_WINDOW_MS <= MEASURE_ACTIVE_MS,
  'the measurements that a write starts fill a whole window',
)
/** After a slow operation, a broker with little work measures without a break for this long. */
export const SLOWNESS_CONFIRM_MS = 2000
assert(
  STEADY_SLOW_MS < SLOWNESS_CONFIRM_MS,
  'a broker with little work measures long enough to find itself slow',
)
/** Such a confirmation loads the broker, so it starts at most this often. */
export const SLOWNESS_CONFIRM_INTERVAL_MS = 30_000
/**
 * The time-out of a ping that measures a link. It is long, because a late answer is the
 * measurement.
 */
export const LINK_PING_TIMEOUT_MS = 10_000
/** The shortest interval between samples of the work that a broker has done. */
export const WORK_SAMPLE_MS = 250
/**
 * The rate of work over this recent time counts if it is above the average, so that a sudden
 * overload shows before its delays do.
 */
export const WORK_RECENT_MS = 500

// Reports

/** A healthy peer's report of its delays is used for comparison for this long. */
export const DELAY_REPORT_TTL_MS = 2500
assert(
  2 * MEASURE_ROUND_MS < DELAY_REPORT_TTL_MS,
  "a peer's report outlasts a round whose report was lost",
)
/** How often a degraded or faulty broker announces its state. */
export const ANNOUNCE_MS = 1000
/** An announcement holds for this long, because a degraded broker's stalls make it miss some. */
export const ANNOUNCEMENT_TTL_MS = 10_000
assert(
  3 * ANNOUNCE_MS < ANNOUNCEMENT_TTL_MS,
  'a degraded broker stays excluded when it misses announcements',
)

// Hung disks and broken links

/** How often the disk and the links are checked while one of them is in doubt. */
export const FAULT_TICK_MS = 100
/**
 * How often a broker that takes writes sends large packets over its links. It is the extra time
 * that docs/reference/failures.md allows if only those are lost.
 */
export const LARGE_PACKET_INTERVAL_MS = 5000
/** A probe of a peer's port fails after this long. */
export const LINK_PROBE_TIMEOUT_MS = 1500
/** How often an unanswered probe of the cluster port is sent again. */
export const LINK_PROBE_REPEAT_MS = 250
assert(PEER_CONNECT_MS < LINK_PROBE_TIMEOUT_MS, 'a probe has time to connect first')
assert(
  LINK_PROBE_TIMEOUT_MS < PEER_REPORT_TIMEOUT_MS,
  'a broker that probes its links for a survey of the margin answers in time',
)
/**
 * A tick that is this late shows a stall of this process, which says nothing of disks and links.
 */
export const PROCESS_STALL_MS: number = LINK_PROBE_TIMEOUT_MS / 3
/** After a stall this long, a broker's peers have closed their connections to it. */
export const DISCONNECTING_STALL_MS: number = LINK_SETTINGS.pongTimeoutMs

// Brokers that are down

/** How often an overdue peer is pinged. */
export const DOWN_TICK_MS = 50
/** How often a broker looks for overdue peers. */
export const DOWN_IDLE_TICK_MS = 200
