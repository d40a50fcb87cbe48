// Sends this broker's load and disk usage to all brokers, and the write rate of each range that it
// leads to the range's replicas and coordinator. Reports only guide placement, so a lost or stale
// one cannot affect safety.
//
// All brokers report at about the same wall-clock time. While load grows, totals of different ages
// would make the broker with the oldest look idle.

import type { ClusterView } from '../../../core/metadata/types.ts'
import { LoadTotals } from '../../../core/placement/load-table.ts'
import { shardOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { LogStore } from '../../../storage/types.ts'
import type {
  BrokerLoad,
  DiskUsage,
  RangeRate,
  SegmentMessage,
} from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { WorkSample } from '../../range/types.ts'
import { LOAD_SAMPLE_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import { type ClusterLoad, RATES_MAX } from './cluster-load.ts'
import { toPermille, type WorkReports } from './work-reports.ts'

/** The interval grows with each this many peers, which limits a broker to 25 reports a second. */
const PEERS_PER_SAMPLE = 50
const EXPIRY_INTERVALS = 2.5

type Send = (to: NodeId, message: SegmentMessage) => void

/** The time between a broker's reports. */
export function reportIntervalMs(state: ClusterView): number {
  let peers = -1
  for (const { role } of state.nodes.values()) if (role !== 'removed') peers++
  return LOAD_SAMPLE_MS * Math.max(1, Math.ceil(peers / PEERS_PER_SAMPLE))
}

export class LoadReports {
  private readonly options: ControlOptions
  private readonly load: SegmentLoad
  private readonly cluster: ClusterLoad
  private readonly work: WorkReports
  private readonly send: Send
  /** The last sample, highest first. */
  private rates = new Map<string, RangeRate>()
  private silent: BrokerLoad['silent'] = []
  private sampledMs: number
  private nextSampleMs: number
  private reportedPeriod: number | undefined

  constructor(
    options: ControlOptions,
    load: SegmentLoad,
    cluster: ClusterLoad,
    work: WorkReports,
    send: Send,
  ) {
    this.work = work
    this.options = options
    this.load = load
    this.cluster = cluster
    this.send = send
    this.sampledMs = options.ports.clock.monotonic()
    this.nextSampleMs = this.sampledMs + LOAD_SAMPLE_MS
    load.onMove((id, before, after) => this.onMove(id, before.replicas, after.replicas))
  }

  /** Returns the new sample of this broker's work, if one was due. */
  tick(nowMs: number): WorkSample | undefined {
    const { metadata, replicas } = this.options
    const intervalMs = reportIntervalMs(metadata.state)
    this.cluster.tick(nowMs, EXPIRY_INTERVALS * intervalMs)
    this.work.expire(nowMs - EXPIRY_INTERVALS * intervalMs)
    if (nowMs < this.nextSampleMs) return undefined
    const sample = replicas.sampleWork(nowMs - this.sampledMs)
    if (sample !== undefined) this.work.onSample(sample)
    this.onRates(replicas.sampleRates(nowMs - this.sampledMs), nowMs, intervalMs)
    return sample
  }

  private onRates(rates: readonly RangeRate[], nowMs: number, intervalMs: number): void {
    this.sampledMs = nowMs
    this.rates = new Map(rates.map((rate) => [rangeId(rate.key), rate]))
    const wallMs = this.options.ports.clock.wall()
    const dueMs = Math.round(wallMs / LOAD_SAMPLE_MS) * LOAD_SAMPLE_MS
    this.nextSampleMs = nowMs + LOAD_SAMPLE_MS + dueMs - wallMs
    const period = Math.floor(dueMs / intervalMs)
    if (period === this.reportedPeriod && intervalMs > LOAD_SAMPLE_MS) return
    this.reportedPeriod = period
    this.silent = this.countSilent()
    this.report(this.liveBrokers())
  }

  report(recipients: readonly NodeId[]): void {
    if (this.isStalled()) return
    const { silent, work } = this
    const totals = { ...this.load.committed.of(this.options.nodeId) }
    const usage = this.options.diskUsage()
    for (const [node, rates] of this.byRecipient(this.rates.values(), recipients))
      this.send(node, { kind: 'broker-load', ...usage, totals, rates, silent })
    const { ownLoad } = work
    if (ownLoad === undefined) return
    for (const [node, ranges] of this.byRecipient(work.ranges, recipients))
      this.send(node, { kind: 'broker-work', loadPermille: toPermille(ownLoad), ranges })
  }

  /** Gives each recipient the figures of the ranges that it holds or coordinates. */
  private byRecipient<T extends { readonly key: SegmentKey }>(
    figures: Iterable<T>,
    recipients: readonly NodeId[],
  ): ReadonlyMap<NodeId, readonly T[]> {
    const { shards } = this.options
    const lists = new Map(recipients.map((node): [NodeId, T[]] => [node, []]))
    for (const figure of figures) {
      const coordinator = shards.leaderOf(shardOfTopic(figure.key.topicId, shards.count))?.node
      const replicas = this.load.openSegment(rangeId(figure.key))?.replicas ?? []
      for (const node of new Set([coordinator, ...replicas])) {
        const list = node && lists.get(node)
        if (list !== undefined && list.length < RATES_MAX) list.push(figure)
      }
    }
    return lists
  }

  /** A new replica needs the rate at once, or its next report would make it look idle. */
  private onMove(id: string, before: readonly NodeId[], after: readonly NodeId[]): void {
    const rate = this.rates.get(id)
    if (rate === undefined) return
    for (const node of after)
      if (!before.includes(node)) this.send(node, { kind: 'range-rates', rates: [rate] })
  }

  /** The open segments, in the shards led here, of brokers whose totals do not arrive. */
  private countSilent(): BrokerLoad['silent'] {
    const { load, cluster } = this
    const { metadata, shards } = this.options
    const nodes = [...metadata.state.nodes.keys()].filter(
      (node) =>
        cluster.hasExpired(node) ||
        (cluster.reportOf(node) === undefined && load.committed.of(node).held > 0),
    )
    if (nodes.length === 0) return []
    const totals = new LoadTotals()
    for (const id of load.table.ids()) {
      const open = load.openSegment(id)
      if (open?.replicas.some((node) => nodes.includes(node)) !== true) continue
      if (shards.leads(shardOfTopic(open.key.topicId, shards.count)) !== undefined)
        totals.change(undefined, load.committedRange(id))
    }
    return nodes.flatMap((node) =>
      totals.of(node).held > 0 || cluster.hasExpired(node) ? { node, totals: totals.of(node) } : [],
    )
  }

  /** A broker with a stalled disk sends no report, so that no range moves to it. */
  private isStalled(): boolean {
    return this.options.oldestSyncMs() >= this.options.timing.replicaAckTimeoutMs
  }

  private liveBrokers(): readonly NodeId[] {
    return this.options.brokers().flatMap(({ node, alive }) => (alive ? node : []))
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
