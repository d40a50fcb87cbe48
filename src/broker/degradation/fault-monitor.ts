// Watches this broker's disk and links, exchanges fault reports with its peers, and records which
// brokers are excluded. Without a fault it has one timer a second, and an idle broker sends nothing.
//
// Reports are not relayed. Both ends of a broken link report it, and only a broker that is cut off
// from both of them misses it.

import * as s from '../../base/schema.ts'
import type { Scope } from '../../base/scope.ts'
import { sleep } from '../../base/timing.ts'
import { Exclusion } from '../../core/degradation/exclusion.ts'
import { OwnFaults } from '../../core/degradation/own-faults.ts'
import { PeerStarts } from '../../core/degradation/peer-starts.ts'
import { type FaultReport, NO_REPORT, type PeerPort } from '../../model/cluster/faults.ts'
import { onePerServer, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { LogSyncs } from '../../storage/wal/log-syncs.ts'
import { type BrokerFaults, FAULT_REPORT, type LinkProbe } from '../../wire/peer/segments.ts'
import { AdaptiveTicker } from '../common/adaptive-ticker.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import type { BrokerPorts, PeerInfo } from '../common/options.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { LinkProber } from './link-prober.ts'
import {
  ANNOUNCE_MS,
  ANNOUNCEMENT_TTL_MS,
  DISCONNECTING_STALL_MS,
  FAULT_TICK_MS,
  LARGE_PACKET_INTERVAL_MS,
  LINK_PROBE_TIMEOUT_MS,
  PROCESS_STALL_MS,
} from './timings.ts'

/**
 * A check probes this many other servers. In a cluster of up to five servers, checking every broker
 * thus tests every link in both directions.
 */
const CHECKED_PEERS = 4

/** Tests a broker's disk and some of its links now, because an idle broker notices no fault. */
export const CHECK_FAULTS = { name: 'faults.check', request: s.empty, response: FAULT_REPORT }

export interface FaultMonitorOptions {
  readonly scope: Scope
  readonly ports: Pick<BrokerPorts, 'clock' | 'log' | 'metrics'>
  readonly nodeId: NodeId
  /** A disk hangs once a sync has run for this long. */
  readonly hungMs: number
  readonly degraded: DegradedBrokers
  readonly logs: readonly LogSyncs[]
  readonly calls: Pick<PeerCalls, 'call' | 'register'>
  /** The other live brokers that are not stopping. */
  peers(): readonly PeerInfo[]
  /** Whether this broker has yet to hear that the peer serves in its current boot. */
  isRecovering(node: NodeId): boolean
  /** Whether this broker leads a metadata shard, or hears from the leader of one. */
  hasShardLeader(): boolean
  receivedAtMs(node: NodeId): number | undefined
  /**
   * The longest silence to expect from a healthy peer, since all brokers send each other periodic
   * reports.
   */
  silenceMsMax(): number
  isLeaving(node: NodeId): boolean
  /** The total bytes that this broker has appended as a leader. */
  ledBytes(): number
  readonly serverOf: ServerOf
  send(to: NodeId, message: BrokerFaults | LinkProbe): void
}

export class FaultMonitor {
  private readonly options: FaultMonitorOptions
  private readonly own: OwnFaults
  private readonly exclusion = new Exclusion(LINK_PROBE_TIMEOUT_MS + PROCESS_STALL_MS)
  private readonly prober: LinkProber
  private readonly ticker: AdaptiveTicker
  private readonly reports = new Map<NodeId, { report: FaultReport; atMs: number }>()
  /** The peers at the last tick. */
  private peers: ReadonlyMap<NodeId, PeerInfo> = new Map()
  private down: ReadonlySet<NodeId> = new Set()
  private readonly starts = new PeerStarts()
  /** When each peer last started or returned. Its silence before that says nothing of the link. */
  private readonly presentSinceMs = new Map<NodeId, number>()
  /** When each doubtful peer is probed next. Infinite while a probe runs. */
  private readonly probeAtMs = new Map<NodeId, number>()
  private announced = { faults: faultsOf(NO_REPORT), atMs: Number.NEGATIVE_INFINITY }
  /**
   * The report is repeated until this time even after its faults have cleared, because a peer may
   * miss the first empty one.
   */
  private announceUntilMs = Number.NEGATIVE_INFINITY
  /** When this process started, or last ended a stall. */
  private resumedAtMs: number
  private largePackets = { atMs: 0, ledBytes: 0 }

  constructor(options: FaultMonitorOptions) {
    const { scope } = options
    const { metrics } = options.ports
    this.options = options
    this.resumedAtMs = this.now
    this.own = new OwnFaults(options.hungMs)
    this.prober = new LinkProber(scope, options.calls, (to, message) => options.send(to, message))
    options.calls.register(CHECK_FAULTS, () => this.check())
    const tick = (lateMs: number): boolean => this.tick(lateMs)
    this.ticker = new AdaptiveTicker({ scope, busyMs: FAULT_TICK_MS, idleMs: ANNOUNCE_MS, tick })
    metrics.gauge('eastguard_disk_hung', 'Whether a sync of this broker does not return', () =>
      Number(this.own.report().disk === 'hung'),
    )
    metrics.gauge(
      'eastguard_unreachable_brokers',
      'Live brokers that this broker cannot reach',
      () => this.own.report().unreachable.filter(({ hasRecovered }) => !hasRecovered).length,
    )
    this.ticker.wake()
  }

  receive(from: NodeId, message: BrokerFaults | LinkProbe): void {
    if (this.options.scope.stopped) return
    if (message.kind === 'link-probe') return this.prober.receive(message)
    const before = this.reports.get(from)?.report ?? NO_REPORT
    this.reports.set(from, { report: message.report, atMs: this.now })
    this.ticker.wake()
    // A changed report is judged at once. The sender may transfer its shard leaderships next, and
    // this broker must not transfer them back.
    if (faultsOf(before) !== faultsOf(message.report)) this.judge()
  }

  /** A connection to the peer was lost or could not be made, after `silentMs` without an answer. */
  onConnectionFailed(node: NodeId, silentMs: number): void {
    if (!this.peers.has(node)) return
    this.own.onConnectionFailed(node, this.now - silentMs)
    this.ticker.wake()
  }

  private checkedPeers(): readonly NodeId[] {
    const { nodeId, serverOf } = this.options
    const place = (node: NodeId): string => `${node > nodeId ? 0 : 1}${node}`
    const ring = this.options
      .peers()
      .map((peer) => peer.nodeId)
      .sort((a, b) => (place(a) < place(b) ? -1 : 1))
    return onePerServer([nodeId, ...ring], serverOf).slice(1, 1 + CHECKED_PEERS)
  }

  private async check(): Promise<FaultReport> {
    const [syncs, ...links] = await Promise.all([
      this.syncsInTime(),
      ...this.checkedPeers().map(async (node) => ({
        node,
        ports: await this.failedPorts(node),
        hasRecovered: false,
      })),
    ])
    const { longestSyncMs, disk, unreachable } = this.own.report()
    return {
      longestSyncMs,
      disk: syncs ? disk : 'hung',
      unreachable: [...unreachable, ...links.filter(({ ports }) => ports.length > 0)],
    }
  }

  /** Whether each log finishes its running sync, or a new one, within the time-out of a probe. */
  private async syncsInTime(): Promise<boolean> {
    const { logs, ports } = this.options
    for (const { log } of logs) log?.probe()
    const startMs = this.now
    for (
      let waitMs = 1;
      this.syncAgeMs < LINK_PROBE_TIMEOUT_MS;
      waitMs = Math.min(2 * waitMs, FAULT_TICK_MS)
    ) {
      await sleep(ports.clock, waitMs)
      if (this.syncAgeMs < this.now - startMs - waitMs / 2) return true
    }
    return false
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private get syncAgeMs(): number {
    return Math.max(0, ...this.options.logs.map(({ log }) => log?.busyMs ?? 0))
  }

  private tick(lateMs: number): boolean {
    const { now, own } = this
    if (lateMs >= PROCESS_STALL_MS) this.resumedAtMs = now
    this.refreshPeers(now)
    if (lateMs >= DISCONNECTING_STALL_MS)
      for (const node of this.peers.keys()) this.starts.onReturned(node, now)
    const { syncAgeMs } = this
    const wasHung = own.report().disk === 'hung'
    const ageMs = wasHung ? syncAgeMs : Math.min(syncAgeMs, now - this.resumedAtMs)
    own.onSyncAge(ageMs, this.options.degraded.faults.excluded.has(this.options.nodeId), now)
    this.noteSilentPeers(now)
    const doubtful = own.doubtful()
    for (const node of doubtful) if (now >= (this.probeAtMs.get(node) ?? now)) void this.probe(node)
    if (doubtful.length === 0) this.sendLargePackets(now)
    this.announce(now)
    this.judge()
    const isExchanging = now < this.announceUntilMs || this.reports.size > 0
    return isExchanging || doubtful.length > 0 || syncAgeMs >= FAULT_TICK_MS
  }

  /** Discards the observations of a peer when that peer restarts. */
  private refreshPeers(nowMs: number): void {
    const before = this.peers
    this.peers = new Map(this.options.peers().map((peer) => [peer.nodeId, peer]))
    const wasDown = this.down
    this.down = new Set([...this.peers.keys()].filter((node) => this.options.degraded.isDown(node)))
    const isSame = (node: NodeId): boolean =>
      this.peers.has(node) && this.peers.get(node)?.boot === before.get(node)?.boot
    for (const [node, { boot, state }] of this.peers) {
      if (!isSame(node)) this.presentSinceMs.set(node, nowMs)
      this.starts.observe(node, boot, this.options.isRecovering(node), nowMs)
      if (!before.has(node)) this.starts.onReturned(node, nowMs)
      // A verdict comes before gossip's suspicion. One that lasts without it may be a broken link.
      const isNewlyDown = this.down.has(node) && !wasDown.has(node)
      if (state === 'suspect' || isNewlyDown || this.resumedAtMs === nowMs)
        this.own.onPaused(node, nowMs)
    }
    this.own.retain(isSame)
    for (const node of this.probeAtMs.keys()) if (!isSame(node)) this.probeAtMs.delete(node)
    for (const [node, { atMs }] of this.reports)
      if (!isSame(node) || nowMs - atMs >= ANNOUNCEMENT_TTL_MS) this.reports.delete(node)
  }

  /**
   * Treats a long silence as a failed connection. A peer that cannot dial this broker still accepts
   * connections from it, so no failure would otherwise be seen here.
   */
  private noteSilentPeers(nowMs: number): void {
    const limitMs = this.options.silenceMsMax()
    for (const node of this.peers.keys()) {
      const sinceMs = Math.max(
        this.options.receivedAtMs(node) ?? 0,
        this.presentSinceMs.get(node) ?? 0,
        this.resumedAtMs,
      )
      if (nowMs - sinceMs >= limitMs) this.own.onConnectionFailed(node, sinceMs)
    }
  }

  /**
   * Small records and acknowledgements would hide a wrong MTU. A late answer may be overload and is
   * ignored, whereas a lost packet makes the connection fail.
   */
  private sendLargePackets(nowMs: number): void {
    if (nowMs - this.largePackets.atMs < LARGE_PACKET_INTERVAL_MS) return
    const ledBytes = this.options.ledBytes()
    if (ledBytes === this.largePackets.ledBytes) return
    this.largePackets = { atMs: nowMs, ledBytes }
    for (const node of this.checkedPeers()) void this.prober.dataPort(node)
  }

  private async probe(node: NodeId): Promise<void> {
    const startMs = this.now
    const isSuspect = (): boolean => this.peers.get(node)?.state === 'suspect'
    const wasSuspect = isSuspect()
    this.probeAtMs.set(node, Number.POSITIVE_INFINITY)
    const failed = await this.failedPorts(node)
    this.probeAtMs.set(node, startMs + ANNOUNCE_MS)
    const hasStalled =
      this.resumedAtMs > startMs || this.now - startMs > LINK_PROBE_TIMEOUT_MS + PROCESS_STALL_MS
    if (failed.length > 0 && hasStalled) return
    // When a broker loses its whole network, gossip suspects its peers only one at a time.
    const isOffline =
      !this.options.hasShardLeader() &&
      [...this.peers.values()].some(({ state }) => state === 'suspect')
    const isExcused =
      isOffline || wasSuspect || isSuspect() || this.starts.isStarting(node, this.now)
    this.own.onProbed(node, failed, isExcused, this.now)
  }

  /** A broker that is replaying its WAL answers only on the cluster port. */
  private async failedPorts(node: NodeId): Promise<readonly PeerPort[]> {
    const wasRecovering = this.options.isRecovering(node)
    const failed = await this.prober.probe(node)
    return wasRecovering && !failed.includes('cluster') ? [] : failed
  }

  private announce(nowMs: number): void {
    const report = this.own.report()
    const faults = faultsOf(report)
    if (faults !== faultsOf(NO_REPORT)) this.announceUntilMs = nowMs + ANNOUNCEMENT_TTL_MS
    const isDue = nowMs < this.announceUntilMs && nowMs - this.announced.atMs >= ANNOUNCE_MS
    if (faults === this.announced.faults && !isDue) return
    this.announced = { faults, atMs: nowMs }
    for (const node of this.peers.keys()) this.options.send(node, { kind: 'broker-faults', report })
  }

  private judge(): void {
    const { nodeId, degraded, ports, serverOf } = this.options
    const reports = new Map(Array.from(this.reports, ([node, { report }]) => [node, report]))
    reports.set(nodeId, this.own.report())
    const before = degraded.faults.excluded
    const live = new Set([nodeId, ...this.peers.keys()])
    const isLeaving = (node: NodeId): boolean => this.options.isLeaving(node)
    const { faults, suspects } = this.exclusion.judge(
      { live, reports, isLeaving, serverOf },
      this.now,
    )
    for (const node of suspects) if (node !== nodeId) this.own.onAccused(node)
    degraded.setFaults(faults)
    const { excluded } = degraded.faults
    for (const node of excluded) {
      if (!before.has(node))
        ports.log.warn('writes go on without a broker', { node, why: degraded.all().get(node) })
    }
    for (const node of before)
      if (!excluded.has(node)) ports.log.info('a broker is no longer excluded', { node })
  }
}

/** The part of a report whose change is announced at once. */
function faultsOf({ longestSyncMs, disk, unreachable }: FaultReport): string {
  return `${longestSyncMs > 0} ${disk} ${unreachable.map(({ node, hasRecovered }) => `${node} ${hasRecovered}`).join()}`
}
