// Lets writes go first on a busy broker. A reader at the end of the log would get a response for every
// record, and those cost more than the writes. So it waits after a small response, and the next one
// carries more records.

import { ReadDelayControl } from '../../core/budget/read-delay.ts'
import { BUDGET_WINDOW_MS } from '../../core/budget/timings.ts'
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
  readonly work: Pick<RangeWorkMeter, 'appendedBytes' | 'onResponsesSaved'>
}

/** Samples the load when it is asked, so an idle broker has no timer here. */
export class ReadDelay {
  private readonly deps: Dependencies
  private readonly control = new ReadDelayControl()
  private sampled: { readonly atMs: number; readonly busyMs: number; readonly appended: number }
  private phase = 0

  constructor(deps: Dependencies) {
    this.deps = deps
    this.sampled = this.sample(deps.clock.monotonic())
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
    const before = this.sampled
    const ms = nowMs - before.atMs
    if (ms >= BUDGET_WINDOW_MS) {
      this.sampled = this.sample(nowMs)
      const { busyMs, appended } = this.sampled
      // Without writes, a delay would help no client.
      this.control.onPeriod(ms, appended > before.appended ? (busyMs - before.busyMs) / ms : 0)
    }
    return this.control.share * this.deps.limitMs
  }

  private sample(atMs: number): ReadDelay['sampled'] {
    const { deps } = this
    return {
      atMs,
      busyMs: deps.metrics.eventLoopBusyMs?.() ?? 0,
      appended: deps.work.appendedBytes,
    }
  }
}

/** The delay of one Kafka connection or consume stream. */
export class ReadPacer {
  private readonly deps: Pick<Dependencies, 'clock' | 'work'>
  private readonly nextDelayMs: (nowMs: number) => number
  private dueMs: number | undefined
  private hasWaited = false

  constructor(deps: ReadPacer['deps'], nextDelayMs: ReadPacer['nextDelayMs']) {
    this.deps = deps
    this.nextDelayMs = nextDelayMs
  }

  onResponse(batches: number, bytes: number): void {
    if (this.hasWaited && batches > 1) this.deps.work.onResponsesSaved(batches - 1)
    this.hasWaited = false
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
    this.hasWaited = true
    this.dueMs = undefined
    return this.deps.clock.after(ms, resume)
  }
}
