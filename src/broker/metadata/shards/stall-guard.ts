// Refuses operators' changes for a while after this broker has stalled. Their requests may have
// waited in its sockets, while the clients gave up, used other brokers and made further changes.

import { EastGuardError } from '../../../base/errors.ts'
import { CHANGE_STALL_MS } from '../../../model/limits.ts'
import type { Clock } from '../../../ports/clock.ts'

/** Long enough for the requests to be read and to pass their read barrier. */
const REFUSAL_MS = 5000

export class StallGuard {
  private readonly clock: Clock
  private readonly tickMs: number
  private tickedMs: number | undefined
  private refusesUntilMs = Number.NEGATIVE_INFINITY

  /** `tickMs` is the longest interval between calls of `tick`. */
  constructor(clock: Clock, tickMs: number) {
    this.clock = clock
    this.tickMs = tickMs
  }

  tick(): void {
    const nowMs = this.clock.monotonic()
    const lateMs = nowMs - (this.tickedMs ?? nowMs) - this.tickMs
    if (lateMs >= CHANGE_STALL_MS) this.refusesUntilMs = nowMs + REFUSAL_MS
    this.tickedMs = nowMs
  }

  /** Throws METADATA_UNAVAILABLE. */
  check(): void {
    // A process that resumes may read its sockets before its timers run.
    this.tick()
    if (this.clock.monotonic() >= this.refusesUntilMs) return
    throw new EastGuardError(
      'METADATA_UNAVAILABLE',
      'this broker has just been stalled, so the request may be outdated; nothing was changed',
      { hint: 'send it again in a few seconds, or to another broker' },
    )
  }
}
