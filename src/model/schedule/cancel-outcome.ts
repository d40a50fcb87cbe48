// What a cancellation has done. The protocol encodes it by position.

/** 'unknown': no record waits under the id, and none has lately been delivered or cancelled. */
export const CANCEL_OUTCOMES = ['unknown', 'cancelled', 'too-late'] as const
export type CancelOutcome = (typeof CANCEL_OUTCOMES)[number]
