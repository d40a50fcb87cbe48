// Shared time-out timer for leaders that wait for follower acknowledgements or for a roll. It runs
// only while a leader waits. A late tick means that this process stalled and has unread input, so
// the delay does not count against followers. Each tick also reports local delays to the detector.

import { RoundRobin } from '../../base/collections/round-robin.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { FollowerFailureDetector } from '../../core/segment/follower-failure-detector.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { LEADER_TICK_MS_MAX, LEADER_TICK_MS_MIN } from './timings.ts'

/** The interval grows by LEADER_TICK_MS_MIN for this many waiting leaders, up to LEADER_TICK_MS_MAX. */
const LEADERS_PER_TICK = 250
/**
 * A frozen leader is one that waits for its roll. Only this many are visited per tick, in turn,
 * because a fail-over may leave thousands of them.
 */
const FROZEN_PER_TICK = 16

export interface Tickable {
  /** `stalledMs` is how long the process stalled before this tick. Return false to unregister. */
  tick(nowMs: number, stalledMs: number): boolean
  onNewCoordinator?(isAffected: (key: SegmentKey) => boolean): void
}

export class LeaderTicker {
  readonly detector: FollowerFailureDetector
  private readonly scope: Scope
  private readonly syncAgeMs: () => number
  private readonly replicating = new Set<Tickable>()
  private readonly frozen = new RoundRobin<Tickable>()
  private readonly task: PeriodicTask

  constructor(scope: Scope, detector: FollowerFailureDetector, syncAgeMs: () => number) {
    this.detector = detector
    this.syncAgeMs = syncAgeMs
    this.scope = scope
    const schedule = {
      intervalMs: () => this.nextIntervalMs(),
      repeatWhile: () => this.replicating.size + this.frozen.size > 0,
    }
    this.task = new PeriodicTask(scope, schedule, (lateMs) => this.tick(lateMs))
  }

  /** Registers a leader that waits for acknowledgements. */
  add(tickable: Tickable): void {
    this.frozen.delete(tickable)
    this.replicating.add(tickable)
    this.task.start()
  }

  /** Registers a leader that waits for its roll. It may miss ticks. */
  addFrozen(tickable: Tickable): void {
    this.replicating.delete(tickable)
    this.frozen.add(tickable)
    this.task.start()
  }

  delete(tickable: Tickable): void {
    this.replicating.delete(tickable)
    this.frozen.delete(tickable)
  }

  /** Tells the frozen leaders, so that their rolls start together and need not wait for a retry. */
  onNewCoordinator(isAffected: (key: SegmentKey) => boolean): void {
    for (const tickable of this.frozen.values()) tickable.onNewCoordinator?.(isAffected)
  }

  private nextIntervalMs(): number {
    const ticks = Math.max(1, Math.ceil(this.replicating.size / LEADERS_PER_TICK))
    return Math.min(LEADER_TICK_MS_MAX, LEADER_TICK_MS_MIN * ticks)
  }

  private tick(lateMs: number): void {
    const now = this.scope.clock.monotonic()
    const stalledMs = lateMs >= LEADER_TICK_MS_MIN ? lateMs : 0
    this.detector.onLocalSample(now, stalledMs, this.syncAgeMs(), this.replicating.size)
    const frozen = this.frozen.next(FROZEN_PER_TICK)
    for (const tickable of [...this.replicating, ...frozen])
      if (!tickable.tick(now, stalledMs)) this.delete(tickable)
  }
}
