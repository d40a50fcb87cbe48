// Metric names are snake_case with the unit last (`eastguard_wal_sync_seconds`). Make them once, at
// start; the hot path then only adds numbers.

import type { MetricFamily } from '../base/metric-family.ts'

export interface Counter {
  add(amount: number): void
}
export interface Histogram {
  observe(value: number): void
}

export interface Metrics {
  counter(name: string, help: string): Counter
  /** `read` is called when the metrics are collected. */
  gauge(name: string, help: string, read: () => number): void
  histogram(name: string, help: string, buckets: readonly number[]): Histogram
  family(family: MetricFamily): void
  /** The current value of a gauge; undefined if there is none by that name. */
  readGauge(name: string): number | undefined
  /** The resident size of the process, if it can be read. Absent in a simulation. */
  residentBytes?(): number | undefined
  /** The CPU time that the process has used. Absent in a simulation. */
  cpuMs?(): number
  /** The time in which the event loop has not waited for events. A simulation may model it. */
  eventLoopBusyMs?(): number
  /** All metrics in the Prometheus text format. */
  render(): Promise<string>
}
