// The durations of the SDK's connections, lookups and logins.

import { assert } from '../../base/assert.ts'

// Calls

/** The default of `connectTimeoutMs`. */
export const DEFAULT_CONNECT_TIMEOUT_MS = 5000
/** The default of `requestTimeoutMs`. */
export const DEFAULT_REQUEST_TIMEOUT_MS = 30_000
/** The deadlines of a connection's calls are checked at most this often. */
export const DEADLINE_SWEEP_MS_MIN = 5
/** The time-out of a handshake while there are other brokers to try. */
export const SEED_HELLO_MS = 1000
/**
 * The time that one broker gets before it counts as silent. It exceeds the time that a broker
 * spends finding a shard leader.
 */
export const BROKER_ATTEMPT_MS = 3000
assert(
  SEED_HELLO_MS + BROKER_ATTEMPT_MS < DEFAULT_REQUEST_TIMEOUT_MS,
  'a call has time to try another broker after a silent one',
)
/**
 * An administrative call that waits for an earlier change to settle keeps this much of its time for
 * its own requests.
 */
export const AFTER_CHANGE_MS = 1000
/**
 * The interval between attempts to open a second connection to a broker, which may keep refusing
 * it, at a connection limit for example.
 */
export const SECOND_CONNECTION_RETRY_MS = 10_000
/** A route older than this is looked up again before it is used: partitions may have been added. */
export const ROUTE_AGE_MS_MAX = 60_000
/** A client asks for the brokers' addresses after this long without a lookup, because its seeds may be replaced. */
export const BROKER_LIST_AGE_MS_MAX = 120_000
/** That request gives up early, because it delays the exit of a process that has not closed its client. */
export const BROKER_LIST_TIMEOUT_MS = 5000
/**
 * The time-out of the probe that checks a seed's cluster. It allows for one retransmission of a
 * lost SYN.
 */
export const SEED_PROBE_MS = 2000
/** The seeds are checked again after this long if a majority of them could not be confirmed. */
export const SEED_RECHECK_MS = 10_000

// Following a fail-over

/** A broker from which a request or an active stream has had no data for this long is pinged. */
export const QUIET_MS = 400
/** A second broker is asked once a ping or a lookup has had no answer for this long. */
export const SECOND_BROKER_MS = 200
/** A stream counts as active for this long after its last records. An idle one costs fewer pings. */
export const ACTIVE_STREAM_MS = 30_000
/** A broker whose connection has failed is avoided for this long, and while it is dialled again. */
export const SUSPECT_MS = 2000
/** The pause after a poll for a fail-over that no broker has taken. */
export const FAILOVER_POLL_RETRY_MS = 250

// Detecting a dead connection

/**
 * A broker's silence is counted in ticks, so that a pause of the client is not blamed on the
 * broker.
 */
export const KEEP_ALIVE_TICK_MS = 1000
/** A broker that has been silent for this many ticks is pinged. */
export const PING_TICKS = 2
/** A pinged broker counts as dead once it has been silent for this many ticks in all. */
export const DEAD_TICKS = 7
/** If back-pressure blocks the ping, the broker may only be busy, and gets this many ticks. */
export const DEAD_WITHOUT_PING_TICKS = 20
/** An unanswered ping is forgotten after this long. */
export const PING_TIMEOUT_MS = 10_000
assert(PING_TICKS < DEAD_TICKS, 'a broker can answer a ping before it counts as dead')
assert(
  DEAD_TICKS * KEEP_ALIVE_TICK_MS < PING_TIMEOUT_MS,
  'a ping stays open until the keep-alive has judged the broker',
)
assert(
  DEAD_WITHOUT_PING_TICKS * KEEP_ALIVE_TICK_MS < DEFAULT_REQUEST_TIMEOUT_MS,
  'a call to a dead broker is retried elsewhere before it times out',
)
/**
 * A connection that was unused for this long is probed at its next use, because it may have been
 * dropped silently.
 */
export const IDLE_PROBE_AFTER_MS = 5000
/**
 * The wait for that probe is counted in ticks, so that a blocked event loop is not blamed on the
 * connection.
 */
export const IDLE_PROBE_TICK_MS = 250

// Warnings

/**
 * A partition that has been unavailable for this long is logged. An ordinary fail-over is shorter.
 */
export const STALL_WARNING_MS = 5000
/** Partitions that stall within this time of each other share one warning. */
export const STALL_GATHER_MS = 1000

// Tokens

/**
 * The application's token function is called at most this often, to spare the identity provider.
 */
export const TOKEN_CALL_INTERVAL_MS = 1000
/**
 * How long a login waits for the token function, which is less than a broker waits for the login by
 * default. A later result is still used.
 */
export const TOKEN_CALL_TIMEOUT_MS = 5000
/** The refusal of a token that is younger than this, and was never accepted, is final. */
export const TOKEN_FRESH_MS = 5000
/** The shortest pause before a login is renewed, and the first back-off after a failure. */
export const LOGIN_RENEWAL_DELAY_MS_MIN = 1000
export const LOGIN_RENEWAL_RETRY_MS_MAX = 30_000
/** The time-out of a renewal is long, because the request may wait behind produce requests. */
export const LOGIN_RENEWAL_TIMEOUT_MS = 30_000
