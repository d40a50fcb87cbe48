// Notices within a second that a broker has stopped answering, so that the client can ask another
// one about it (failover-watch.ts). Silence alone ends no request; keep-alive.ts does that, later.
//
//   no data for 400 ms ──> ping ──any data──> reset
//                           └───200 ms more──> silent

import type { Clock, Timer } from '../../ports/clock.ts'
import { QUIET_MS, SECOND_BROKER_MS } from './timings.ts'

interface SilenceHooks {
  /** Whether a pause of the broker would delay anything. */
  expectsData(): boolean
  ping(): void
  onQuiet(): void
  onSilent(): void
}

export class SilenceCheck {
  /** Lasts until data arrives, also on a later socket. */
  isSilent = false
  private readonly clock: Clock
  private readonly hooks: SilenceHooks
  private timer: Timer | undefined
  private quietSinceMs = 0
  private pinged = false

  constructor(clock: Clock, hooks: SilenceHooks) {
    this.clock = clock
    this.hooks = hooks
  }

  /** Starts checking, unless that is under way or has its result. */
  begin(): void {
    if (this.timer !== undefined || this.isSilent) return
    this.quietSinceMs = this.clock.monotonic()
    this.pinged = false
    this.checkIn(QUIET_MS)
  }

  /** Pings at once, unless data has just arrived. */
  probe(): void {
    const isQuiet = this.clock.monotonic() - this.quietSinceMs >= SECOND_BROKER_MS
    if (isQuiet && !this.pinged) this.ping()
  }

  onData(): void {
    this.quietSinceMs = this.clock.monotonic()
    this.pinged = false
    if (!this.isSilent) return
    this.isSilent = false
    this.begin()
  }

  stop(): void {
    this.timer?.cancel()
    this.timer = undefined
  }

  private checkIn(ms: number): void {
    this.timer = this.clock.after(ms, () => this.check())
  }

  private check(): void {
    this.timer = undefined
    if (this.pinged) {
      this.isSilent = true
      return this.hooks.onSilent()
    }
    if (!this.hooks.expectsData()) return
    const leftMs = Math.floor(this.quietSinceMs + QUIET_MS - this.clock.monotonic())
    if (leftMs > 0) return this.checkIn(leftMs)
    this.ping()
    this.hooks.onQuiet()
  }

  private ping(): void {
    this.stop()
    this.pinged = true
    this.checkIn(SECOND_BROKER_MS)
    this.hooks.ping()
  }
}
