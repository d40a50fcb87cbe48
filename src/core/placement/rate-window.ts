// Averages a range's per-partition write rates over consecutive windows of `split_window_ms`.

import type { ScalingPolicy } from '../../model/topic/policy.ts'
import type { PartitionBytes } from '../../model/topic/resize.ts'
import { isCold, type PartitionRate, type RangeRates } from './range-scaling.ts'

export class RateWindow {
  private readonly bytes = new Map<number, number>()
  private total = 0
  private startMs: number
  private coldSinceMs: number
  private rates: readonly PartitionRate[] = []
  private wasCold = true

  constructor(nowMs: number) {
    this.startMs = nowMs
    this.coldSinceMs = nowMs
  }

  add(written: readonly PartitionBytes[]): void {
    for (const { partition, bytes } of written) {
      this.bytes.set(partition, (this.bytes.get(partition) ?? 0) + bytes)
      this.total += bytes
    }
  }

  /** The range is too busy to merge for a reason other than its bytes. */
  onBusy(nowMs: number): void {
    this.coldSinceMs = nowMs
  }

  /** Completes the current window if it is due. */
  advance(nowMs: number, policy: ScalingPolicy): Omit<RangeRates, 'range'> {
    const elapsedMs = nowMs - this.startMs
    // The incomplete window counts too, so that a range does not merge just as its load returns.
    const cold = isCold((this.total * 1000) / Math.max(1000, elapsedMs), policy)
    if (elapsedMs >= policy.splitWindowMs) {
      this.rates = Array.from(this.bytes, ([partition, bytes]) => {
        return { partition, bytesPerSecond: Math.round((bytes * 1000) / elapsedMs) }
      }).sort((a, b) => a.partition - b.partition)
      this.bytes.clear()
      this.total = 0
      this.startMs = nowMs
      this.wasCold = cold
      if (!cold) this.coldSinceMs = nowMs
    }
    const coldMs = cold && this.wasCold ? Math.floor(nowMs - this.coldSinceMs) : 0
    return { rates: this.rates, coldMs }
  }
}
