// Measures this broker's delays, compares them with its peers' and announces when it is degraded.
//
//   idle       one timer a second, and no messages
//   writing    times its syncs and its event loop, and pings one peer after another
//   asking     something was slow: sends its report to a few peers, which answer with theirs
//   degraded   goes on asking, probes its disk, and tells every broker once a second

import type { Scope } from '../../base/scope.ts'
import { Degradation } from '../../core/degradation/degradation.ts'
import { isSuspect, showSlowness } from '../../core/degradation/slowness.ts'
import { ROLL_COST_MS } from '../../core/segment/timings.ts'
import type { DelayReport } from '../../model/cluster/delays.ts'
import { countServers, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LogSyncs } from '../../storage/wal/log-syncs.ts'
import type { BrokerDelays } from '../../wire/peer/segments.ts'
import { AdaptiveTicker } from '../common/adaptive-ticker.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { DiskMeter } from './disk-meter.ts'
import { EventLoopMeter } from './event-loop-meter.ts'
import { LinkMeter } from './link-meter.ts'
import {
  ANNOUNCE_MS,
  ANNOUNCEMENT_TTL_MS,
  DELAY_REPORT_TTL_MS,
  MEASURE_ACTIVE_MS,
  MEASURE_IDLE_TICK_MS,
  MEASURE_ROUND_MS,
  MEASURE_TICK_MS,
  SLOWNESS_CONFIRM_INTERVAL_MS,
  SLOWNESS_CONFIRM_MS,
} from './timings.ts'
import { WorkMeter } from './work-meter.ts'

/** The bounds on the number of peers with which a broker compares its delays. */
const PANEL_MIN = 4
const PANEL_MAX = 8

export interface Peer {
  readonly node: NodeId
  readonly zone: string
}

export interface DegradationMonitorOptions {
  readonly scope: Scope
  readonly ports: Pick<BrokerPorts, 'clock' | 'log' | 'metrics'>
  readonly nodeId: NodeId
  /** `degraded_delay_ms`. With 0, this broker only follows the announcements of others. */
  readonly floorMs: number
  readonly degraded: DegradedBrokers
  readonly logs: readonly LogSyncs[]
  readonly calls: Pick<PeerCalls, 'call' | 'register'>
  /** Whether the cluster has other brokers. */
  hasOthers(): boolean
  /** The other live brokers. */
  peers(): readonly Peer[]
  /** Whether the broker is neither draining, stopping nor replaying its WAL. */
  isMember(node: NodeId): boolean
  isRegistered(node: NodeId): boolean
  readonly serverOf: ServerOf
  /** The leaders and followers of this broker's open segments. */
  replicationPeers(): ReadonlySet<NodeId>
  /** The total bytes that this broker has appended as a leader. */
  ledBytes(): number
  openSegments(): number
  send(to: NodeId, message: BrokerDelays): void
}

export class DegradationMonitor {
  private readonly options: DegradationMonitorOptions
  private readonly state: Degradation
  private readonly disk: DiskMeter
  private readonly links: LinkMeter
  private readonly eventLoop: EventLoopMeter
  private readonly work: WorkMeter
  private readonly ticker: AdaptiveTicker
  private readonly reports = new Map<NodeId, { report: DelayReport; atMs: number }>()
  /** The peers that are pinged and asked. Empty while nothing is slow. */
  private panel: readonly Peer[] = []
  private isAsking = false
  private hasDiskStalls = false
  private writtenAtMs = Number.NEGATIVE_INFINITY
  private rounds = 0
  private roundAtMs = Number.NEGATIVE_INFINITY
  private announcedAtMs = Number.NEGATIVE_INFINITY
  private activeUntilMs = Number.NEGATIVE_INFINITY
  private askedUntilMs = Number.NEGATIVE_INFINITY
  private confirmingSinceMs = Number.NEGATIVE_INFINITY

  constructor(options: DegradationMonitorOptions) {
    const { ports, floorMs } = options
    const { clock, metrics } = ports
    this.options = options
    this.state = new Degradation(this.now)
    this.eventLoop = new EventLoopMeter(floorMs)
    this.disk = new DiskMeter(
      clock,
      floorMs,
      floorMs > 0 ? options.logs : [],
      this.eventLoop,
      (ms, nowMs) => this.onWrite(ms, nowMs),
    )
    this.links = new LinkMeter(clock, options.calls, floorMs, () =>
      this.state.isWarmingUp(this.now) ? undefined : this.eventLoop.turnMs(this.now),
    )
    this.work = new WorkMeter(() => ({
      writtenBytes: this.disk.bytes,
      ledBytes: options.ledBytes(),
      cpuMs: metrics.cpuMs?.() ?? 0,
    }))
    this.ticker = new AdaptiveTicker({
      scope: options.scope,
      busyMs: MEASURE_TICK_MS,
      idleMs: MEASURE_IDLE_TICK_MS,
      tick: (lateMs) => this.tick(Math.max(0, lateMs)),
    })
    metrics.gauge('eastguard_degraded', 'Whether writes go on without this broker', () =>
      Number(options.degraded.has(options.nodeId)),
    )
    this.ticker.wake()
  }

  receive(from: NodeId, { evidence, isAsking, report }: BrokerDelays): void {
    if (this.options.scope.stopped || !this.options.isRegistered(from)) return
    const { now } = this
    this.reports.set(from, { report, atMs: now })
    this.options.degraded.setSlow(from, evidence)
    if (!isAsking || this.options.floorMs === 0) return
    this.askedUntilMs = now + MEASURE_ACTIVE_MS
    this.ticker.wake()
    // The sender needs no answer if this broker has already sent it a report in this round.
    if (!(this.isAsking && this.panel.some(({ node }) => node === from)))
      this.send([from], this.report(now), false)
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private get isDegraded(): boolean {
    return this.state.cause !== undefined
  }

  private onWrite(ms: number, nowMs: number): void {
    if (nowMs >= this.activeUntilMs) this.ticker.wake()
    this.writtenAtMs = nowMs
    this.activeUntilMs = nowMs + MEASURE_ACTIVE_MS
    if (ms >= this.options.floorMs) this.confirm(nowMs)
  }

  private confirm(nowMs: number): void {
    if (nowMs - this.confirmingSinceMs < SLOWNESS_CONFIRM_INTERVAL_MS) return
    this.confirmingSinceMs = nowMs
    this.activeUntilMs = nowMs + MEASURE_ACTIVE_MS
  }

  private tick(lateMs: number): boolean {
    const { now, options } = this
    if (options.floorMs === 0 || !options.hasOthers()) {
      this.expireReports(now)
      return false
    }
    this.eventLoop.onTick(lateMs, now)
    this.work.sample(now)
    if (lateMs >= options.floorMs) this.confirm(now)
    if (now - this.roundAtMs >= MEASURE_ROUND_MS - MEASURE_TICK_MS / 2) this.round(now)
    if (this.isAsking) this.judge(now)
    if (this.panel.length > 0) this.measure(now)
    const isBusy = this.isDegraded || now < Math.max(this.activeUntilMs, this.askedUntilMs)
    // Ticks fall on multiples of their interval, so the next one may be up to half of
    // MEASURE_TICK_MS more than an interval away.
    this.eventLoop.expectTickBy(
      now + MEASURE_TICK_MS / 2 + (isBusy ? MEASURE_TICK_MS : MEASURE_IDLE_TICK_MS),
    )
    return isBusy
  }

  private round(nowMs: number): void {
    this.roundAtMs = nowMs
    this.rounds++
    this.expireReports(nowMs)
    const isActive = nowMs < this.activeUntilMs
    const isAsked = nowMs < this.askedUntilMs
    this.isAsking = false
    this.panel = []
    if (!(isActive || isAsked || this.isDegraded)) return
    const report = this.report(nowMs)
    const { disk = report.eventLoop, eventLoop } = report
    this.hasDiskStalls = disk.slowMs > 0 && (report.disk?.stalledMs ?? 0) > 0
    const suspected = this.suspectedLinks(report)
    const isSlow = isSuspect(disk) || isSuspect(eventLoop) || suspected.size > 0
    this.isAsking = this.isDegraded || (isActive && isSlow)
    const peers = this.peersToCompare(suspected)
    if (this.isAsking || isAsked) this.panel = peers.slice(0, PANEL_MAX)
    else {
      const next = peers[this.rounds % peers.length]
      if (next !== undefined) this.links.ping(next.node, next.zone, 0, nowMs)
    }
    if (this.isAsking) this.send(nodesOf(this.panel), report, true)
    if (this.isDegraded && nowMs - this.announcedAtMs >= ANNOUNCE_MS) this.announce(nowMs)
  }

  /** The peers whose link to this broker seems slow from either end. */
  private suspectedLinks({ links }: DelayReport): ReadonlySet<NodeId> {
    const { nodeId, degraded } = this.options
    const nodes = links.flatMap(({ node, delay }) => (isSuspect(delay) ? node : []))
    for (const [from, { report }] of this.reports)
      if (report.links.some(({ node, delay }) => node === nodeId && isSuspect(delay)))
        nodes.push(from)
    return new Set(nodes.filter((node) => !degraded.has(node)))
  }

  /**
   * The peers with a suspected link come first, then the replication peers, and then others until
   * there are PANEL_MIN.
   */
  private peersToCompare(suspected: ReadonlySet<NodeId>): readonly Peer[] {
    const { nodeId } = this.options
    const replicating = this.options.replicationPeers()
    const rank = ({ node }: Peer): number =>
      suspected.has(node) ? 0 : replicating.has(node) ? 1 : 2
    // In ring order from this broker, so that brokers do not all ask the same ones.
    const place = ({ node }: Peer): string => `${node > nodeId ? 0 : 1}${node}`
    return this.options
      .peers()
      .filter(({ node }) => !this.isSibling(node))
      .toSorted((a, b) => rank(a) - rank(b) || (place(a) < place(b) ? -1 : 1))
      .filter((peer, at) => at < PANEL_MIN || rank(peer) < 2)
  }

  /**
   * Whether the broker is a core of this server. Cores share a disk and a network, so comparing
   * their delays would reveal nothing.
   */
  private isSibling(node: NodeId): boolean {
    const { nodeId, serverOf } = this.options
    return serverOf(node) === serverOf(nodeId)
  }

  private measure(nowMs: number): void {
    for (const { node, zone } of this.panel) this.links.ping(node, zone, MEASURE_ROUND_MS, nowMs)
    const isConfirming = nowMs - this.confirmingSinceMs < SLOWNESS_CONFIRM_MS
    // With few writes, one probe per round would meet a stall halfway and count half of it.
    const isIdle = nowMs - this.writtenAtMs >= this.options.floorMs
    // On a disk that is steadily slow, writes would wait behind the further probes.
    const isBetweenStalls = this.hasDiskStalls && nowMs - this.disk.slowAtMs >= MEASURE_ROUND_MS
    const timesStalls = isBetweenStalls && isIdle && !this.isDegraded
    this.disk.probe(isConfirming || timesStalls ? 0 : MEASURE_ROUND_MS, nowMs)
  }

  private report(nowMs: number): DelayReport {
    return {
      disk: this.disk.read(nowMs),
      eventLoop: this.eventLoop.read(nowMs),
      links: this.links.read(nowMs),
      ...this.work.read(),
    }
  }

  private judge(nowMs: number): void {
    const { nodeId, degraded, ports, serverOf } = this.options
    const members = nodesOf(this.options.peers()).filter(
      (node) => this.options.isMember(node) && !this.isSibling(node),
    )
    const peers = new Map<NodeId, DelayReport>()
    for (const [node, { report }] of this.reports)
      if (!(degraded.has(node) || this.isSibling(node))) peers.set(node, report)
    const before = this.state.cause
    const excluded = new Set(
      members.filter((node) => degraded.faults.excluded.has(node)).map(serverOf),
    )
    const slow = new Set(members.filter((node) => degraded.has(node)).map(serverOf))
    this.state.update(
      { self: nodeId, own: this.report(nowMs), peers, serverOf },
      {
        members: countServers(members, serverOf) + 1,
        degraded: [...slow].filter((server) => !excluded.has(server)),
        excluded: excluded.size,
        rollsMs: this.options.openSegments() * ROLL_COST_MS,
      },
      nowMs,
    )
    if (this.state.cause === before) return
    const why = this.evidence
    if (why !== undefined)
      ports.log.warn('this broker is degraded, and leaves its open segments', { why })
    else if (this.state.isQuick(nowMs))
      ports.log.info('this broker is no longer degraded, and takes segments again')
    else
      ports.log.warn('this broker still has delays, but takes segments again; writes may be slow')
    this.announce(nowMs)
  }

  private get evidence(): string | undefined {
    const { cause } = this.state
    if (cause === undefined) return undefined
    const text = showSlowness(cause)
    return this.state.isQuick(this.now)
      ? `it is quick now, and returns if that lasts; earlier report: ${text}`
      : text
  }

  /**
   * Announces whether this broker is degraded. The message is sent before the local state changes,
   * which transfers shard leaderships to them; otherwise they would transfer those back.
   */
  private announce(nowMs: number): void {
    this.announcedAtMs = nowMs
    this.send(nodesOf(this.options.peers()), this.report(nowMs), false)
    this.options.degraded.setSlow(this.options.nodeId, this.evidence)
  }

  private send(nodes: readonly NodeId[], report: DelayReport, isAsking: boolean): void {
    const { evidence } = this
    for (const node of nodes)
      this.options.send(node, { kind: 'broker-delays', evidence, isAsking, report })
  }

  private expireReports(nowMs: number): void {
    const { degraded } = this.options
    for (const [node, { atMs }] of this.reports) {
      if (nowMs - atMs < (degraded.has(node) ? ANNOUNCEMENT_TTL_MS : DELAY_REPORT_TTL_MS)) continue
      this.reports.delete(node)
      degraded.setSlow(node, undefined)
    }
    this.links.retain((node) => this.options.isRegistered(node))
  }
}

function nodesOf(peers: readonly Peer[]): readonly NodeId[] {
  return peers.map(({ node }) => node)
}
