// Timeouts that exclude the time in which the process did not run: SIGSTOP, a frozen VM or a
// blocked event loop. Such a gap says nothing about the brokers, so it must not end a consumer.

import { EastGuardError } from '../base/errors.ts'
import { type Deadline, deadlineIn } from '../base/timing.ts'
import type { Clock, Timer } from '../ports/clock.ts'

/** The timer interval, and the lateness from which a tick counts as a suspension. */
const TICK_MS = 250

/** Measures suspensions by the lateness of a timer, from construction until `stop`. */
export class SuspensionMeter {
  private readonly clock: Clock
  private timer: Timer | undefined
  private dueMs = Infinity
  private totalMs = 0

  constructor(clock: Clock) {
    this.clock = clock
    this.tick()
  }

  get suspendedMs(): number {
    const lateMs = this.clock.monotonic() - this.dueMs
    return this.totalMs + (lateMs >= TICK_MS ? lateMs + TICK_MS : 0)
  }

  stop(): void {
    this.timer?.cancel()
  }

  private tick(): void {
    this.totalMs = this.suspendedMs
    this.dueMs = this.clock.monotonic() + TICK_MS
    this.timer = this.clock.after(TICK_MS, () => this.tick())
  }
}

/** Runs `work` with a deadline, and again with the time left if it fails after a suspension. */
export async function withRunningTime<T>(
  clock: Clock,
  timeoutMs: number,
  signal: AbortSignal | undefined,
  work: (deadline: Deadline) => Promise<T>,
): Promise<T> {
  const deadline = deadlineIn(clock, timeoutMs, signal)
  if (timeoutMs === Infinity) return work(deadline)
  const meter = new SuspensionMeter(clock)
  try {
    return await work(deadline)
  } catch (error) {
    const { suspendedMs } = meter
    const leftMs = deadline.atMs + suspendedMs - clock.monotonic()
    const retriable = error instanceof EastGuardError && error.retriable
    if (!retriable || suspendedMs === 0 || leftMs <= 0) throw error
    return withRunningTime(clock, leftMs, signal, work)
  } finally {
    meter.stop()
  }
}
