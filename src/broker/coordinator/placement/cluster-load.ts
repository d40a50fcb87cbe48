// This broker's estimate of every broker's load: its last report, plus the rolls that this broker
// has seen or reserved since. A broker that has every topic counts the segments itself.
//
// A report and a roll can cross, so that the roll counts twice or not at all. The ranges known here
// limit that error: a broker has its replicas of those, and at most one of each other range.
//
// The coordinators count the segments of a broker that does not report. If most of them still get
// its reports, that sum is incomplete, and its last report is the better estimate.

import {
  addTotals,
  type BrokerLoads,
  type BrokerTotals,
  LoadTotals,
  NO_LOAD,
} from '../../../core/placement/load-table.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerLoad, RangeRate } from '../../../wire/peer/segments.ts'
import { hasAllTopics, rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { ControlOptions } from '../types.ts'

/** Ranges per report. Less busy ones count as idle. */
export const RATES_MAX = 1024

interface Report {
  readonly atMs: number
  readonly freeBytes: number
  readonly storedBytes: number
  readonly totals: BrokerTotals
  /** How many of the ranges that the sender led were not known here. */
  readonly unknownLed: number
  readonly silent: BrokerLoad['silent']
  readonly rates: Map<string, number>
}

export class ClusterLoad implements BrokerLoads {
  /** Whether the counts are current. Otherwise they are as old as the reports. */
  isExact: boolean
  private readonly options: ControlOptions
  private readonly load: SegmentLoad
  private readonly reports = new Map<NodeId, Report>()
  private readonly sinceReport = new LoadTotals()
  /** The sum of all reports' `silent` lists. */
  private readonly silent = new LoadTotals()
  /** How many of those lists name each broker. */
  private readonly missedBy = new Map<NodeId, number>()
  /** The last totals of live brokers whose report has expired. */
  private readonly expired = new Map<NodeId, BrokerTotals>()
  /** Caches `unknownRanges` until the next report or tick. */
  private unknown: number | undefined

  constructor(options: ControlOptions, load: SegmentLoad) {
    this.options = options
    this.load = load
    this.isExact = hasAllTopics(options.metadata, options.shards.count)
    load.onMove((_id, before, after) => this.sinceReport.change(before, after))
  }

  /** The broker's latest report, unless it has expired. */
  reportOf(node: NodeId): Omit<Report, 'rates' | 'silent' | 'unknownLed'> | undefined {
    return this.reports.get(node)
  }

  /** Whether the broker is alive but its reports have stopped arriving. */
  hasExpired(node: NodeId): boolean {
    return this.expired.has(node)
  }

  /** The active ranges that are not known here. Infinite while a live broker's totals are missing. */
  get unknownRanges(): number {
    this.unknown ??= this.countUnknown()
    return this.unknown
  }

  of(node: NodeId): Readonly<BrokerTotals> {
    const local = this.load.table.of(node)
    const reported = this.reports.get(node)?.totals
    if (reported === undefined) return this.isExact ? local : this.unreported(node)
    const reserved = addTotals(local, this.load.committed.of(node), -1)
    const sum = addTotals(addTotals(reported, this.sinceReport.of(node)), reserved)
    const unknown = this.isExact ? 0 : this.unknownRanges
    const count = (load: keyof BrokerTotals): number =>
      Math.min(Math.max(local[load], sum[load]), local[load] + unknown)
    return {
      held: count('held'),
      heldRate: Math.max(0, sum.heldRate),
      led: count('led'),
      stickyLed: count('stickyLed'),
      stickyLedRate: Math.max(0, sum.stickyLedRate),
    }
  }

  onReport(from: NodeId, report: BrokerLoad): void {
    if (!this.options.metadata.state.nodes.has(from)) return
    this.forget(from)
    this.expired.delete(from)
    const { freeBytes, storedBytes, totals, silent } = report
    const atMs = this.options.ports.clock.monotonic()
    const unknownLed = this.unknownLed(from, totals)
    const rates = new Map<string, number>()
    this.reports.set(from, { atMs, freeBytes, storedBytes, totals, unknownLed, silent, rates })
    this.unknown = undefined
    this.sinceReport.set(from, NO_LOAD)
    this.countSilent(silent, 1)
    this.onRates(from, report.rates)
  }

  /** A range's rate is the sum over its senders; see write-meter.ts. */
  onRates(from: NodeId, rates: readonly RangeRate[]): void {
    const known = this.reports.get(from)?.rates
    if (known === undefined) return
    for (const { key, rate } of rates) {
      if (known.size >= RATES_MAX) return
      const id = rangeId(key)
      this.load.setRate(id, this.load.rateOf(id) - (known.get(id) ?? 0) + rate)
      known.set(id, rate)
    }
  }

  tick(nowMs: number, expiryMs: number): void {
    this.unknown = undefined
    this.isExact = hasAllTopics(this.options.metadata, this.options.shards.count)
    for (const [node, { atMs, totals }] of this.reports) {
      if (nowMs - atMs < expiryMs) continue
      this.forget(node)
      this.expired.set(node, totals)
    }
    if (this.expired.size === 0) return
    const live = new Set(this.options.brokers().flatMap(({ node, alive }) => (alive ? node : [])))
    for (const node of this.expired.keys()) if (!live.has(node)) this.expired.delete(node)
  }

  private countUnknown(): number {
    if (this.options.brokers().some(({ node, alive }) => alive && !this.reports.has(node)))
      return Number.POSITIVE_INFINITY
    let ranges = 0
    for (const node of this.options.metadata.state.nodes.keys())
      ranges += this.reports.get(node)?.unknownLed ?? this.unknownLed(node, this.silent.of(node))
    return ranges
  }

  private unknownLed(node: NodeId, { led }: BrokerTotals): number {
    return Math.max(0, led - this.load.committed.of(node).led)
  }

  private unreported(node: NodeId): Readonly<BrokerTotals> {
    const isMissedByMost = 2 * (this.missedBy.get(node) ?? 0) > this.reports.size
    return (isMissedByMost ? undefined : this.expired.get(node)) ?? this.silent.of(node)
  }

  private forget(node: NodeId): void {
    const report = this.reports.get(node)
    if (report === undefined) return
    this.reports.delete(node)
    this.countSilent(report.silent, -1)
    for (const [id, rate] of report.rates) this.load.setRate(id, this.load.rateOf(id) - rate)
  }

  private countSilent(silent: BrokerLoad['silent'], sign: 1 | -1): void {
    for (const { node, totals } of silent) {
      this.silent.set(node, addTotals(this.silent.of(node), totals, sign))
      this.missedBy.set(node, (this.missedBy.get(node) ?? 0) + sign)
    }
  }
}
