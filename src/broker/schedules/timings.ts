// The durations of scheduled delivery.

/** Between a broker's passes over its logs. No timer is longer, so a change of the clock is noticed. */
export const SCHEDULE_PASS_MS = 1000
/** Records that come due closer together are fired together. */
export const FIRE_INTERVAL_MS = 10
/** After a fail-over, the deliveries of this long are sent again, and dropped by the target. */
export const CURSOR_DELAY_MS = 200
/** The n-th follower dispatches once due work has not moved for n times this long. */
export const STEP_IN_MS: number = 5 * CURSOR_DELAY_MS
/** Of an append or a query, with its retries. */
export const SCHEDULE_CALL_MS = 10_000
/** A broker repeats its refusal at each pass. */
export const SCHEDULE_REFUSAL_MS: number = 3 * SCHEDULE_PASS_MS
/** Between the notes of a log's end from which its horizon is taken. */
export const HORIZON_SAMPLE_MS = 30_000
/** Between the warnings about one log. */
export const SCHEDULE_WARNING_MS = 60_000
/** A broker whose clock is at most this far ahead of the cluster's stamps records with it. */
export const STAMP_SLACK_MS = 5000
