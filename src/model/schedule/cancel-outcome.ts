// The results of cancelling a scheduled record. The native protocol sends the index in this list.

/** 'unknown': no record waits under the id, and none has lately been delivered or cancelled. */
export const CANCEL_OUTCOMES = ['unknown', 'cancelled', 'too-late'] as const
export type CancelOutcome = (typeof CANCEL_OUTCOMES)[number]
