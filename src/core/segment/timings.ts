// The fixed durations of rolls, fail-overs and repairs. Those that a broker passes in, some of them
// from its configuration, are in `SegmentTiming`.

import { assert } from '../../base/assert.ts'
import { SEGMENT_TIMING } from './types.ts'

// Detecting a failed follower

/**
 * The longest delay of this broker or of its other peers in this window extends a follower's
 * time-out.
 */
export const FOLLOWER_DELAY_WINDOW_MS = 2000
/**
 * The assumed cost of one roll. Each waiting segment needs a roll if a follower fails, so the
 * follower's time-out is at least as long as those take.
 */
export const ROLL_COST_MS = 2
/** A peer that timed out counts as late for this long. */
export const RECENT_TIMEOUT_MS = 10_000
/** Minimum interval between rolls away from busy peers. */
export const BUSY_ROLL_INTERVAL_MS = 100

// Detecting a failed leader

/** A segment that fails within this time of opening counts as a repeated failure. */
export const SHORT_LIVED_SEGMENT_MS = 10_000
/** A reported end is not used after the leader has been silent for this long. */
export const REPORTED_END_TTL_MS = 1000

// Choosing brokers

/**
 * A range avoids a broker that failed it for at least this long, which is longer than SWIM usually
 * takes to declare a broker dead.
 */
export const FAILED_BROKER_BACKOFF_MS_MIN = 7000
/** The limit of every back-off of a roll or a repair decision. */
export const SEGMENT_BACKOFF_MS_MAX = 10_000
assert(
  FAILED_BROKER_BACKOFF_MS_MIN <= SEGMENT_BACKOFF_MS_MAX,
  'the common limit does not shorten the time for which a failed broker is avoided',
)
/** A broker's failures are forgotten this long after its back-off has ended. */
export const BROKER_FAILURE_MEMORY_MS = 60_000
/**
 * The delay before a newly available broker is used, so that flapping causes no rolls and moves no
 * replicas.
 */
export const NEW_BROKER_DELAY_MS = 2000
/** Back-off after a failed staging on brokers with full disks. */
export const FULL_DISK_RETRY_MS = 10_000

// Rolls

/** The first back-off before a leader that did not roll is asked again. */
export const ROLL_REQUEST_BACKOFF_MS_MIN = 1000
/** The base of the back-off between failed attempts to roll. The first retry is immediate. */
export const ROLL_RETRY_MS_MIN = 100
/** The time-out of a staging that keeps expiring doubles at most this many times. */
export const STAGING_DOUBLINGS_MAX = 3
/** How often a coordinator tells a leader again that its range cannot roll. */
export const ROLL_REFUSAL_REPEAT_MS = 500
/**
 * How long a reconciler waits for a proposal's outcome or its applied log entry before it proposes
 * again.
 */
export const PROPOSAL_OUTCOME_TIMEOUT_MS = 5000
/** The first back-off before a proposal with an unknown outcome is repeated. */
export const PROPOSAL_RETRY_MS = 200
assert(
  SEGMENT_TIMING.retryMs < SEGMENT_TIMING.frozenTimeoutMs,
  'a frozen leader repeats a lost request before it cancels the roll',
)

// Pacing rolls

/** The longest pause between the fail-overs of two idle ranges of one shard leader. */
export const IDLE_ROLL_INTERVAL_MS_MAX = 50
/**
 * Rolls that only add a replica start in groups this far apart, so that they share frames and
 * syncs.
 */
export const RESTORE_INTERVAL_MS = 250
/**
 * At first, each group of rolls may include one range that is being written. That number doubles
 * this often.
 */
export const RESTORE_RAMP_STEP_MS = 1500
/** Rolls that are this far apart belong to different restarts, so their pacing starts again. */
export const ROLL_PACING_RESET_MS = 5000
assert(
  RESTORE_INTERVAL_MS < ROLL_PACING_RESET_MS,
  'the pause between two groups of rolls does not restart their ramp',
)
/**
 * The ranges of a stopping broker roll one at a time only if each has this much time, because each
 * may start a coordinator's tick late.
 */
export const SERIAL_ROLL_SLOT_MS_MIN = 150
/** The shortest pause between rolls that run one at a time, in which producers catch up. */
export const SERIAL_ROLL_REST_MS_MIN = 75

// Sealed segments

/** The default wait for a broker that was stopped cleanly, which allows for a reboot. */
export const STOPPED_REPAIR_DELAY_MS = 900_000
/** A copy is polled this often, because the next one starts only when it is known to be complete. */
export const COPY_POLL_MS_MAX = 1000
/** How long a reported digest proves that a replica is intact. */
export const DIGEST_PROOF_MS = 20_000
/** A replica is asked for its digest again halfway, so that the proof does not lapse. */
export const DIGEST_REFRESH_MS: number = DIGEST_PROOF_MS / 2
/** The first back-off after a proposal to change a sealed segment's replicas has failed. */
export const REPLICA_CHANGE_RETRY_MS = 500
/**
 * A repair is reported as stalled no sooner than this, so that a short `repair_delay_ms` does not
 * report every slow response.
 */
export const REPAIR_STALL_REPORT_MS_MIN = 10_000

/** How often a replica of a stuck segment is asked again for its number of intact entries. */
export const INTACT_COUNT_RETRY_MS = 1000
