// A member's session. A coordinator that loads a group starts full ones. After a planned move, it
// learns how long each member had been silent, and shortens those that it has not renewed since.

import { MEMBER_RECONNECT_MS } from '../../model/group/timings.ts'

/** By member id, the time since its last request, counted only while the group had a coordinator. */
export type Silences = ReadonlyMap<string, number>

export class Session {
  private silentSince: number
  private graceMs = 0
  /** Whether `silentSince` is more than the time at which the group was loaded. */
  private isKnown = false

  constructor(now: number) {
    this.silentSince = now
  }

  deadline(timeoutMs: number): number {
    return this.silentSince + timeoutMs + this.graceMs
  }

  silentMs(now: number): number {
    return now - this.silentSince
  }

  renew(now: number): void {
    this.silentSince = now
    this.graceMs = 0
    this.isKnown = true
  }

  /**
   * From the load, the member has the rest of its session and the time to reconnect, but no more than
   * a full session. Graces do not add up: further moves only keep that time ahead, until the member
   * has been silent for two sessions.
   */
  resume(silentMs: number, timeoutMs: number): void {
    if (this.isKnown) return
    this.isKnown = true
    this.silentSince -= silentMs
    this.graceMs = Math.min(
      MEMBER_RECONNECT_MS + Math.max(0, silentMs - timeoutMs),
      silentMs,
      timeoutMs,
    )
  }
}
