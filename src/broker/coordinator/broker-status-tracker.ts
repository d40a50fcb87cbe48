// Gives each broker's condition, from gossip, the registry, the broker's own reports and the verdicts
// of `broker/degradation`.
//
// Unknown brokers count as alive at first. Otherwise, after a full cluster restart, the first
// coordinator would fail over every range before discovering the other brokers.

import { getOrAdd } from '../../base/collections/maps.ts'
import { registeredServers, serverOf } from '../../core/metadata/servers.ts'
import type { NodeRecord } from '../../core/metadata/types.ts'
import { BrokerCondition, type Brokers } from '../../model/cluster/condition.ts'
import { countServers, serverId } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DegradedBrokers } from '../common/degraded-brokers.ts'
import { eligibleBrokers } from './placement/eligibility.ts'
import { FULL_DISK_REPORT_TTL_MS, UNKNOWN_ALIVE_MS } from './timings.ts'
import type { SeenBroker } from './types.ts'

export interface BrokerStatusTrackerOptions {
  seen(): readonly SeenBroker[]
  /** Registered brokers, from shard 0. */
  nodes(): ReadonlyMap<NodeId, NodeRecord>
  readonly degraded: DegradedBrokers
  isSilent(node: NodeId): boolean
  readonly nowMs: number
}

export class BrokerStatusTracker implements Brokers {
  /** When a broker last appeared, or changed its liveness, role or free space. */
  stableSinceMs = 0
  private readonly options: BrokerStatusTrackerOptions
  private readonly startedMs: number
  private known = new Map<NodeId, SeenBroker>()
  /** Roles of known brokers at the last refresh. */
  private roles = new Map<NodeId, NodeRecord['role'] | undefined>()
  /** The known brokers of each server. */
  private cores = new Map<NodeId, NodeId[]>()
  private inStartupGrace = true
  private readonly downSince = new Map<NodeId, number>()
  /** The boot in which each broker announced its shutdown. */
  private readonly stopping = new Map<NodeId, number>()
  /** Brokers whose disk is full, and when they last said so. */
  private readonly full = new Map<NodeId, number>()
  /** Brokers that were seen to restart and have sent no control message since. */
  private readonly recovering = new Set<NodeId>()
  /** Brokers that have sent a control message in any boot. */
  private readonly heard = new Set<NodeId>()
  /** The latest boot in which each broker has sent a lease request. Gossip may report it later. */
  private readonly recoveredBoots = new Map<NodeId, number>()

  constructor(options: BrokerStatusTrackerOptions) {
    this.options = options
    this.startedMs = options.nowMs
    this.refresh(options.nowMs)
  }

  /** Refreshes the status of all brokers. Returns whether anything changed. */
  refresh(nowMs: number): boolean {
    const nodes = this.options.nodes()
    const seen = this.options.seen()
    const isKnown = (broker: SeenBroker): boolean =>
      isSame(broker, this.known.get(broker.node)) &&
      this.roles.get(broker.node) === nodes.get(broker.node)?.role
    let differs = seen.length !== this.known.size || !seen.every(isKnown)
    if (differs) {
      for (const { node, boot = 0 } of seen) {
        const hasRestarted = boot > (this.known.get(node)?.boot ?? boot)
        if (hasRestarted && boot > (this.recoveredBoots.get(node) ?? 0)) this.recovering.add(node)
      }
      this.known = new Map(seen.map((broker) => [broker.node, broker]))
      this.roles = new Map(seen.map(({ node }) => [node, nodes.get(node)?.role]))
      this.cores = new Map()
      for (const broker of seen) getOrAdd(this.cores, serverId(broker), () => []).push(broker.node)
    }
    if (this.inStartupGrace && nowMs - this.startedMs >= UNKNOWN_ALIVE_MS) {
      this.inStartupGrace = false
      differs = true
    }
    for (const [node, reportedMs] of this.full) {
      if (nowMs - reportedMs < FULL_DISK_REPORT_TTL_MS) continue
      this.full.delete(node)
      differs = true
    }
    this.trackDowntime(nowMs)
    if (differs) this.stableSinceMs = nowMs
    return differs
  }

  private trackDowntime(nowMs: number): void {
    for (const { node, alive } of this.known.values()) {
      if (alive) this.downSince.delete(node)
      else if (!this.downSince.has(node)) this.downSince.set(node, nowMs)
    }
    if (this.inStartupGrace) return
    // Registered brokers not seen since start-up count as down from now.
    for (const node of this.options.nodes().keys()) {
      if (!this.known.has(node) && !this.downSince.has(node)) this.downSince.set(node, nowMs)
    }
  }

  /** A new object that follows this one, for callers that add methods of their own. */
  view(): Brokers {
    return {
      conditionOf: (node) => this.conditionOf(node),
      nodes: () => this.nodes(),
      serverOf: (node) => this.serverOf(node),
      coresOf: (node) => this.coresOf(node),
      members: () => this.members(),
      stableSince: () => this.stableSince(),
    }
  }

  stableSince(): number {
    return this.stableSinceMs
  }

  conditionOf(node: NodeId): BrokerCondition {
    const { degraded } = this.options
    const known = this.known.get(node)
    const role = this.options.nodes().get(node)?.role
    const isAlive = known?.alive ?? (this.inStartupGrace && role !== 'removed')
    return new BrokerCondition({
      health: isAlive || degraded.isDown(node) ? degraded.healthOf(node) : 'dead',
      role,
      boot: known?.boot,
      deadSinceMs: this.deadSince(node),
      isStopping: this.isStopping(node),
      isFull: this.full.has(node),
      isRecovering: this.recovering.has(node),
      isSuspect: known?.suspect === true,
      isSilent: this.options.isSilent(node),
      unreachable: degraded.unreachableFrom(node),
    })
  }

  downFor(ms: number, nowMs: number): ReadonlySet<NodeId> {
    const down = new Set<NodeId>()
    for (const node of this.downSince.keys()) {
      if (nowMs - (this.deadSince(node) ?? nowMs) >= ms) down.add(node)
    }
    return down
  }

  /** When this broker first saw the node as down. No delay applies to one that was replaced. */
  private deadSince(node: NodeId): number | undefined {
    return this.isReplaced(node) && this.downSince.has(node)
      ? Number.NEGATIVE_INFINITY
      : this.downSince.get(node)
  }

  /** Whether a new broker has taken its name. */
  isReplaced(node: NodeId): boolean {
    return this.options.nodes().get(node)?.replacedBy !== undefined
  }

  /** Records a shutdown announcement for one boot. Returns whether it is new. */
  markStopping(node: NodeId, boot: number): boolean {
    if (this.stopping.get(node) === boot) return false
    this.stopping.set(node, boot)
    return true
  }

  serverOf(node: NodeId): NodeId {
    return this.known.get(node)?.server ?? serverOf(this.options.nodes(), node)
  }

  /** The known brokers of the node's server. */
  coresOf(node: NodeId): readonly NodeId[] {
    return this.cores.get(this.serverOf(node)) ?? []
  }

  /**
   * Whether the broker is shutting down. Its open segments move; sealed ones stay. A server's cores
   * stop together, and only a removed one stops alone.
   */
  private isStopping(node: NodeId): boolean {
    if (this.stopping.size === 0) return false
    const stopsServer = (core: NodeId): boolean =>
      this.hasAnnouncedStop(core) &&
      this.known.get(core)?.alive === true &&
      this.options.nodes().get(core)?.role !== 'removed'
    return this.hasAnnouncedStop(node) || this.coresOf(node).some(stopsServer)
  }

  private hasAnnouncedStop(node: NodeId): boolean {
    const boot = this.stopping.get(node)
    return boot !== undefined && (this.known.get(node)?.boot ?? boot) <= boot
  }

  /** A broker sends lease requests and load reports only once it has recovered its log. */
  markRecovered(node: NodeId, boot?: number): void {
    this.heard.add(node)
    this.recovering.delete(node)
    if (boot !== undefined) this.recoveredBoots.set(node, boot)
  }

  /** Also false for a broker that is new, or that began its start before this one did. */
  hasRecovered(node: NodeId): boolean {
    return this.heard.has(node) && !this.recovering.has(node)
  }

  /** Records a disk status report. Returns whether the status changed. */
  setDiskFull(node: NodeId, full: boolean, nowMs: number): boolean {
    const changed = full !== this.full.has(node)
    if (full) this.full.set(node, nowMs)
    else this.full.delete(node)
    if (changed) this.stableSinceMs = nowMs
    return changed
  }

  /** Number of servers that are neither draining nor removed, alive or not. */
  members(): number {
    return registeredServers(this.options.nodes(), ({ role }) => role === 'member')
  }

  all(): readonly SeenBroker[] {
    return [...this.known.values()]
  }

  nodes(): readonly NodeId[] {
    return [...this.known.keys()]
  }

  /** Number of servers that may keep the sealed segments they have. */
  healthy(): number {
    return countServers(eligibleBrokers(this, this.nodes(), 'sealed'), serverId)
  }
}

function isSame(a: SeenBroker, b: SeenBroker | undefined): boolean {
  return (
    a.alive === b?.alive &&
    a.boot === b.boot &&
    a.hasLeft === b.hasLeft &&
    a.suspect === b.suspect &&
    a.hostLabel === b.hostLabel &&
    a.rackLabel === b.rackLabel
  )
}
