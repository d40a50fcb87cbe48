// The time-outs of the calls with which `recover-metadata` questions the surviving brokers.

/**
 * How long a survivor has to respond. The time is generous, because one time-out fails the whole
 * attempt.
 */
export const SURVIVOR_CALL_MS = 20_000
/** How long a survivor has if it must read a whole segment first. */
export const SURVIVOR_READ_SEGMENT_MS = 120_000
