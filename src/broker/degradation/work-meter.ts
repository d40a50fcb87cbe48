// Turns this broker's running totals into rates over the window of its delays.

import { DELAY_WINDOW_MS } from '../../core/degradation/timings.ts'
import type { DelayReport } from '../../model/cluster/delays.ts'
import { WORK_RECENT_MS, WORK_SAMPLE_MS } from './timings.ts'

export interface WorkTotals {
  readonly writtenBytes: number
  readonly ledBytes: number
  readonly cpuMs: number
}

interface Sample extends WorkTotals {
  readonly atMs: number
}

type Rates = Pick<DelayReport, 'writtenBytesPerSecond' | 'ledBytesPerSecond' | 'cpuPercent'>

export class WorkMeter {
  private readonly totals: () => WorkTotals
  /** Oldest first. Only the first may be older than the window. */
  private readonly samples: Sample[] = []

  constructor(totals: () => WorkTotals) {
    this.totals = totals
  }

  sample(nowMs: number): void {
    const { samples } = this
    if (nowMs - (samples.at(-1)?.atMs ?? Number.NEGATIVE_INFINITY) < WORK_SAMPLE_MS) return
    samples.push({ atMs: nowMs, ...this.totals() })
    while (nowMs - (samples[1]?.atMs ?? nowMs) >= DELAY_WINDOW_MS) samples.shift()
  }

  /** As of the last sample, because reading the CPU time takes a system call. */
  read(): Rates {
    const now = this.samples.at(-1) ?? { atMs: 0, ...this.totals() }
    const nowMs = now.atMs
    const [oldest = now] = this.samples
    const recent = this.samples.findLast(({ atMs }) => nowMs - atMs >= WORK_RECENT_MS) ?? oldest
    const since = (from: Sample, field: keyof WorkTotals): number =>
      (1000 * (now[field] - from[field])) / Math.max(WORK_SAMPLE_MS, nowMs - from.atMs)
    const perSecond = (field: keyof WorkTotals): number =>
      Math.round(Math.max(since(oldest, field), since(recent, field)))
    return {
      writtenBytesPerSecond: perSecond('writtenBytes'),
      ledBytesPerSecond: perSecond('ledBytes'),
      cpuPercent: Math.round(perSecond('cpuMs') / 10),
    }
  }
}
