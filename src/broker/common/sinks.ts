// Callbacks of the hot path. A listener implements one sink per connection and tags each batch with
// a slot, an index into its own state, so that no promise or closure is allocated per batch.
//
//   listener ── produce(..., sink, slot) ──> leader ── group commit ──> sink.produced(slot, ...)
//
// Every batch completes exactly once, even with acks=0, so that the listener can limit the requests
// in flight.

import type { ErrorCode } from '../../base/errors.ts'
import type { Redirect } from '../../model/topic/redirect.ts'

export interface ProduceSink {
  produced(slot: number, baseOffset: number, logTimeMs: number): void
  /** With NOT_LEADER, `redirect` names the leader. */
  refused(slot: number, code: ErrorCode, message: string, redirect?: Redirect): void
  /** Asked at append time: whether an unknown producer may start at a sequence other than 0. */
  allowsAnyFirstSequence?(slot: number): boolean
}

/** Acknowledgement levels, as encoded in a native produce request. */
export const ACKS_NONE = 0
export const ACKS_LEADER = 1
export const ACKS_ALL = 255

/** Waits for new records in a partition. It is woken once per registration. */
export interface Watcher {
  wake(): void
}
