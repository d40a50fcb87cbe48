// The durations of administrative calls that follow a job on the brokers.

/** How often the progress of a compaction or a scrub is polled. */
export const JOB_POLL_MS = 200
/**
 * The time-out of one poll of a scrub. It is short, so that one silent broker does not let the
 * scrubs on the others expire unpolled.
 */
export const SCRUB_ANSWER_MS = 5000
/**
 * The interval between polls of a backup job doubles between these bounds, so that a small job
 * returns quickly.
 */
export const BACKUP_POLL_MS_MIN = 20
export const BACKUP_POLL_MS_MAX = 500
/** How long an aborted call tries to cancel its backup job. */
export const BACKUP_CANCEL_MS = 2000
/** The default time-out of a metadata recovery, which may have to read whole segments. */
export const METADATA_RECOVERY_TIMEOUT_MS = 300_000
