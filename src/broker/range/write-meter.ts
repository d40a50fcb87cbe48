// Smoothed write rates of the ranges that this broker leads. Idle ranges cost nothing.
//
// After a leader change the old leader's rate decays as the new leader's rises, so a range's rate
// is the sum over all brokers.

import type { SegmentKey } from '../../model/segment/key.ts'
import type { RangeRate } from '../../wire/peer/segments.ts'
import { rangeId } from '../metadata/segment-load.ts'
import { WRITE_RATE_SMOOTHING_MS } from './timings.ts'

export class WriteMeter {
  /** Bytes since the last sample, by key identity because `record` runs for every batch. */
  private readonly written = new Map<SegmentKey, number>()
  private readonly rates = new Map<string, { readonly key: SegmentKey; rate: number }>()
  private readonly onActive: ((key: SegmentKey) => void) | undefined
  /** The number of the current sampling period. */
  period = 0

  /** `onActive` is called for a segment's first write in each sampling period. */
  constructor(onActive?: (key: SegmentKey) => void) {
    this.onActive = onActive
  }

  record(key: SegmentKey, bytes: number): void {
    const before = this.written.get(key)
    if (before === undefined) this.onActive?.(key)
    this.written.set(key, (before ?? 0) + bytes)
  }

  /** Ends a sampling period of `elapsedMs` and returns the rates, highest first. */
  sample(elapsedMs: number): readonly RangeRate[] {
    const decay = Math.exp(-elapsedMs / WRITE_RATE_SMOOTHING_MS)
    for (const meter of this.rates.values()) meter.rate *= decay
    for (const [key, bytes] of this.written) {
      const before = this.rates.get(rangeId(key))?.rate ?? 0
      this.rates.set(rangeId(key), { key, rate: before + ((1 - decay) * bytes * 1000) / elapsedMs })
    }
    this.written.clear()
    this.period++
    for (const [id, { rate }] of this.rates) if (rate < 1) this.rates.delete(id)
    return Array.from(this.rates.values(), ({ key, rate }) => ({
      key,
      rate: Math.round(rate),
    })).sort((a, b) => b.rate - a.rate)
  }
}
