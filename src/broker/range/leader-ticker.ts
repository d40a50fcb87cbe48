// Shared time-out timer for leaders that wait for follower acknowledgements or for a roll. It runs
// only while a leader waits. A late tick means that this process stalled and has unread input, so
// the delay does not count against followers. Each tick also reports local delays to the detector.

import { RoundRobin } from '../../base/collections/round-robin.ts'
import type { FollowerFailureDetector } from '../../core/segment/follower-failure-detector.ts'
import { FEATURE_LEVEL_2 } from '../../model/cluster/versions.ts'
import { type SegmentKey } from '../../model/segment/key.ts'
import type { Clock, Timer } from '../../ports/clock.ts'

const TICK_MS = 25
/** The interval grows by TICK_MS for this many waiting leaders, up to the limit below. */
const LEADERS_PER_TICK = 250
const TICK_MS_MAX = 100
/** Frozen leaders take turns, because a fail-over may leave thousands waiting for their rolls. */
const FROZEN_PER_TICK = 16
/** A coordinator of release 0.1.0 needs a report about every 500 ms, whatever else the leader sends. */
const LEVEL_1_ROUND_MS = 500

export interface Tickable {
  /** `stalledMs` is how long the process stalled before this tick. Return false to unregister. */
  tick(nowMs: number, stalledMs: number): boolean
  onNewCoordinator?(isAffected: (key: SegmentKey) => boolean): void
}

export class LeaderTicker {
  readonly detector: FollowerFailureDetector
  private readonly clock: Clock
  private readonly syncAgeMs: () => number
  private readonly featureLevel: () => number
  private readonly replicating = new Set<Tickable>()
  private readonly frozen = new RoundRobin<Tickable>()
  private timer: Timer | undefined
  private stopped = false

  constructor(
    clock: Clock,
    detector: FollowerFailureDetector,
    syncAgeMs: () => number,
    featureLevel: () => number,
  ) {
    this.featureLevel = featureLevel
    this.detector = detector
    this.syncAgeMs = syncAgeMs
    this.clock = clock
  }

  /** Registers a leader that waits for acknowledgements. */
  add(tickable: Tickable): void {
    this.frozen.delete(tickable)
    this.replicating.add(tickable)
    this.schedule()
  }

  /** Registers a leader that waits for its roll. It may miss ticks. */
  addFrozen(tickable: Tickable): void {
    this.replicating.delete(tickable)
    this.frozen.add(tickable)
    this.schedule()
  }

  delete(tickable: Tickable): void {
    this.replicating.delete(tickable)
    this.frozen.delete(tickable)
  }

  /** Tells the frozen leaders, so that their rolls start together and need not wait for a retry. */
  onNewCoordinator(isAffected: (key: SegmentKey) => boolean): void {
    for (const tickable of this.frozen.values()) tickable.onNewCoordinator?.(isAffected)
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
  }

  private schedule(): void {
    const { size } = this.replicating
    if (this.stopped || this.timer !== undefined || size + this.frozen.size === 0) return
    const ms = Math.min(TICK_MS_MAX, TICK_MS * Math.max(1, Math.ceil(size / LEADERS_PER_TICK)))
    const dueMs = this.clock.monotonic() + ms
    this.timer = this.clock.after(ms, () => {
      this.timer = undefined
      const now = this.clock.monotonic()
      const lateMs = now - dueMs
      const stalledMs = lateMs >= TICK_MS ? lateMs : 0
      this.detector.onLocalSample(now, stalledMs, this.syncAgeMs(), this.replicating.size)
      const share = this.featureLevel() < FEATURE_LEVEL_2 ? (ms + lateMs) / LEVEL_1_ROUND_MS : 0
      const frozen = this.frozen.next(
        Math.max(FROZEN_PER_TICK, Math.ceil(share * this.frozen.size)),
      )
      for (const tickable of [...this.replicating, ...frozen])
        if (!tickable.tick(now, stalledMs)) this.delete(tickable)
      this.schedule()
    })
  }
}
