// The pending requests of one connection, by request id. One timer at the earliest deadline handles
// all timeouts, because a timer per request would cost more than the request.

import type { EastGuardError } from '../../base/errors.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { DEADLINE_SWEEP_MS_MIN } from './timings.ts'

/** Callbacks for the outcome of a request. Exactly one is called, once. */
export interface Reply {
  /** Receives the response with its header. Decoding an error response throws. */
  onResponse(payload: Uint8Array): void
  onFailure(error: EastGuardError, maybeArrived: boolean): void
  /** The request moves offsets back, so a late attempt would undo the commits after it. */
  readonly isRewind?: boolean
}

export interface Call {
  readonly requestId: number
  readonly frame: readonly Uint8Array[]
  readonly reply: Reply
  readonly timeoutMs: number
  deadlineMs: number
  /** The request times out early if it has not been written by this time. */
  writtenByMs: number
  readonly onWritten: (() => void) | undefined
  written: boolean
}

/** Reserved for the handshake. */
export const HELLO_REQUEST_ID = 0
const REQUEST_ID_MAX = 0xffff_ffff

function dueMs({ written, deadlineMs, writtenByMs }: Call): number {
  return written ? deadlineMs : Math.min(deadlineMs, writtenByMs)
}

export class PendingCalls {
  private readonly clock: Clock
  private readonly onLate: (calls: readonly Call[]) => void
  /**
   * Replaced whenever it empties. V8 rehashes a long-lived Map or Set in the old generation, where
   * the discarded tables keep finished requests and their buffers alive until a full collection.
   */
  private calls = new Map<number, Call>()
  private lastRequestId: number = HELLO_REQUEST_ID
  private timer: Timer | undefined
  private timerAtMs = Infinity

  /** The callback receives requests that timed out, after their removal. */
  constructor(clock: Clock, onLate: (calls: readonly Call[]) => void) {
    this.clock = clock
    this.onLate = onLate
  }

  get size(): number {
    return this.calls.size
  }

  nextRequestId(): number {
    const last = this.lastRequestId === REQUEST_ID_MAX ? HELLO_REQUEST_ID : this.lastRequestId
    this.lastRequestId = last + 1
    return this.lastRequestId
  }

  add(call: Call): void {
    this.calls.set(call.requestId, call)
    this.sweepBy(dueMs(call))
  }

  get(requestId: number): Call | undefined {
    return this.calls.get(requestId)
  }

  /** Removes and returns the request; undefined if it is not pending. */
  take(requestId: number): Call | undefined {
    const call = this.calls.get(requestId)
    if (call === undefined) return undefined
    this.calls.delete(requestId)
    if (this.calls.size === 0) {
      this.calls = new Map()
      this.stopTimer()
    }
    return call
  }

  values(): Iterable<Call> {
    return this.calls.values()
  }

  /** Starts the time-outs of the matching requests again. */
  restartTimeouts(matches: (call: Call) => boolean): void {
    const nowMs = this.clock.monotonic()
    for (const call of this.calls.values()) {
      if (!matches(call)) continue
      call.deadlineMs = nowMs + call.timeoutMs
      call.writtenByMs = call.deadlineMs
    }
  }

  takeAll(): Call[] {
    const calls = [...this.calls.values()]
    this.calls.clear()
    this.stopTimer()
    return calls
  }

  private sweepBy(deadlineMs: number): void {
    if (deadlineMs >= this.timerAtMs) return
    this.timer?.cancel()
    this.timerAtMs = deadlineMs
    const inMs = Math.max(DEADLINE_SWEEP_MS_MIN, deadlineMs - this.clock.monotonic())
    this.timer = this.clock.after(inMs, () => this.sweep())
  }

  private stopTimer(): void {
    this.timer?.cancel()
    this.timer = undefined
    this.timerAtMs = Infinity
  }

  private sweep(): void {
    this.stopTimer()
    const now = this.clock.monotonic()
    let next = Infinity
    const late: Call[] = []
    for (const call of this.calls.values()) {
      const due = dueMs(call)
      if (due <= now) late.push(call)
      else if (due < next) next = due
    }
    for (const call of late) this.calls.delete(call.requestId)
    if (next !== Infinity) this.sweepBy(next)
    this.onLate(late)
  }
}
