// The durations of the HTTP API's requests and event streams.

/** How long a request waits for its records to be acknowledged, which allows for a fail-over. */
export const HTTP_PRODUCE_TIMEOUT_MS = 30_000
/** In a list of groups, those that are not described in this time have no status. */
export const GROUP_STATUSES_TIMEOUT_MS = 3000
/**
 * An empty page before the end of a partition waits at least this long, so that a client's loop
 * does not spin.
 */
export const EMPTY_PAGE_WAIT_MS = 1000
/**
 * A tail without records sends an event this often, so that its connection is not closed as idle.
 */
export const TAIL_HEARTBEAT_MS = 15_000
/** A tail at the end of the log collects records for this long, instead of one event per batch. */
export const TAIL_LINGER_MS = 50
/** The delay that the broker asks of an HTTP client before it reopens a failed stream. */
export const TAIL_RECONNECT_MS = 1000
/** A search that finds nothing to return reports its progress this often. */
export const SEARCH_PROGRESS_MS = 250
/** A search tries a partition again after this long. */
export const SEARCH_RETRY_MS = 250
