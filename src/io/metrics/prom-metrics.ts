// The Metrics port on prom-client. Each broker has its own registry, so several can share a
// process.

import { performance } from 'node:perf_hooks'
import * as prom from 'prom-client'
import { HistogramCounts } from '../../base/histogram-counts.ts'
import { type MetricFamily, renderFamily } from '../../base/metric-family.ts'
import type { Counter, Histogram, Metrics } from '../../ports/metrics.ts'
import { residentBytes } from '../resident-size.ts'

/** `processMetrics` adds Node's memory, event loop and GC metrics. Enable it once per process. */
export function promMetrics(processMetrics: boolean): Metrics {
  const own = new prom.Registry()
  const families: MetricFamily[] = []
  const gauges = new Map<string, () => number>()
  if (processMetrics) addProcessMetrics(own)
  return {
    counter(name: string, help: string): Counter {
      const counter = new prom.Counter({ name, help, registers: [own] })
      return { add: (amount) => counter.inc(amount) }
    },
    gauge(name: string, help: string, read: () => number): void {
      gauges.set(name, read)
      const gauge: prom.Gauge = new prom.Gauge({
        name,
        help,
        registers: [own],
        collect: (): void => gauge.set(read()),
      })
    },
    histogram(name: string, help: string, buckets: readonly number[]): Histogram {
      // prom-client's histogram looks up its labels and its bucket by text, for every batch.
      const counts = new HistogramCounts(buckets)
      families.push({ name, help, type: 'histogram', read: () => counts.series({}) })
      return counts
    },
    family: (family) => void families.push(family),
    readGauge: (name) => gauges.get(name)?.(),
    residentBytes,
    cpuMs() {
      const { user, system } = process.cpuUsage()
      return (user + system) / 1000
    },
    eventLoopBusyMs: () => performance.eventLoopUtilization().active,
    render: async () => [await own.metrics(), ...families.map(renderFamily)].join('\n'),
  }
}

/** These lag metrics are disabled: their 10 ms timer caused most wake-ups of an idle broker. */
const SAMPLED_LAG = ['min', 'max', 'mean', 'stddev', 'p50', 'p90', 'p99']
const NEVER_MS = 2 ** 31 - 1

/** Keeps `nodejs_eventloop_lag_seconds`, which is measured at scrape time. */
function addProcessMetrics(register: prom.Registry): void {
  prom.collectDefaultMetrics({ register, eventLoopMonitoringPrecision: NEVER_MS })
  for (const which of SAMPLED_LAG)
    register.removeSingleMetric(`nodejs_eventloop_lag_${which}_seconds`)
}
