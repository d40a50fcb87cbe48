// Turns two samples of the brokers' running totals into cluster-wide rates and percentiles.

import type { ApiTraffic } from '../../model/http-api.ts'

/** Interpolates within a bucket, as Prometheus does. Null without observations. */
function quantileMs(
  bounds: readonly number[],
  counts: readonly number[],
  share: number,
): number | null {
  let rank = share * counts.reduce((sum, count) => sum + count, 0)
  for (const [i, count] of counts.entries()) {
    const low = bounds[i - 1] ?? 0
    if (count > 0 && rank <= count)
      return 1000 * (low + (((bounds[i] ?? low) - low) * rank) / count)
    rank -= count
  }
  return null
}

/** Bytes per second written and read, and p50 and p99 in ms. Skips brokers that restarted. */
export function ratesBetween(
  before: ApiTraffic | undefined,
  after: ApiTraffic,
): Record<'throughput' | 'latency', (number | null)[]> {
  const pairs = after.brokers.flatMap((now) => {
    const old = before?.brokers.find(({ nodeId }) => nodeId === now.nodeId)
    return old?.boot === now.boot && now.timeMs > old.timeMs ? [{ old, now }] : []
  })
  const rate = (key: 'producedBytes' | 'consumedBytes'): number =>
    pairs.reduce(
      (sum, { old, now }) => sum + (1000 * (now[key] - old[key])) / (now.timeMs - old.timeMs),
      0,
    )
  const bounds = after.latencyBucketsSeconds
  const counts = Array.from({ length: bounds.length + 1 }, (_, i) =>
    pairs.reduce(
      (sum, { old, now }) => sum + (now.produceLatency[i] ?? 0) - (old.produceLatency[i] ?? 0),
      0,
    ),
  )
  return {
    throughput: pairs.length === 0 ? [] : [rate('producedBytes'), rate('consumedBytes')],
    latency: [0.5, 0.99].map((share) => quantileMs(bounds, counts, share)),
  }
}
