// The durations that several parts of the broker share.

import { assert } from '../../base/assert.ts'
import { BUDGET_WINDOW_MS } from '../../core/budget/timings.ts'

// Calls between brokers

/** How long a request to another broker waits for the connection. */
export const PEER_CONNECT_MS = 1000
/**
 * How long a broker waits for another to report its state. It is short, so that a client gets a
 * partial answer before it gives up on the broker that asks.
 */
export const PEER_REPORT_TIMEOUT_MS = 2000
assert(
  PEER_CONNECT_MS < PEER_REPORT_TIMEOUT_MS,
  'a report can be requested over a link that must first connect',
)
/** A longer time-out of a call to another broker is cut to this. */
export const PEER_CALL_TIMEOUT_MS_MAX = 3_600_000
/** A request for a range's fail-over may be lost, so it is repeated at this interval. */
export const FAILOVER_REQUEST_MS = 250

// Background work

/** How often the delay of the event loop is sampled while background work runs. */
export const LOOP_SAMPLE_MS = 25
assert(
  LOOP_SAMPLE_MS < BUDGET_WINDOW_MS,
  'each adjustment of the background budget has a new sample',
)
/** A flush waits at most this long for the budget, and then checks whether it has become urgent. */
export const FLUSH_WAIT_MS_MAX = 20

// Wall clocks

/** The longest interval at which a link reports the wall clock to its peer. */
export const WALL_CLOCK_REPORT_MS = 60_000
/** A larger step of the wall clock is reported at the link's next tick. */
export const WALL_CLOCK_STEP_MS = 1000
/** A peer's clock reading expires after this time, since the peer may be gone permanently. */
export const CLOCK_READING_TTL_MS = 600_000
assert(
  2 * WALL_CLOCK_REPORT_MS < CLOCK_READING_TTL_MS,
  'the clock reading of a connected peer survives a lost report',
)
/** How far the clocks that record and check a time may differ. */
export const CLOCK_SLACK_MS = 60_000
/** How often the time is recorded, so that a start can tell whether the clock has jumped. */
export const CLOCK_RECORD_MS = 600_000
/**
 * At a start, a smaller difference from the recorded time counts as an outage, and not as a wrong
 * clock.
 */
export const CLOCK_GAP_MS_MIN = 3_600_000
assert(CLOCK_RECORD_MS < CLOCK_GAP_MS_MIN, 'a quick restart does not look like a jump of the clock')
/** The minimum skew that is logged. Network delays and pauses can account for seconds. */
export const SKEW_LOG_MS_MIN = 60_000
/** A skew lasts until an operator corrects it, so it is logged only this often. */
export const SKEW_LOG_INTERVAL_MS = 3_600_000
