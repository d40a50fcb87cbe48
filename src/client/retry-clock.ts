// The clock of the waits between a handler's attempts. It is the client's clock, unless a test has
// moved the time of the client's cluster forwards.

import type { Clock, Timer, TimeShifts } from '../ports/clock.ts'

interface Wait {
  readonly dueMs: number
  readonly run: () => void
  timer?: Timer
}

export class RetryClock implements Clock {
  private readonly clock: Clock
  private readonly shifts: TimeShifts
  private readonly clusterId: () => string
  private readonly waits = new Set<Wait>()
  /** Kept while the test's broker is stopped. */
  private shiftMs = 0
  /** Set only while something waits, so that the client can be collected. */
  private unwatch: (() => void) | undefined

  constructor(clock: Clock, shifts: TimeShifts, clusterId: () => string) {
    this.clock = clock
    this.shifts = shifts
    this.clusterId = clusterId
  }

  monotonic(): number {
    return this.clock.monotonic() + this.currentShiftMs()
  }

  wall(): number {
    return this.clock.wall() + this.currentShiftMs()
  }

  after(ms: number, run: () => void): Timer {
    const wait: Wait = { dueMs: this.monotonic() + ms, run }
    this.waits.add(wait)
    this.arm(wait)
    this.unwatch ??= this.shifts.watch(() => {
      for (const each of this.waits) this.arm(each)
    })
    return { cancel: () => this.remove(wait) }
  }

  nextTurn(run: () => void): void {
    this.clock.nextTurn(run)
  }

  private currentShiftMs(): number {
    this.shiftMs = this.shifts.of(this.clusterId()) ?? this.shiftMs
    return this.shiftMs
  }

  private arm(wait: Wait): void {
    wait.timer?.cancel()
    wait.timer = this.clock.after(Math.max(0, wait.dueMs - this.monotonic()), () => {
      this.remove(wait)
      wait.run()
    })
  }

  private remove(wait: Wait): void {
    wait.timer?.cancel()
    this.waits.delete(wait)
    if (this.waits.size > 0) return
    this.unwatch?.()
    this.unwatch = undefined
  }
}
