// The durations by which a broker is judged slow or faulty, and trusted again.

import { assert } from '../../base/assert.ts'

// Evidence of slowness

/**
 * A broker is not judged for this long after its start, while it compiles its code and opens
 * connections.
 */
export const WARM_UP_MS = 8000
/** Slow operations are summed over this window, which advances one bucket at a time. */
export const DELAY_WINDOW_MS = 2500
/** The resolution of the window of slow operations. */
export const DELAY_BUCKET_MS = 250
assert(
  DELAY_WINDOW_MS % DELAY_BUCKET_MS === 0,
  'the window of slow operations consists of whole buckets',
)
/** Stalls are summed over a longer window, because they can be many seconds apart. */
export const STALL_WINDOW_MS = 60_000
/** The most that one operation adds to the time in slow operations. */
export const SLOW_OPERATION_MS_MAX = 500
/** The most that one operation adds to the time in stalls. */
export const STALLED_OPERATION_MS_MAX = 750
/** Less time than this in slow operations is noise. */
export const SUSPECT_SLOW_MS = 100
/** This much time in slow operations makes a broker steadily slow. */
export const STEADY_SLOW_MS = 1000
/** This much time in stalls makes a broker intermittently slow. */
export const INTERMITTENT_STALLED_MS = 3000
/** More time in slow round trips nearly fills the window, which lost packets do not explain. */
export const RETRANSMISSIONS_SLOW_MS_MAX: number = DELAY_WINDOW_MS - SLOW_OPERATION_MS_MAX
assert(
  SLOW_OPERATION_MS_MAX < STEADY_SLOW_MS,
  'a single pause does not make a broker steadily slow',
)
assert(
  STALLED_OPERATION_MS_MAX < INTERMITTENT_STALLED_MS,
  'a single pause does not make a broker intermittently slow',
)

// Brokers that are down

/** A peer that has been silent for this long has missed a heartbeat, and is pinged. */
export const PEER_OVERDUE_MS = 300
/** A broker's longest stall in this window extends the silence that it allows its peers. */
export const OWN_STALL_WINDOW_MS = 5000
/** How often a broker repeats its signs to its peers. */
export const DOWN_REPORT_MS = 1000
/** A report outlasts the loss of the next one. */
export const DOWN_REPORT_TTL_MS: number = 2.5 * DOWN_REPORT_MS
/** A sign lapses after this long. By then gossip has found a crash, or the probes a broken link. */
export const DOWN_SIGN_MS_MAX = 20_000

// Faults

/**
 * A link counts as broken once it has failed for this long. Gossip usually suspects a crashed
 * broker sooner, which distinguishes it from a broken link.
 */
export const LINK_FAULT_MS = 3000
/**
 * How long after gossip has announced its boot a peer may take to answer on the cluster port. A link
 * that is already broken at a start is found only after this time.
 */
export const PEER_START_MS = 12_000
/** A broker reports its longest disk sync in this window, so that its peers can compare theirs. */
export const SYNC_PEAK_WINDOW_MS = 5000

// Return to service

/**
 * The bounds of the time for which a broker must be healthy before it is used again. The time
 * doubles with each relapse.
 */
export const QUIET_MS_MIN = 20_000
export const QUIET_MS_MAX = 640_000
/** After this long in service, a broker's earlier faults are forgotten. */
export const FAULT_MEMORY_MS = 1_800_000
assert(
  DELAY_WINDOW_MS < QUIET_MS_MIN,
  'the slow operations that excluded a broker have left the window when it returns',
)
