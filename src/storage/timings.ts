// The durations with which the store frees WAL files and recovers from a failing or full disk.

/** The bounds of the back-off after a failed flush to a segment file. */
export const FLUSH_RETRY_MS_MIN = 500
export const FLUSH_RETRY_MS_MAX = 30_000

/**
 * A segment is stalled if its pending entries stay uncommitted this long. That can last days, so
 * they are flushed to free their WAL files.
 */
export const STALLED_SEGMENT_MS = 5000
/** How often the store checks the free space of its disk. */
export const SPACE_POLL_MS = 1000
