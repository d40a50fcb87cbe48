// Times the event loop by the lateness of a timer.

import { DelayWindow } from '../../core/degradation/delay-window.ts'
import type { Delay } from '../../model/cluster/delays.ts'

export class EventLoopMeter {
  private readonly window: DelayWindow
  private dueMs = Number.POSITIVE_INFINITY

  constructor(floorMs: number) {
    this.window = new DelayWindow(floorMs)
  }

  onTick(lateMs: number, nowMs: number): void {
    this.window.record(lateMs, nowMs)
  }

  expectTickBy(dueMs: number): void {
    this.dueMs = dueMs
  }

  read(nowMs: number): Delay {
    return this.window.read(nowMs) ?? { meanMs: 0, slowMs: 0, stalledMs: 0 }
  }

  /** How long a turn takes now. It includes a stall that the timer has yet to report. */
  turnMs(nowMs: number): number {
    return Math.round(Math.max(this.read(nowMs).meanMs, nowMs - this.dueMs))
  }
}
