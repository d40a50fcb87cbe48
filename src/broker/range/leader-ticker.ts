// Shared time-out timer for leaders that wait for follower acknowledgements or for a roll. It runs
// only while a leader waits. A late tick means that this process stalled and has unread input, so
// the delay does not count against followers. Each tick also reports local delays to the detector.

import type { FollowerFailureDetector } from '../../core/segment/follower-failure-detector.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

const TICK_MS = 25
/** The interval grows by TICK_MS for this many waiting leaders, up to the limit below. */
const LEADERS_PER_TICK = 250
const TICK_MS_MAX = 100

export interface Tickable {
  /** `stalledMs` is how long the process stalled before this tick. Return false to unregister. */
  tick(nowMs: number, stalledMs: number): boolean
}

export class LeaderTicker {
  readonly detector: FollowerFailureDetector
  private readonly clock: Clock
  private readonly syncAgeMs: () => number
  private readonly tickables = new Set<Tickable>()
  private timer: Timer | undefined
  private stopped = false

  constructor(clock: Clock, detector: FollowerFailureDetector, syncAgeMs: () => number) {
    this.detector = detector
    this.syncAgeMs = syncAgeMs
    this.clock = clock
  }

  /** How many leaders are waiting. */
  get size(): number {
    return this.tickables.size
  }

  add(tickable: Tickable): void {
    this.tickables.add(tickable)
    this.schedule()
  }

  delete(tickable: Tickable): void {
    this.tickables.delete(tickable)
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
  }

  private schedule(): void {
    if (this.stopped || this.timer !== undefined || this.tickables.size === 0) return
    const ms = Math.min(TICK_MS_MAX, TICK_MS * Math.ceil(this.size / LEADERS_PER_TICK))
    const dueMs = this.clock.monotonic() + ms
    this.timer = this.clock.after(ms, () => {
      this.timer = undefined
      const now = this.clock.monotonic()
      const lateMs = now - dueMs
      const stalledMs = lateMs >= TICK_MS ? lateMs : 0
      this.detector.onLocalSample(now, stalledMs, this.syncAgeMs())
      for (const tickable of Array.from(this.tickables))
        if (!tickable.tick(now, stalledMs)) this.tickables.delete(tickable)
      this.schedule()
    })
  }
}
