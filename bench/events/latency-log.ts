// The latency of every send of an open-loop load, so that any period can be summarised afterwards.
// A send belongs to the period in which it was due.

export const SLOW_MS = 50
/** Latency is normal from the first of this many seconds that each have few slow sends. */
const NORMAL_SECONDS = 5
const NORMAL_SLOW_SHARE = 0.05
const NORMAL_STEP_MS = 50

export interface Period {
  readonly fromMs: number
  readonly toMs: number
}

export interface Summary {
  readonly sends: number
  readonly p50Ms: number
  readonly p99Ms: number
  readonly maxMs: number
  /** The share of sends that failed or took more than `SLOW_MS`. */
  readonly slowShare: number
  readonly errors: number
}

export class LatencyLog {
  private readonly dueMs: number[] = []
  private readonly tookMs: number[] = []
  private readonly failed = new Set<number>()

  /** Sends are numbered from 0 in the order in which they are due. */
  sent(dueMs: number): void {
    this.dueMs.push(dueMs)
    this.tookMs.push(Number.POSITIVE_INFINITY)
  }

  settled(n: number, nowMs: number, isStored: boolean): void {
    this.tookMs[n] = nowMs - (this.dueMs[n] as number)
    if (!isStored) this.failed.add(n)
  }

  summary({ fromMs, toMs }: Period, includes: (n: number) => boolean = () => true): Summary {
    const took: number[] = []
    let slow = 0
    let errors = 0
    for (let n = this.firstDueAt(fromMs), end = this.firstDueAt(toMs); n < end; n++) {
      if (!includes(n)) continue
      const ms = this.tookMs[n] as number
      took.push(ms)
      if (this.failed.has(n)) errors++
      if (this.failed.has(n) || ms > SLOW_MS) slow++
    }
    const sorted = Float64Array.from(took).sort()
    return {
      sends: sorted.length,
      p50Ms: percentile(sorted, 0.5),
      p99Ms: percentile(sorted, 0.99),
      maxMs: percentile(sorted, 1),
      slowShare: slow / Math.max(1, sorted.length),
      errors,
    }
  }

  /** When latency became normal, or undefined if it did not within the period. */
  normalFromMs({ fromMs, toMs }: Period): number | undefined {
    const isNormal = (atMs: number, forMs: number): boolean =>
      this.summary({ fromMs: atMs, toMs: atMs + forMs }).slowShare <= NORMAL_SLOW_SHARE
    const seconds = Array.from({ length: NORMAL_SECONDS }, (_, second) => second * 1000)
    for (let atMs = fromMs; atMs + NORMAL_SECONDS * 1000 <= toMs; atMs += NORMAL_STEP_MS) {
      if (isNormal(atMs, NORMAL_STEP_MS) && seconds.every((ms) => isNormal(atMs + ms, 1000)))
        return atMs
    }
    return undefined
  }

  private firstDueAt(ms: number): number {
    let [low, high] = [0, this.dueMs.length]
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((this.dueMs[middle] as number) < ms) low = middle + 1
      else high = middle
    }
    return low
  }
}

/** By nearest rank. 0 if there are no values. */
export function percentile(sorted: ArrayLike<number>, share: number): number {
  return sorted[Math.ceil(share * sorted.length) - 1] ?? 0
}
