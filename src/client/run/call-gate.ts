// Holds back the handler calls of a consumer, for its `rateLimit` and for the pauses that handlers
// ask for. It keeps the times of the latest calls, because a token bucket would let twice the limit
// into one of a provider's intervals.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { Deque } from '../../base/collections/deque.ts'
import { TIMER_MS_MAX } from '../../base/timing.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

export interface CallLimit {
  readonly calls: number
  readonly intervalMs: number
  /** The monotonic time at which `calls` may rise. Call `schedule` when it changes. */
  readonly risesAtMs?: number
}

export class CallGate {
  limit: CallLimit | undefined
  private readonly clock: Clock
  /** A pause is a retry wait, which a test can shorten. The limit's intervals are not. */
  private readonly retryClock: Clock
  /** When each of the latest calls stops counting, oldest first. */
  private readonly expiries = new Deque<number>()
  private pausedUntilMs = 0
  private readonly waiters = new Set<() => void>()
  private timer: Timer | undefined

  constructor(clock: Clock, retryClock: Clock) {
    this.clock = clock
    this.retryClock = retryClock
  }

  /** Undefined if a call may start now. Otherwise await the result, and ask again. */
  untilOpen(signal: AbortSignal): Promise<void> | undefined {
    if ((this.limit === undefined && this.pausedUntilMs === 0) || this.room() > 0) return undefined
    return new Promise((resolve) => {
      const wake = (): void => {
        unwatchAbort(signal, watcher)
        this.waiters.delete(wake)
        if (this.waiters.size === 0) this.schedule()
        resolve()
      }
      const watcher: Abortable = { onAbort: wake }
      watchAbort(signal, watcher)
      this.waiters.add(wake)
      if (this.waiters.size === 1) this.schedule()
    })
  }

  onCall(): void {
    if (this.limit !== undefined) this.expiries.push(this.clock.monotonic() + this.limit.intervalMs)
  }

  pause(ms: number): void {
    this.pausedUntilMs = Math.max(this.pausedUntilMs, this.retryClock.monotonic() + ms)
  }

  resume(): void {
    this.pausedUntilMs = 0
    this.schedule()
  }

  /** How many calls may start now. */
  private room(): number {
    const nowMs = this.clock.monotonic()
    while ((this.expiries.peek() ?? Infinity) <= nowMs) this.expiries.shift()
    return this.pauseLeftMs() > 0 ? 0 : (this.limit?.calls ?? Infinity) - this.expiries.size
  }

  /** The earliest time at which the limit may have room. */
  private opensAtMs(): number {
    // A rise between the two reads must not be missed, so its time is read first.
    const { risesAtMs = Infinity, calls = Infinity } = this.limit ?? {}
    return this.expiries.size < calls ? 0 : Math.min(risesAtMs, this.expiries.peek() ?? Infinity)
  }

  private pauseLeftMs(): number {
    return this.pausedUntilMs === 0 ? 0 : this.pausedUntilMs - this.retryClock.monotonic()
  }

  /** Sets the timer that wakes the waiters. */
  schedule(): void {
    this.timer?.cancel()
    if (this.waiters.size === 0) return
    const pauseMs = this.pauseLeftMs()
    const clock = pauseMs > 0 ? this.retryClock : this.clock
    const waitMs = pauseMs > 0 ? pauseMs : this.opensAtMs() - clock.monotonic()
    this.timer = clock.after(Math.min(TIMER_MS_MAX, Math.max(1, waitMs)), () => {
      let room = this.room()
      for (const wake of this.waiters) {
        if (room-- <= 0) break
        wake()
      }
      this.schedule()
    })
  }
}
