// Assembles what moves sealed segments: repairs and drains, the zone spreader and the disk balancer.
// Brokers report their disks and their progress to each other.

import {
  excessBytes,
  moveRoom,
  repairRoom,
  type ServerDisk,
} from '../../core/placement/disk-room.ts'
import { dispensable } from '../../core/placement/zone-spread.ts'
import type { Candidates, SealedCandidates } from '../../core/segment/reconciler-types.ts'
import type { MoveProgress } from '../../model/cluster/moves.ts'
import type { NodeId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { BrokerStorage } from '../../wire/peer/segments.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { MoveStatus } from '../range/types.ts'
import { Absences } from './absences.ts'
import type { BrokerStatusTracker } from './broker-status-tracker.ts'
import type { EffectExecutor } from './effect-executor.ts'
import { ClusterDisks } from './placement/cluster-disks.ts'
import { DiskBalancer } from './placement/disk-balancer.ts'
import type { Placer } from './placement/placer.ts'
import { ZoneSpreader } from './placement/zone-spreader.ts'
import { SealedReconcileQueue } from './sealed-reconcile-queue.ts'
import { MOVE_RATE_SMOOTHING_MS } from './timings.ts'
import type { ControlOptions } from './types.ts'

export class SegmentMoves implements MoveStatus {
  readonly absences: Absences
  readonly queue: SealedReconcileQueue
  readonly spreader: ZoneSpreader
  private readonly options: ControlOptions
  private readonly brokers: BrokerStatusTracker
  private readonly placer: Placer
  private readonly disks: ClusterDisks
  private readonly balancer: DiskBalancer
  /** Decaying sums of the bytes moved and of the time taken. Undefined while nothing moves. */
  private moved: { bytes: number; ms: number; atMs: number; hasLarge: boolean } | undefined

  constructor(
    options: ControlOptions,
    brokers: BrokerStatusTracker,
    placer: Placer,
    effects: EffectExecutor,
  ) {
    const { ports, timing, metadata } = options
    this.options = options
    this.brokers = brokers
    this.placer = placer
    this.absences = new Absences(brokers, timing)
    this.disks = new ClusterDisks(options, brokers)
    this.spreader = new ZoneSpreader(options, brokers, placer, this.disks)
    this.balancer = new DiskBalancer(options, brokers, this.disks)
    this.queue = new SealedReconcileQueue({
      clock: ports.clock,
      timing,
      topic: (topicId) => ifPresent(metadata.topic(topicId)),
      candidatesOf: (key, bytes) => this.candidatesOf(key, bytes),
      onCopying: (key, node, bytes) => this.disks.onCopying(keyText(key), node, bytes),
      onMoved: ({ bytes, isLarge }) => {
        if (this.moved === undefined) return
        this.moved.bytes += bytes
        this.moved.hasLarge ||= isLarge
      },
      perform: (task, effect) => effects.sealed(task, effect),
    })
    ports.metrics.gauge(
      'eastguard_move_remaining_bytes',
      'Size of the sealed segments that this shard leader has yet to repair or move',
      () => this.queue.bytesLeft,
    )
    ports.metrics.gauge(
      'eastguard_move_without_room_bytes',
      'Size of the sealed segments of this shard leader whose repair waits for disk space',
      () => this.queue.bytesWithoutRoom,
    )
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private get isMoving(): boolean {
    return this.queue.bytesLeft > this.queue.bytesWithoutRoom || this.balancer.isRelieving
  }

  private candidatesOf(key: SegmentKey, size: number): SealedCandidates {
    const { disks, absences } = this
    const placement = this.placer.candidates(`${key.topicId}/${key.range}`, 'sealed')
    const additions: Omit<SealedCandidates, keyof Candidates> = {
      expectedBack: (node) => absences.expectedBack.has(node),
      withoutRoom: (bytes) => disks.withoutRoom(bytes),
      mayCopyNow: (node, bytes) => disks.mayCopyNow(node, bytes),
      dispensable: (replicas) => {
        const known = this.brokers.all()
        const sites = replicas.flatMap(
          (replica) => known.find(({ node }) => node === replica) ?? [],
        )
        const cheapest = sites.length < replicas.length ? replicas : dispensable(sites)
        return disks.surplus(keyText(key), cheapest, size)
      },
    }
    return Object.assign(placement, additions)
  }

  brokersChanged(): void {
    for (const part of [this.disks, this.queue, this.spreader, this.balancer]) part.brokersChanged()
  }

  tick(yields: boolean, isOverloaded: boolean): void {
    const { now, queue } = this
    this.disks.tick()
    queue.tick(yields || isOverloaded)
    if (!isOverloaded) this.balancer.tick(now)
    // Repairs are more urgent than the spread over zones.
    if (!isOverloaded && queue.waitingCount === 0) this.spreader.tick(now)
    const { bytes = 0, ms = 0, atMs = now, hasLarge = false } = this.moved ?? {}
    const kept = Math.exp((atMs - now) / MOVE_RATE_SMOOTHING_MS)
    this.moved = this.isMoving
      ? { bytes: bytes * kept, ms: ms * kept + now - atMs, atMs: now, hasLarge }
      : undefined
  }

  private get bytesPerSecond(): number {
    const { moved } = this
    if (moved === undefined || moved.ms < 1) return 0
    // Tiny segments finish first, and say nothing about the rate of the large ones.
    if (!moved.hasLarge && this.queue.hasLargeCopies) return 0
    return Math.round((1000 * moved.bytes) / moved.ms)
  }

  report(): BrokerStorage {
    const { freeBytes, storedBytes } = this.options.diskUsage()
    const { totalBytes, reserveBytes } = this.options.diskSize()
    const aboveReserve = (bytes: number): number =>
      Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.floor(bytes - reserveBytes)))
    const { bytesLeft, bytesWithoutRoom } = this.queue
    const { bytesPerSecond } = this
    return {
      kind: 'broker-storage',
      disk: {
        usableBytes: aboveReserve(totalBytes),
        availableBytes: aboveReserve(freeBytes),
        storedBytes,
      },
      progress: { bytesLeft, bytesPerSecond, bytesWithoutRoom },
      incoming: this.disks.ownCopies(),
      isRelieving: this.balancer.isRelieving,
      stuck: this.balancer.stuck,
      stopped: this.absences.recentStops(this.now),
    }
  }

  onReport(from: NodeId, report: BrokerStorage): void {
    const { nodes } = this.options.metadata.state
    if (!nodes.has(from)) return
    this.disks.onReport(from, report)
    this.absences.onReport(
      report.stopped.filter(({ node }) => nodes.has(node)),
      this.now,
    )
  }

  progress(): MoveProgress {
    const reports = [...this.disks.reports.values()]
    const sum = (field: keyof MoveProgress): number =>
      reports.reduce((total, { progress }) => total + progress[field], 0)
    const ofDisks = (measure: (disk: ServerDisk) => number): number =>
      [...this.disks.disks.values()].reduce((total, disk) => total + Math.floor(measure(disk)), 0)
    // The disk balancer chooses its segments only as it goes.
    const relief = reports.some(({ isRelieving }) => isRelieving)
      ? Math.min(ofDisks(excessBytes), ofDisks(moveRoom))
      : 0
    return {
      bytesLeft: Math.max(sum('bytesLeft'), relief),
      bytesPerSecond: sum('bytesPerSecond'),
      bytesWithoutRoom: sum('bytesWithoutRoom'),
    }
  }

  roomByServer(): ReadonlyMap<NodeId, number> {
    const { brokers } = this
    const members = brokers
      .all()
      .filter(({ node, alive }) => alive && !brokers.conditionOf(node).isLeaving)
    return new Map(
      members.map(({ node }) => {
        const disk = this.disks.disks.get(brokers.serverOf(node))
        return [brokers.serverOf(node), disk === undefined ? Infinity : repairRoom(disk)]
      }),
    )
  }

  reliefObstacle(): string | undefined {
    const { brokers, options } = this
    const server = brokers.serverOf(options.nodeId)
    const reports = [...this.disks.reports.values()]
    if (this.disks.disks.size < 2 || !reports.every(({ stuck }) => stuck.includes(server)))
      return undefined
    if (!options.autoBalance()) return 'no segment moves off it, because auto_balance is off'
    const zone = brokers.all().find(({ node }) => node === options.nodeId)?.rackLabel
    return `no other broker can take its sealed segments, so add one${zone ? ` in zone ${zone}` : ''}`
  }
}
