// The fixed durations of the Kafka listener. Most follow from the behaviour of Kafka or of its
// clients.

import { assert } from '../../base/assert.ts'

// Connections

/**
 * An idle connection is closed after the default of Kafka's connections.max.idle.ms. Clients expect
 * that and reconnect.
 */
export const CONNECTION_IDLE_MS_MAX = 600_000
/** A throttled producer's quota is checked this often, because it may be raised meanwhile. */
export const THROTTLE_CHECK_MS = 1000
/**
 * A failed login is answered after the default of Kafka's
 * connection.failed.authentication.delay.ms.
 */
export const LOGIN_FAILURE_DELAY_MS = 100
/**
 * Delays the response to a repeated SaslHandshake. While it re-authenticates over TLS, the Java
 * client takes one response each time its socket becomes readable. If this one arrives together
 * with an earlier one, it stays unread until a request times out.
 */
export const REAUTHENTICATION_PAUSE_MS = 200

// Requests

/**
 * The shortest time-out of a Produce request. Kafka applies the time-out only to replication, so
 * clients may send 0.
 */
export const PRODUCE_TIMEOUT_MS_MIN = 1000
/** Kafka ignores the time-out with acks=0, since no response is due. This is its usual value. */
export const NO_ACKS_TIMEOUT_MS_MIN = 30_000
/**
 * How long the gap that a failed batch leaves in a producer's sequence is remembered. The retry may
 * go to another broker, so a gap must expire. This is far longer than the batches behind a failed
 * one take to arrive.
 */
export const SEQUENCE_GAP_TTL_MS = 30_000
/** Keeps a consumer that must first refresh its metadata from polling in a loop. */
export const STALE_FETCH_PAUSE_MS = 100
/** The time for which Kafka protects an unused session from eviction. */
export const FETCH_SESSION_UNUSED_MS_MAX = 120_000
/**
 * Each chunk of topics waits for the leaders of its shards and ranges. After this long, the rest of a
 * request is served from the local metadata.
 */
export const FRESH_METADATA_WAIT_MS_MAX = 1000
/**
 * A member that waits for another to release partitions sends heartbeats this often, so that it
 * gets them soon.
 */
export const WAITING_HEARTBEAT_INTERVAL_MS = 500

// Clients with outdated metadata

/** @platformatic/kafka refreshes its metadata after this long, but never because a connection fails. */
const CLIENT_REFRESH_MS = 5000
/**
 * A stopping broker serves its clients for up to this long, so that they have refreshed their
 * metadata.
 */
export const SHUTDOWN_REFRESH_WAIT_MS: number = CLIENT_REFRESH_MS + 500
/** The time that a redirected client needs to connect to the new leader and resend. */
export const SHUTDOWN_REDIRECT_MS = 1500
assert(
  SHUTDOWN_REDIRECT_MS < SHUTDOWN_REFRESH_WAIT_MS,
  'a stopping broker has time to redirect its clients',
)
/** How long a stopping broker waits for the logins that have begun. A client may have to fetch a token. */
export const SHUTDOWN_LOGIN_WAIT_MS = 2000
/** How often a stopping broker checks whether its clients have left. */
export const SHUTDOWN_POLL_MS = 100
/**
 * A client learns the id of a recreated topic within this time: its refresh interval, and a second
 * in which a broker may still have described the deleted topic.
 */
export const RECREATED_TOPIC_REFRESH_MS: number = CLIENT_REFRESH_MS + 1000
/**
 * How long the name of a topic that was fetched by id is remembered, in case the topic is
 * recreated.
 */
export const FETCHED_TOPIC_MEMORY_MS = 30_000
assert(
  RECREATED_TOPIC_REFRESH_MS <= FETCHED_TOPIC_MEMORY_MS,
  "a deleted topic's id is remembered until its clients have learnt the new one",
)

// A broker that is cut off from its peers

/**
 * The time that a reader has between its first lookup and its first records, and between records.
 */
export const CUT_OFF_READER_MS = 3000
/**
 * After its connection is closed, librdkafka connects again at once, and tries another broker only
 * if it has no ready connection at one of its checks, which are a second apart. So the next
 * handshake from that host waits this long.
 */
export const CUT_OFF_HANDSHAKE_DELAY_MS = 2000
