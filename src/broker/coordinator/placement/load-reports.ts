// Exchanges write rates and disk usage between all brokers. Reports only guide placement, so a
// lost or stale one cannot affect safety.

import type { LoadTable } from '../../../core/placement/load-table.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { LogStore } from '../../../storage/types.ts'
import type { DiskUsage, LoadReport } from '../../../wire/peer/segments.ts'
import { rangeId } from '../../metadata/segment-load.ts'
import type { ControlOptions } from '../types.ts'

const EVERY_MS = 2000
const EXPIRY_MS = 5000
/** Ranges per report. Less busy ones count as idle. */
const RATES_MAX = 1024

type Send = (to: NodeId, report: LoadReport) => void

export class LoadReports {
  private readonly options: ControlOptions
  private readonly table: LoadTable
  private readonly send: Send
  private readonly reports = new Map<NodeId, LoadReport & { readonly atMs: number }>()
  private rates = new Map<string, number>()
  private sampledMs: number

  constructor(options: ControlOptions, table: LoadTable, send: Send) {
    this.options = options
    this.table = table
    this.send = send
    this.sampledMs = options.ports.clock.monotonic()
  }

  /** The broker's latest report, unless it has expired. */
  of(node: NodeId): LoadReport | undefined {
    return this.reports.get(node)
  }

  receive(from: NodeId, report: LoadReport): void {
    const atMs = this.options.ports.clock.monotonic()
    if (!this.options.metadata.state.nodes.has(from)) return
    this.reports.set(from, { ...report, rates: report.rates.slice(0, RATES_MAX), atMs })
  }

  tick(nowMs: number): void {
    for (const [node, { atMs }] of this.reports) {
      if (nowMs - atMs >= EXPIRY_MS) this.reports.delete(node)
    }
    if (nowMs - this.sampledMs < EVERY_MS) return
    const rates = this.options.replicas.sampleRates(nowMs - this.sampledMs)
    this.sampledMs = nowMs
    this.applyRates()
    this.broadcast(rates.slice(0, RATES_MAX))
  }

  private applyRates(): void {
    const sums = new Map<string, number>()
    for (const { rates } of this.reports.values()) {
      for (const { key, rate } of rates) {
        const id = rangeId(key)
        sums.set(id, (sums.get(id) ?? 0) + rate)
      }
    }
    for (const id of this.rates.keys()) if (!sums.has(id)) this.table.update(id, { rate: 0 })
    for (const [id, rate] of sums) this.table.update(id, { rate })
    this.rates = sums
  }

  /** A broker with a stalled disk sends no report, so that no range moves to it. */
  private broadcast(rates: LoadReport['rates']): void {
    const { options } = this
    if (options.oldestSyncMs() >= options.timing.replicaAckTimeoutMs) return
    const report: LoadReport = { kind: 'load-report', ...options.diskUsage(), rates }
    for (const { node, alive } of options.brokers()) if (alive) this.send(node, report)
  }
}

/** Summing visits every segment, so a broker with more segments does it less often. */
const RECOUNT_MS_PER_SEGMENT = 5

/** This broker's disk usage, for its own reports. */
export function diskUsageOf(store: LogStore, clock: Clock): () => DiskUsage {
  let storedBytes = 0
  let recountAtMs = Number.NEGATIVE_INFINITY
  return () => {
    if (clock.monotonic() >= recountAtMs) {
      const keys = store.keys()
      storedBytes = keys.reduce((sum, key) => sum + (store.find(key)?.bytes ?? 0), 0)
      recountAtMs = clock.monotonic() + keys.length * RECOUNT_MS_PER_SEGMENT
    }
    const freeBytes = Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(store.freeBytes)))
    return { freeBytes, storedBytes }
  }
}
