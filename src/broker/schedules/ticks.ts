// The next tick of each recurring schedule in a log. It is not part of the index, because brokers
// may have different time zone data.

import type { Steps } from '../../base/steps.ts'
import type { ScheduleIndex, Series } from '../../core/schedules/schedule-index.ts'
import { lastTickBy, tickAfter } from './cron.ts'

const EVALUATIONS_PER_STEP = 20

export interface NextTick {
  readonly series: Series
  /** That of the series when it was evaluated. */
  readonly afterMs: number
  /** Infinite if there is none. */
  readonly dueMs: number
  /** `dueMs` has been moved to the last of the ticks that were due. */
  readonly isMerged?: true
}

export class Ticks {
  /** The earliest of them. */
  nextDueMs: number = Infinity
  private bySeries = new Map<Series, NextTick>()
  private seen: { readonly index: ScheduleIndex; readonly version: number } | undefined
  private readonly onFailure: (error: unknown) => void

  constructor(onFailure: (error: unknown) => void) {
    this.onFailure = onFailure
  }

  all(): IterableIterator<NextTick> {
    return this.bySeries.values()
  }

  /** As of the last refresh. */
  of(series: Series): NextTick | undefined {
    return this.bySeries.get(series)
  }

  /**
   * A series that has missed several ticks fires once, for the last. Each tick moves only once, so
   * that a backlog of records cannot postpone it for ever.
   */
  *mergeMissed(nowMs: number): Steps<void> {
    const { bySeries } = this
    let nextDueMs = Infinity
    let evaluations = 0
    for (const [series, tick] of bySeries) {
      const merges = tick.dueMs <= nowMs && tick.isMerged === undefined
      const dueMs = merges ? lastTickBy(series, tick.dueMs, nowMs) : tick.dueMs
      if (merges) bySeries.set(series, { ...tick, dueMs, isMerged: true })
      nextDueMs = Math.min(nextDueMs, dueMs)
      if (merges && ++evaluations % EVALUATIONS_PER_STEP === 0) yield
    }
    if (this.bySeries === bySeries) this.nextDueMs = nextDueMs
  }

  /** Evaluates the series that have changed. */
  *refresh(index: ScheduleIndex): Steps<void> {
    const version = index.seriesVersion
    if (this.seen?.index === index && this.seen.version === version) return
    const bySeries = new Map<Series, NextTick>()
    let nextDueMs = Infinity
    let evaluations = 0
    for (const series of index.series.values()) {
      const known = this.bySeries.get(series)
      const tick = known?.afterMs === series.afterMs ? known : this.evaluate(series)
      bySeries.set(series, tick)
      nextDueMs = Math.min(nextDueMs, tick.dueMs)
      if (tick !== known && ++evaluations % EVALUATIONS_PER_STEP === 0) yield
    }
    this.bySeries = bySeries
    this.nextDueMs = nextDueMs
    this.seen = { index, version }
  }

  /** Another replica steps in if this one lacks the time zone. */
  private evaluate(series: Series): NextTick {
    const { afterMs } = series
    try {
      return { series, afterMs, dueMs: tickAfter(series, afterMs) }
    } catch (error) {
      this.onFailure(error)
      return { series, afterMs, dueMs: Infinity }
    }
  }
}
