// The counts of a Prometheus histogram. An observation is a plain addition.

import type { Series } from './metric-family.ts'

export class HistogramCounts {
  private readonly bounds: readonly number[]
  /** One more than the bounds, for the values above them all. */
  readonly buckets: number[]
  private sum = 0

  constructor(bounds: readonly number[]) {
    this.bounds = bounds
    this.buckets = [...bounds.map(() => 0), 0]
  }

  observe(value: number): void {
    const { bounds, buckets } = this
    let at = 0
    while (at < bounds.length && value > (bounds[at] as number)) at++
    buckets[at] = (buckets[at] as number) + 1
    this.sum += value
  }

  series(labels: Series['labels']): readonly Series[] {
    let count = 0
    const buckets = this.buckets.map((inBucket, at) => {
      count += inBucket
      const le = String(this.bounds[at] ?? '+Inf')
      return { suffix: '_bucket', labels: { ...labels, le }, value: count }
    })
    return [
      ...buckets,
      { suffix: '_sum', labels, value: this.sum },
      { suffix: '_count', labels, value: count },
    ]
  }
}
