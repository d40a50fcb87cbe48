// The durations of logins, and of the checks that follow them.

// Sessions

/**
 * How long a broker waits for the latest users and grants. Without a quorum, it decides from those
 * that it has.
 */
export const USERS_CATCH_UP_MS = 300
/** How often open sessions are checked for credentials that are no longer valid. */
export const SESSION_SWEEP_MS = 1000
/** A throttled reader checks its grant and quota at least this often. */
export const READER_RECHECK_MS = 1000

// The keys of an OIDC issuer

/** How long the keys that were saved on disk are waited for. */
export const KEYS_LOAD_MS_MAX = 2000
/**
 * The time-out of a fetch of the keys, which allows for two requests and the files that they need.
 */
export const KEYS_FETCH_MS_MAX = 15_000
/** The bounds of the back-off after a failed fetch. */
export const KEYS_RETRY_MS_MIN = 1000
export const KEYS_RETRY_MS_MAX = 30_000
/**
 * After a burst, tokens with unknown keys cause one fetch per interval, so that clients cannot
 * flood the issuer.
 */
export const KEYS_DEMAND_INTERVAL_MS = 10_000
/** How long a login waits for such a fetch, which is less than clients wait for the response. */
export const KEYS_REFRESH_WAIT_MS = 3000
/** The lifetime given to a token that is accepted only because of the clock tolerance. */
export const LATE_TOKEN_LIFETIME_MS = 2000
