// Work that repeats until its scope stops. The interval counts from the end of a run, so two runs
// never overlap. A run handles its own errors. If the stop must wait for it, it uses `scope.track`.

import type { Scope } from './scope.ts'
import type { Clock, Timer } from './timing.ts'

export interface Schedule {
  /** A function is called before each wait. Without an interval, each run must be requested. */
  readonly intervalMs?: number | (() => number)
  /**
   * Runs the task at multiples of its interval on the monotonic clock. One wake-up then serves all
   * due tasks, and their messages to a peer share one write.
   */
  readonly aligned?: boolean
  /**
   * After a pause of the process, timers fire before pending network input is read. This defers a
   * late run by one turn, so that it does not declare peers dead whose heartbeats wait in a socket.
   */
  readonly detectsFailures?: boolean
  /** Called after each run. If it returns false, the task pauses until it is started again. */
  readonly repeatWhile?: () => boolean
}

/** `lateMs` is how long the run was overdue. A returned promise delays the next run. */
type Run = (lateMs: number) => unknown

export class PeriodicTask {
  private readonly scope: Scope
  private readonly schedule: Schedule
  private readonly run: Run
  private timer: Timer | undefined
  private dueMs = Infinity
  private isRunning = false
  private isRestarted = false

  /** The task is paused at first. */
  constructor(scope: Scope, schedule: Schedule, run: Run) {
    this.scope = scope
    this.schedule = schedule
    this.run = run
  }

  get isPaused(): boolean {
    return this.dueMs === Infinity && !this.isRunning
  }

  /** Runs the task after one interval, unless a run is already scheduled. */
  start(): void {
    if (this.isRunning) this.isRestarted = true
    else if (this.dueMs === Infinity) this.runWithin(this.nextDelayMs())
  }

  /** Brings the next run forward to `delayMs` from now, or to the end of a run that lasts longer. */
  runWithin(delayMs: number): void {
    this.advance(this.scope.clock.monotonic() + delayMs, delayMs)
  }

  /** Like `runWithin`, for a time on the monotonic clock. */
  runBy(dueMs: number): void {
    if (dueMs < this.dueMs) this.advance(dueMs, Math.max(0, dueMs - this.scope.clock.monotonic()))
  }

  private advance(dueMs: number, delayMs: number): void {
    if (dueMs >= this.dueMs) return
    this.dueMs = dueMs
    if (this.isRunning) return
    const { scope, schedule } = this
    this.timer?.cancel()
    this.timer = scope.after(delayMs, () => {
      this.isRunning = true
      if (schedule.detectsFailures === true && scope.clock.monotonic() - dueMs >= delayMs)
        scope.nextTurn(() => this.execute(dueMs))
      else this.execute(dueMs)
    })
  }

  private execute(dueMs: number): void {
    this.timer = undefined
    this.dueMs = Infinity
    this.isRestarted = false
    let result: unknown
    try {
      result = this.run(this.scope.clock.monotonic() - dueMs)
    } finally {
      if (result instanceof Promise) void result.finally(() => this.scheduleNext())
      else this.scheduleNext()
    }
  }

  private scheduleNext(): void {
    const requestedMs = this.dueMs
    this.isRunning = false
    this.dueMs = Infinity
    if (this.scope.stopped) return
    this.runBy(requestedMs)
    if (this.isRestarted || (this.schedule.repeatWhile?.() ?? true))
      this.runWithin(this.nextDelayMs())
  }

  private nextDelayMs(): number {
    const { intervalMs = Infinity, aligned } = this.schedule
    const ms = typeof intervalMs === 'number' ? intervalMs : intervalMs()
    return aligned === true ? msUntilAlignedTick(this.scope.clock, ms) : ms
  }
}

/** Starts a periodic task, whose first run follows after one interval. */
export function repeat(scope: Scope, schedule: Schedule, run: Run): void {
  new PeriodicTask(scope, schedule, run).start()
}

/** The delay is at least half an interval, so that a late run is not followed at once by another. */
function msUntilAlignedTick(clock: Clock, intervalMs: number): number {
  const leftMs = intervalMs - (clock.monotonic() % intervalMs)
  return leftMs < intervalMs / 2 ? leftMs + intervalMs : leftMs
}
