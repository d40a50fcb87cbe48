// The durations of compaction jobs.

/**
 * The time-out of a job's call to a replica, which may wait for its disk and its background budget.
 */
export const COMPACTION_CALL_MS = 30_000
/** The time-out of a call that only asks about a job or requests one. */
export const COMPACTION_STATUS_MS = 3000
/** The shortest pause before a job is tried again. */
export const COMPACTION_RETRY_MS = 1000
/** The longest pause after a failure that raised an alert, whose cause is unlikely to pass soon. */
export const COMPACTION_RETRY_AFTER_ALERT_MS = 300_000
/** An idle worker thread is stopped after this long, to free its memory. */
export const COMPACTION_WORKER_IDLE_MS = 10_000
/**
 * The longest that a job is postponed for the skew of the brokers' clocks. With a larger skew, or
 * without a reading of a peer's clock, the job is retried instead.
 */
export const COMPACTION_SKEW_MS_MAX = 1000
/** After an outage, consumers get this long to read the tombstones that expired during it. */
export const TOMBSTONE_RESTART_GRACE_MS = 600_000
