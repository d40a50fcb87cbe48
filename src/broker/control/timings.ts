// The durations of a broker's alerts to its peers, and of handing its ranges over at shutdown.

/** How often a coordinator sends its alerts to the other brokers. */
export const ALERT_BROADCAST_MS = 1000
/** Alerts expire after this long unless they are repeated, which allows for a lost message. */
export const ALERT_TTL_MS: number = 3 * ALERT_BROADCAST_MS
/** Interval between progress checks during a drain. */
export const DRAIN_POLL_MS = 100
/** A drain gives up after this long without progress if too few brokers can take over. */
export const DRAIN_STALL_MS = 2000
