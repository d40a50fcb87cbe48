// The time-outs of the HTTP server's connections.

/**
 * The headers must arrive in this time, and a body must make progress in it, so that a stalled
 * client cannot hold a connection.
 */
export const HTTP_STALL_MS = 10_000
/** A request must arrive completely in this time, even if it is refused unread. */
export const HTTP_REQUEST_TIMEOUT_MS = 600_000
/**
 * A request without traffic for this long is disconnected, because its client has stopped reading.
 */
export const HTTP_IDLE_TIMEOUT_MS = 60_000
/**
 * How long a connection stays open between requests. A load balancer that reuses a connection just
 * as the broker closes it answers 502, so it must be the one to close. Their idle times go up to
 * 600 s. At the connection limit, idle connections are closed first.
 */
export const HTTP_KEEP_ALIVE_MS = 620_000
/** A closing server gives the responses in progress this long. */
export const HTTP_CLOSE_GRACE_MS = 1000
