// Shared time-out timer for leaders that wait for follower acknowledgements or for a roll. It runs
// only while a leader waits. A late tick means that this process stalled and has unread input, so
// the delay does not count against followers. Each tick also reports local delays to the detector.

import type { FollowerFailureDetector } from '../../core/segment/follower-failure-detector.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

const TICK_MS = 25

export interface Tickable {
  /** `stalledMs` is how long the process stalled before this tick. Return false to unregister. */
  tick(nowMs: number, stalledMs: number): boolean
}

export class LeaderTicker {
  readonly detector: FollowerFailureDetector
  private readonly clock: Clock
  private readonly syncAgeMs: () => number
  private readonly all = new Set<Tickable>()
  private timer: Timer | undefined
  private stopped = false

  constructor(clock: Clock, detector: FollowerFailureDetector, syncAgeMs: () => number) {
    this.detector = detector
    this.syncAgeMs = syncAgeMs
    this.clock = clock
  }

  add(one: Tickable): void {
    this.all.add(one)
    this.schedule()
  }

  delete(one: Tickable): void {
    this.all.delete(one)
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
  }

  private schedule(): void {
    if (this.stopped || this.timer !== undefined || this.all.size === 0) return
    const dueMs = this.clock.monotonic() + TICK_MS
    this.timer = this.clock.after(TICK_MS, () => {
      this.timer = undefined
      const now = this.clock.monotonic()
      const lateMs = now - dueMs
      const stalledMs = lateMs >= TICK_MS ? lateMs : 0
      this.detector.onLocalSample(now, stalledMs, this.syncAgeMs())
      for (const one of Array.from(this.all)) if (!one.tick(now, stalledMs)) this.all.delete(one)
      this.schedule()
    })
  }
}
