// Runs the budget for background work (core/budget) on a clock: it samples the event loop's delay
// while clients write, and wakes the steps that wait. An idle broker has no timer here.

import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Wait } from '../../base/scope.ts'
import { Scope } from '../../base/scope.ts'
import { WORK_KINDS, type WorkCaps, type WorkKind } from '../../core/budget/kinds.ts'
import { BUDGET_WINDOW_MS } from '../../core/budget/timings.ts'
import { WorkBudget } from '../../core/budget/work-budget.ts'
import { CATCH_UP_MIN_DEFAULT } from '../../model/cluster/config.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { StoreBudget } from '../../storage/types.ts'
import { FLUSH_WAIT_MS_MAX, LOOP_SAMPLE_MS } from './timings.ts'

interface WaitingStep {
  readonly bytes: number
  resume(): void
}

export class BackgroundBudget implements StoreBudget {
  /**
   * Bytes per second that each connection of a lagging consumer may read, even if the budget is
   * used up.
   */
  catchUpMinRate: number = CATCH_UP_MIN_DEFAULT
  private readonly clock: Clock
  private readonly core = new WorkBudget<WaitingStep>()
  private readonly sampler: PeriodicTask
  private windowEndMs = 0
  private waker: Timer | undefined
  private wakeMs = Infinity
  private readonly scope: Scope

  constructor({ clock, metrics }: { readonly clock: Clock; readonly metrics: Metrics }) {
    this.clock = clock
    this.scope = new Scope(clock)
    this.sampler = new PeriodicTask(this.scope, {}, (lateMs) => this.sample(lateMs))
    exportBudget(metrics, this.core)
  }

  /** Bytes per second that clients append on this broker. */
  get appendRate(): number {
    return this.core.appendRate
  }

  /** Whether clients were delayed recently, so that work should take small steps. */
  get isYielding(): boolean {
    return this.core.isYielding(this.clock.monotonic())
  }

  get caps(): WorkCaps {
    return this.core.caps
  }

  /** Replaces all caps. It may be called at any time. */
  setCaps(caps: WorkCaps): void {
    this.core.setCaps(caps, this.clock.monotonic())
    this.scheduleWake()
  }

  /** Reports a step that was done. The wait ends when the next may start, in a later turn. */
  afterStep(kind: WorkKind, bytes: number): Wait {
    return (resume) => {
      const abandon = this.enqueue(kind, { bytes, resume })
      if (abandon === undefined) this.clock.nextTurn(resume)
      return abandon ?? (() => {})
    }
  }

  /** Like `afterStep`, but undefined if there is no wait, and a wait ends after `withinMs`. */
  spend(kind: WorkKind, bytes: number, withinMs: number = Infinity): Promise<void> | undefined {
    const step = { bytes, resume: () => {} }
    const abandon = this.enqueue(kind, step)
    if (abandon === undefined || withinMs <= 0) {
      abandon?.()
      return undefined
    }
    return new Promise((resolve) => {
      const giveUp = (): void => {
        abandon()
        resolve()
      }
      const timer = withinMs === Infinity ? undefined : this.clock.after(withinMs, giveUp)
      step.resume = () => {
        timer?.cancel()
        resolve()
      }
    })
  }

  afterFlushStep(bytes: number, isUrgent: boolean): Promise<void> | undefined {
    return this.spend('flush', bytes, isUrgent ? 0 : FLUSH_WAIT_MS_MAX)
  }

  onAppend(bytes: number): void {
    this.core.onAppend(bytes)
    if (!this.sampler.isPaused) return
    const nowMs = this.clock.monotonic()
    this.core.beginWindow(nowMs)
    this.windowEndMs = nowMs + BUDGET_WINDOW_MS
    this.sampler.runWithin(LOOP_SAMPLE_MS)
  }

  onWalSync(ms: number): void {
    this.core.onWalSync(ms)
  }

  /** Resumes all waiting steps. From then on, no step waits for the budget. */
  stop(): void {
    void this.scope.stop()
    for (const { waiting } of Object.values(this.core.queues)) {
      for (const step of waiting) step.resume()
      waiting.clear()
    }
  }

  /** Returns the function that abandons the wait, or undefined if there is no wait. */
  private enqueue(kind: WorkKind, step: WaitingStep): (() => void) | undefined {
    if (this.scope.stopped || this.core.add(kind, step, this.clock.monotonic())) return undefined
    this.scheduleWake()
    return () => {
      if (this.core.queues[kind].remove(step, this.clock.monotonic())) this.scheduleWake()
    }
  }

  private scheduleWake(): void {
    const { dueMs } = this.core
    if (dueMs >= this.wakeMs && dueMs < Infinity) return
    this.waker?.cancel()
    this.wakeMs = dueMs
    if (dueMs === Infinity) return
    this.waker = this.scope.after(Math.max(1, Math.ceil(dueMs - this.clock.monotonic())), () => {
      this.wakeMs = Infinity
      for (const step of this.core.takeDue(this.clock.monotonic())) step.resume()
      this.scheduleWake()
    })
  }

  /** Measures the delay of the event loop, for as long as clients write. */
  private sample(lateMs: number): void {
    const nowMs = this.clock.monotonic()
    this.core.onLoopDelay(Math.max(0, lateMs))
    if (nowMs < this.windowEndMs) return this.sampler.runWithin(LOOP_SAMPLE_MS)
    this.windowEndMs = nowMs + BUDGET_WINDOW_MS
    if (this.core.endWindow(nowMs)) this.sampler.runWithin(LOOP_SAMPLE_MS)
    this.scheduleWake()
  }
}

function exportBudget(metrics: Metrics, core: WorkBudget<WaitingStep>): void {
  const { queues, yields } = core
  metrics.family({
    name: 'eastguard_background_bytes_total',
    help: 'Bytes of background work',
    type: 'counter',
    read: () => WORK_KINDS.map((kind) => ({ labels: { kind }, value: queues[kind].totalBytes })),
  })
  metrics.family({
    name: 'eastguard_background_waiting',
    help: 'Background tasks and consumers that wait for their rate',
    type: 'gauge',
    read: () => WORK_KINDS.map((kind) => ({ labels: { kind }, value: queues[kind].waiting.size })),
  })
  metrics.family({
    name: 'eastguard_background_wait_seconds_total',
    help: 'Time in which work of a kind waited for its configured cap or for the budget',
    type: 'counter',
    read: () =>
      WORK_KINDS.flatMap((kind) =>
        Object.entries(queues[kind].waitedMs).map(([reason, ms]) => ({
          labels: { kind, reason },
          value: ms / 1000,
        })),
      ),
  })
  metrics.family({
    name: 'eastguard_background_yields_total',
    help: 'Times that the budget was lowered because clients were delayed',
    type: 'counter',
    read: () => Object.entries(yields).map(([cause, value]) => ({ labels: { cause }, value })),
  })
  metrics.gauge(
    'eastguard_background_limit_bytes_per_second',
    'The budget of all background work together; 0 if there is no limit',
    () => (core.limit === Infinity ? 0 : Math.round(core.limit)),
  )
}
