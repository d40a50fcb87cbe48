// The objects of an upload are deleted as abandoned once none has been added for `abandonedMs`. Their
// writer gives up after half that time, so that it never records objects that may be gone.

import { EastGuardError } from '../../../base/errors.ts'
import type { Clock } from '../../../ports/clock.ts'
import { writerTimings } from '../timings.ts'

export class UploadDeadline {
  private readonly clock: Clock
  private readonly stallMs: number
  private endMs = Infinity

  constructor(clock: Clock, abandonedMs: number) {
    this.clock = clock
    this.stallMs = writerTimings(abandonedMs).trustMs
  }

  /** Runs the write of a new object, which extends the deadline. */
  async extendBy(put: () => Promise<void>): Promise<void> {
    const endMs = this.clock.monotonic() + this.stallMs
    if (this.endMs === Infinity) this.endMs = endMs
    await put()
    this.check()
    this.endMs = Math.max(this.endMs, endMs)
  }

  get hasPassed(): boolean {
    return this.clock.monotonic() > this.endMs
  }

  /** Call it just before the proposal that records the objects. */
  check(): void {
    if (!this.hasPassed) return
    const seconds = Math.round(this.stallMs / 1000)
    throw new EastGuardError('TIMEOUT', `an upload has made no progress for ${seconds} s`)
  }
}
