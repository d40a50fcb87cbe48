// The fixed durations of a producer.

// Batching

/**
 * A busy producer waits up to this long for more records, because each round of requests costs
 * every replica two syncs, however few records it carries.
 */
export const ADAPTIVE_LINGER_MS = 5
/** While requests are in flight, the wait follows their round-trip time, up to this. */
export const ADAPTIVE_LINGER_MS_MAX = 15

// Requests without an answer

/** The bounds of the age at which a broker is asked which batches of a request it has stored. */
export const SLOW_REQUEST_MS_MIN = 10
export const SLOW_REQUEST_MS_MAX = 100
/** The time-out of that question. */
export const PROGRESS_POLL_TIMEOUT_MS = 5000
/** How long a request waits for a broker that still answers, before its topics' routes are watched. */
export const STALLED_REQUEST_MS = 1000
/** A request that waits this long has outlasted the slowest fail-over, with a lease and an election. */
export const LONG_STALL_MS: number = 4 * STALLED_REQUEST_MS
/** The longest interval at which the requests in flight are checked. */
export const REQUEST_CHECK_MS_MAX = 125
/** Long back-offs end at multiples of this, so that their batches share requests and syncs. */
export const BACKOFF_STEP_MS = 250

// Deadlines

/** Bounds of the deadline check interval, which is a twentieth of the delivery timeout. */
export const DELIVERY_SWEEP_MS_MIN = 10
export const DELIVERY_SWEEP_MS_MAX = 1000
/** The default of `transactionTimeoutMs`, as in Kafka's producer. */
export const DEFAULT_TRANSACTION_TIMEOUT_MS = 60_000
