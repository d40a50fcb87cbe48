// Summarises the durations of recent operations, in bounded space. The mean is weighted by duration,
// so it does not depend on how busy the resource is, and many quick operations do not hide a stall.

import type { Delay } from '../../model/cluster/delays.ts'
import {
  DELAY_BUCKET_MS,
  DELAY_WINDOW_MS,
  SLOW_OPERATION_MS_MAX,
  STALL_WINDOW_MS,
  STALLED_OPERATION_MS_MAX,
} from './timings.ts'

/** A stall lasts this many times the floor. */
const STALL_FACTOR = 4

interface Bucket {
  readonly number: number
  sumMs: number
  squares: number
  slowMs: number
}

export class DelayWindow {
  private readonly floorMs: number
  private buckets: Bucket[] = []
  private stalls: { readonly atMs: number; readonly ms: number }[] = []

  constructor(floorMs: number) {
    this.floorMs = floorMs
  }

  /** Adds an operation that has just ended. It is not slow if it took at most `explainedMs`. */
  record(ms: number, nowMs: number, explainedMs: number = 0): void {
    const number = Math.floor(nowMs / DELAY_BUCKET_MS)
    let bucket = this.buckets.at(-1)
    if (bucket?.number !== number) {
      this.expire(nowMs)
      bucket = { number, sumMs: 0, squares: 0, slowMs: 0 }
      this.buckets.push(bucket)
    }
    this.add(bucket, ms, explainedMs)
    if (ms >= STALL_FACTOR * this.floorMs && ms > explainedMs)
      this.stalls.push({ atMs: nowMs, ms: Math.min(ms, STALLED_OPERATION_MS_MAX) })
  }

  /** `runningMs` is the age of an unfinished operation. Undefined if none was timed recently. */
  read(nowMs: number, runningMs: number = 0, explainedMs: number = 0): Delay | undefined {
    this.expire(nowMs)
    const total = { number: 0, sumMs: 0, squares: 0, slowMs: 0 }
    if (runningMs >= this.floorMs) this.add(total, runningMs, explainedMs)
    else if (this.buckets.length === 0) return undefined
    for (const { sumMs, squares, slowMs } of this.buckets) {
      total.sumMs += sumMs
      total.squares += squares
      total.slowMs += slowMs
    }
    return {
      meanMs: Math.round(total.sumMs === 0 ? 0 : total.squares / total.sumMs),
      slowMs: Math.round(total.slowMs),
      stalledMs: Math.round(this.stalls.reduce((sum, { ms }) => sum + ms, 0)),
    }
  }

  private add(bucket: Bucket, ms: number, explainedMs: number): void {
    bucket.sumMs += ms
    bucket.squares += ms * ms
    if (ms >= this.floorMs && ms > explainedMs) bucket.slowMs += Math.min(ms, SLOW_OPERATION_MS_MAX)
  }

  private expire(nowMs: number): void {
    const first = Math.floor((nowMs - DELAY_WINDOW_MS) / DELAY_BUCKET_MS) + 1
    if ((this.buckets[0]?.number ?? first) < first)
      this.buckets = this.buckets.filter(({ number }) => number >= first)
    if (nowMs - (this.stalls[0]?.atMs ?? nowMs) > STALL_WINDOW_MS)
      this.stalls = this.stalls.filter(({ atMs }) => nowMs - atMs <= STALL_WINDOW_MS)
  }
}

/** The greater of each figure. */
export function worseOf(a: Delay | undefined, b: Delay | undefined): Delay | undefined {
  if (a === undefined || b === undefined) return a ?? b
  return {
    meanMs: Math.max(a.meanMs, b.meanMs),
    slowMs: Math.max(a.slowMs, b.slowMs),
    stalledMs: Math.max(a.stalledMs, b.stalledMs),
  }
}
