// Checks a connection that has been unused before it carries requests again. A NAT gateway or a
// platform that freezes functions drops connections without telling either end.
//
// Requests wait for the probe's answer, so replacing the connection can neither lose nor repeat one.

import type { Clock, Timer } from '../../ports/clock.ts'
import { IDLE_PROBE_AFTER_MS, IDLE_PROBE_TICK_MS } from './timings.ts'

const TICKS = 3

export class IdleProbe {
  private readonly clock: Clock
  private timer: Timer | undefined
  /** On the wall clock, because the monotonic one can stop while a machine is suspended. */
  private usedMs = 0

  constructor(clock: Clock) {
    this.clock = clock
  }

  get isDue(): boolean {
    return this.clock.wall() - this.usedMs >= IDLE_PROBE_AFTER_MS
  }

  get isRunning(): boolean {
    return this.timer !== undefined
  }

  onUsed(): void {
    this.usedMs = this.clock.wall()
  }

  start(onSilent: () => void, ticks: number = TICKS): void {
    this.timer = this.clock.after(IDLE_PROBE_TICK_MS, () =>
      ticks > 1 ? this.start(onSilent, ticks - 1) : onSilent(),
    )
  }

  stop(): void {
    this.timer?.cancel()
    this.timer = undefined
  }
}
