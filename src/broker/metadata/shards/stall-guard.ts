// Refuses operators' changes for a while after this broker has stalled. Their requests may have
// waited in its sockets, while the clients gave up, used other brokers and made further changes.

import { CHANGE_REFUSAL_MS, CHANGE_STALL_MS } from '../../../model/limits.ts'
import type { Clock } from '../../../ports/clock.ts'
import { outdatedChange } from '../../common/errors.ts'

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
    if (lateMs >= CHANGE_STALL_MS) this.refusesUntilMs = nowMs + CHANGE_REFUSAL_MS
    this.tickedMs = nowMs
  }

  /** Throws METADATA_UNAVAILABLE. */
  check(): void {
    // A process that resumes may read its sockets before its timers run.
    this.tick()
    if (this.clock.monotonic() < this.refusesUntilMs) throw outdatedChange()
  }
}
