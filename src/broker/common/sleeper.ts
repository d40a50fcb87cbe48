// The waits of a background task, which all end when the task is stopped.

import type { Clock } from '../../ports/clock.ts'

/** Begins a wait that calls `done` later, and returns the function that abandons it. */
export type Wait = (done: () => void) => () => void

export class Sleeper {
  stopped = false
  private readonly clock: Clock
  private readonly abandons = new Map<() => void, () => void>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  /** Always yields to the event loop. */
  sleep(ms: number): Promise<void> {
    if (ms <= 0) return new Promise((resolve) => this.clock.nextTurn(resolve))
    return this.wait((done) => {
      const timer = this.clock.after(ms, done)
      return () => timer.cancel()
    })
  }

  wait(begin: Wait): Promise<void> {
    if (this.stopped) return this.sleep(0)
    return new Promise((resolve) => {
      const abandon = begin(() => {
        this.abandons.delete(resolve)
        resolve()
      })
      this.abandons.set(resolve, abandon)
    })
  }

  stop(): void {
    this.stopped = true
    for (const [wake, abandon] of this.abandons) {
      abandon()
      wake()
    }
    this.abandons.clear()
  }
}
