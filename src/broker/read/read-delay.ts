// Lets writes go first on a busy broker. A reader at the end of the log would get a response for every
// record, and those cost more than the writes. So it waits after a small response, and the next one
// carries more records.

import { ReadDelayControl } from '../../core/budget/read-delay.ts'
import { BUDGET_WINDOW_MS } from '../../core/budget/timings.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { RangeWorkMeter } from '../range/range-work-meter.ts'

const SMALL_RESPONSE_BYTES = 64 * 1024
/** Delays differ by up to this share, so that readers do not all return in the same turn. */
const SPREAD = 0.25
/** Its multiples, modulo 1, are evenly distributed. */
const GOLDEN_RATIO = 0.618034

interface Dependencies {
  readonly clock: Clock
  readonly metrics: Metrics
  readonly limitMs: number
  readonly work: Pick<RangeWorkMeter, 'watchAppends' | 'onResponsesSaved'>
}

/** Samples the load at writes and when it is asked, so an idle broker has no timer here. */
export class ReadDelay {
  private readonly deps: Dependencies
  private readonly control = new ReadDelayControl()
  private sampled: { readonly atMs: number; readonly busyMs: number }
  private hasWrites = false
  private phase = 0

  constructor(deps: Dependencies) {
    this.deps = deps
    this.sampled = this.sample(deps.clock.monotonic())
    deps.work.watchAppends((nowMs) => {
      this.hasWrites = true
      this.update(nowMs)
    })
    deps.metrics.gauge(
      'eastguard_read_delay_seconds',
      'Time for which consumers at the end of the log now wait, so that writes go first',
      () => this.delayMs(deps.clock.monotonic()) / 1000,
    )
  }

  newPacer(): ReadPacer {
    return new ReadPacer(this.deps, (nowMs) => {
      this.phase = (this.phase + GOLDEN_RATIO) % 1
      return this.delayMs(nowMs) * (1 - SPREAD * this.phase)
    })
  }

  private delayMs(nowMs: number): number {
    this.update(nowMs)
    return this.control.share * this.deps.limitMs
  }

  private update(nowMs: number): void {
    const before = this.sampled
    const ms = nowMs - before.atMs
    if (ms < BUDGET_WINDOW_MS) return
    this.sampled = this.sample(nowMs)
    // Without writes, a delay would help no client.
    this.control.onPeriod(ms, this.hasWrites ? (this.sampled.busyMs - before.busyMs) / ms : 0)
    this.hasWrites = false
  }

  private sample(atMs: number): ReadDelay['sampled'] {
    return { atMs, busyMs: this.deps.metrics.eventLoopBusyMs?.() ?? 0 }
  }
}

/** The delay of one Kafka connection or consume stream. */
export class ReadPacer {
  private readonly deps: Pick<Dependencies, 'clock' | 'work' | 'limitMs'>
  private readonly nextDelayMs: (nowMs: number) => number
  private dueMs: number | undefined
  /** After a wait, the log times in the next response. Without the wait, each would be a response. */
  private logTimes: Set<number> | undefined

  constructor(deps: ReadPacer['deps'], nextDelayMs: ReadPacer['nextDelayMs']) {
    this.deps = deps
    this.nextDelayMs = nextDelayMs
  }

  onEntries(entries: readonly Entry[]): void {
    // A stream that falls behind never ends its response.
    if (this.logTimes === undefined || this.logTimes.size >= this.deps.limitMs) return
    for (const { logTimeMs } of entries) this.logTimes.add(logTimeMs)
  }

  onResponse(batches: number, bytes: number): void {
    const responses = this.logTimes?.size ?? 0
    if (responses > 1) this.deps.work.onResponsesSaved(responses - 1)
    this.logTimes = undefined
    this.dueMs = undefined
    if (batches === 0 || bytes >= SMALL_RESPONSE_BYTES) return
    const nowMs = this.deps.clock.monotonic()
    const delayMs = this.nextDelayMs(nowMs)
    if (delayMs > 0) this.dueMs = nowMs + delayMs
  }

  /** The rest of the delay since the last response. It applies only if that reached the end. */
  get waitMs(): number {
    if (this.dueMs === undefined) return 0
    return Math.max(0, Math.floor(this.dueMs - this.deps.clock.monotonic()))
  }

  wait(ms: number, resume: () => void): Timer {
    this.logTimes = new Set()
    this.dueMs = undefined
    return this.deps.clock.after(ms, resume)
  }
}
