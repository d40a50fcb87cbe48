// The room on every server's disk: its last report, less the copies that are on their way to it.
//
// Shard leaders hear of each other's copies only with the next report. Each therefore uses only its
// share of a disk's room at a time, and they take turns for a segment that is larger than that.

import {
  excessBytes,
  moveRoom,
  repairRoom,
  type ServerDisk,
} from '../../../core/placement/disk-room.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { BrokerStorage } from '../../../wire/peer/segments.ts'
import type { BrokerStatusTracker } from '../broker-status-tracker.ts'
import type { ControlOptions } from '../types.ts'
import { reportIntervalMs } from './load-reports.ts'

/** A change of a disk shows in its server's report within this many report intervals. */
const REPORT_LAG_INTERVALS = 2.5
/** A turn lasts one report interval. The others let its copies become known. */
const TURN_INTERVALS = 3

type Limit = (disk: ServerDisk) => number

/** Bytes by server that the reports may not show yet. A claim expires unless it is renewed. */
class Claims {
  readonly byServer = new Map<NodeId, number>()
  /** In the order of their last renewal. */
  private readonly claims = new Map<string, { server: NodeId; bytes: number; atMs: number }>()

  of(server: NodeId): number {
    return this.byServer.get(server) ?? 0
  }

  serverOf(id: string): NodeId | undefined {
    return this.claims.get(id)?.server
  }

  set(id: string, server: NodeId, bytes: number, atMs: number): void {
    this.delete(id)
    this.claims.set(id, { server, bytes, atMs })
    this.byServer.set(server, this.of(server) + bytes)
  }

  expire(beforeMs: number): void {
    for (const [id, { atMs }] of this.claims) {
      if (atMs >= beforeMs) return
      this.delete(id)
    }
  }

  private delete(id: string): void {
    const claim = this.claims.get(id)
    if (claim === undefined) return
    this.claims.delete(id)
    const left = this.of(claim.server) - claim.bytes
    if (left > 0) this.byServer.set(claim.server, left)
    else this.byServer.delete(claim.server)
  }
}

export class ClusterDisks {
  /** The last report of each live broker, including this one. */
  readonly reports: Map<NodeId, BrokerStorage> = new Map()
  /** By server. */
  disks: ReadonlyMap<NodeId, ServerDisk> = new Map()
  private readonly options: ControlOptions
  private readonly brokers: BrokerStatusTracker
  private readonly incoming = new Claims()
  private readonly outgoing = new Claims()
  /** The copies that other shard leaders have ordered, by server. */
  private readonly ordered = new Map<NodeId, number>()
  private live: readonly NodeId[] = []
  private intervalMs = 0
  private isStale = true

  constructor(options: ControlOptions, brokers: BrokerStatusTracker) {
    this.options = options
    this.brokers = brokers
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  /** The copies that a broker has ordered go uncounted from its stop until the disks' reports show them. */
  get isLosingBroker(): boolean {
    const { brokers } = this
    const sinceMs = this.now - REPORT_LAG_INTERVALS * this.intervalMs
    return brokers
      .all()
      .some(({ node, alive }) =>
        alive
          ? brokers.conditionOf(node).isStopping
          : (brokers.conditionOf(node).deadSinceMs ?? sinceMs) > sinceMs,
      )
  }

  onReport(from: NodeId, report: BrokerStorage): void {
    // The order of the map says which core of a server has reported last.
    this.reports.delete(from)
    this.reports.set(from, report)
    this.isStale = true
  }

  brokersChanged(): void {
    this.isStale = true
  }

  tick(): void {
    if (this.isStale) this.sumReports()
    const beforeMs = this.now - REPORT_LAG_INTERVALS * this.intervalMs
    this.incoming.expire(beforeMs)
    this.outgoing.expire(beforeMs)
  }

  private sumReports(): void {
    const { brokers, ordered, reports } = this
    const disks = new Map<NodeId, ServerDisk>()
    ordered.clear()
    for (const node of reports.keys()) if (!brokers.conditionOf(node).isAlive) reports.delete(node)
    for (const [node, { disk, incoming }] of reports) {
      const own = brokers.serverOf(node)
      disks.set(own, {
        ...disk,
        storedBytes: disk.storedBytes + (disks.get(own)?.storedBytes ?? 0),
      })
      if (node === this.options.nodeId) continue
      for (const { server, bytes } of incoming)
        ordered.set(server, bytes + (ordered.get(server) ?? 0))
    }
    this.disks = disks
    this.live = brokers
      .all()
      .flatMap(({ node, alive }) => (alive ? node : []))
      .sort()
    this.intervalMs = reportIntervalMs(this.options.metadata.state)
    this.isStale = false
  }

  ownCopies(): BrokerStorage['incoming'] {
    return Array.from(this.incoming.byServer, ([server, bytes]) => ({ server, bytes }))
  }

  /** Call this when a copy is ordered, and on each tick until it is complete. */
  onCopying(segment: string, node: NodeId, bytes: number): void {
    this.incoming.set(`${segment} ${node}`, this.brokers.serverOf(node), bytes, this.now)
  }

  onDropPlanned(segment: string, node: NodeId, bytes: number): void {
    this.outgoing.set(segment, this.brokers.serverOf(node), bytes, this.now)
  }

  /** Undefined if the broker's server has not reported. */
  room(node: NodeId, limit: Limit): number | undefined {
    const server = this.brokers.serverOf(node)
    const disk = this.disks.get(server)
    return disk && limit(disk) - (this.ordered.get(server) ?? 0) - this.incoming.of(server)
  }

  /** The live members that a repair of this size would leave with too little room for writes. */
  withoutRoom(bytes: number): readonly NodeId[] {
    return this.live.filter(
      (node) =>
        !this.brokers.conditionOf(node).isLeaving &&
        (this.room(node, repairRoom) ?? Infinity) < bytes,
    )
  }

  /** For a copy that fits. A broker whose reports do not arrive is waited for only briefly. */
  mayCopyNow(node: NodeId, bytes: number, limit: Limit = repairRoom): boolean {
    const { live, intervalMs, brokers, options } = this
    const room = this.room(node, limit)
    if (room === undefined)
      return this.now - brokers.stableSinceMs >= REPORT_LAG_INTERVALS * intervalMs
    const own = this.incoming.of(brokers.serverOf(node))
    if ((own + bytes) * live.length <= own + room) return true
    const interval = Math.floor(options.ports.clock.wall() / intervalMs)
    const turn = TURN_INTERVALS * live.indexOf(options.nodeId)
    return own === 0 && interval % (TURN_INTERVALS * live.length) === turn
  }

  /** Whether this shard leader has yet to move its share of a crowded disk's excess. */
  needsRelief(node: NodeId): boolean {
    const server = this.brokers.serverOf(node)
    const disk = this.disks.get(server)
    return disk !== undefined && excessBytes(disk) > this.outgoing.of(server) * this.live.length
  }

  /** Those of the brokers that have no room for moves, the fullest first. */
  fullest(nodes: readonly NodeId[]): readonly NodeId[] {
    const shares = nodes.flatMap((node) => {
      const server = this.brokers.serverOf(node)
      const disk = this.disks.get(server)
      if (disk === undefined || moveRoom(disk) > 0) return []
      const free = (disk.availableBytes + this.outgoing.of(server)) / Math.max(1, disk.usableBytes)
      return { node, free }
    })
    return shares.sort((a, b) => a.free - b.free).map(({ node }) => node)
  }

  /**
   * Narrows the replicas that a segment can spare to the fullest one, unless all have room. The
   * choice is kept, because another one would need other proofs.
   */
  surplus(segment: string, spare: readonly NodeId[], bytes: number): readonly NodeId[] {
    const planned = this.outgoing.serverOf(segment)
    const node =
      spare.find((each) => this.brokers.serverOf(each) === planned) ?? this.fullest(spare)[0]
    if (node === undefined) return spare
    this.onDropPlanned(segment, node, bytes)
    return [node]
  }
}
