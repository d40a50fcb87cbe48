// Renews this broker's leader leases and reports failed replicas, with one request per coordinator
// every `lease_sync_ms`. Leases without recent writes are renewed less often, until a renewal goes
// unanswered. In a large cluster all leases are. Safety does not depend on the interval, only on the
// lease's duration.

import { getOrAdd } from '../../base/collections/maps.ts'
import { LeaseTable } from '../../core/segment/lease-table.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type {
  LeaseAnswer,
  SegmentMessage,
  ShardAt,
  UnfitSegment,
} from '../../wire/peer/segments.ts'
import { AdaptiveTicker } from '../common/adaptive-ticker.ts'
import type { ControlOptions } from '../coordinator/types.ts'

/** A round reports up to this many failed replicas for which producers wait, and as many others. */
const UNFIT_MAX = 128
/** Upper bound of the random first sequence number. */
const FIRST_SEQ_MAX = 2 ** 40

/** Urgent rounds may run this many times more often than regular ones. */
const URGENT_SPEEDUP = 4

/**
 * The longest renewal interval without writes, as a share of the lease's duration. The rest of the
 * lease must outlast the election of a new coordinator.
 */
const IDLE_TTL_SHARE = 0.2
/**
 * The longest renewal interval without writes, as a share of `replica_ack_timeout_ms`. A leader
 * that is reported dead is fenced after it has been silent for that time-out.
 */
const IDLE_ACK_SHARE = 0.6

/** With more coordinators than this in the cluster, writes do not raise the renewal rate. */
const FULL_RATE_COORDINATORS_MAX = 32
const COORDINATOR_COUNT_INTERVAL_MS = 2000

/** The renewal interval without writes: an even multiple of `leaseSyncMs`, if one fits. */
function idleIntervalMs({ leaseSyncMs, timing }: ControlOptions): number {
  const limitMs = Math.min(
    timing.leaseTtlMs * IDLE_TTL_SHARE,
    timing.replicaAckTimeoutMs * IDLE_ACK_SHARE,
  )
  return Math.max(1, 2 * Math.floor(limitMs / leaseSyncMs / 2)) * leaseSyncMs
}

interface RequestDraft {
  readonly shards: ShardAt[]
  readonly unfit: UnfitSegment[]
}

export class LeaseRenewer {
  private readonly options: ControlOptions
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  private readonly table: LeaseTable
  private readonly shardsOf = new WeakMap<SegmentKey, number>()
  /** The coordinator that last granted each shard's lease. */
  private readonly grantors = new Map<number, NodeId>()
  private seq: number
  private readonly idleMs: number
  private readonly ticker: AdaptiveTicker
  /** A producer is blocked and the coordinator has not been notified yet. */
  private urgent = false
  private lastRequestMs = Number.NEGATIVE_INFINITY
  /** Shards in which this broker may lead its first segment now. */
  private readonly fresh = new Set<number>()
  private roundScheduled = false
  private draining = false
  private coordinators = 0
  private countedAtMs = Number.NEGATIVE_INFINITY

  constructor(options: ControlOptions, send: (to: NodeId, message: SegmentMessage) => void) {
    this.options = options
    this.send = send
    this.table = new LeaseTable(options.timing.leaseTtlMs)
    this.seq = Math.floor(options.ports.random.float() * FIRST_SEQ_MAX)
    options.scope.onStop(options.metadata.onChange((_, shard) => this.onShardChanged(shard)))
    options.shards.onNewTerm((shard) => this.requestSoon(shard))
    this.idleMs = idleIntervalMs(options)
    this.ticker = new AdaptiveTicker({
      scope: options.scope,
      busyMs: options.leaseSyncMs,
      idleMs: Math.min(this.idleMs, 2 * options.leaseSyncMs),
      tick: () => this.round(),
    })
    this.ticker.wake()
    options.scope.nextTurn(() => this.round())
  }

  /** Cached by key identity, because it runs for every batch. */
  private shardOf(key: SegmentKey): number {
    return getOrAdd(this.shardsOf, key, () => shardOfTopic(key.topicId, this.options.shards.count))
  }

  /** Whether this broker holds a valid lease to accept writes for the segment. */
  hasLease(key: SegmentKey): boolean {
    const { metadata, ports } = this.options
    const shard = this.shardOf(key)
    return this.table.hasLease(shard, key, metadata.appliedOf(shard), ports.clock.monotonic())
  }

  hasAllLeases(): boolean {
    const nowMs = this.options.ports.clock.monotonic()
    return this.options.replicas.ledShards().every((at) => this.table.coversShard(at, nowMs))
  }

  /** Starts a round early because a producer is blocked on a failed replica. */
  onProducerBlocked(): void {
    const { ports, leaseSyncMs } = this.options
    this.ticker.wake()
    // Rate-limit early rounds; each one reports many blocked segments.
    if (ports.clock.monotonic() - this.lastRequestMs < leaseSyncMs / URGENT_SPEEDUP) return
    this.urgent = true
    this.scheduleRound()
  }

  /** Requests a missing lease early, in case the change made this broker a leader. */
  private onShardChanged(shard: number): void {
    if (!this.table.has(shard, this.options.ports.clock.monotonic())) this.requestSoon(shard)
  }

  private requestSoon(shard: number): void {
    this.fresh.add(shard)
    this.scheduleRound()
  }

  private scheduleRound(): void {
    if (this.roundScheduled) return
    this.roundScheduled = true
    this.options.scope.nextTurn(() => {
      this.roundScheduled = false
      if (this.urgent) this.round()
      else this.requestFresh()
    })
  }

  /** Announces shutdown, so that coordinators move this broker's open segments. */
  drain(): void {
    this.draining = true
    this.round()
  }

  onResponse(from: NodeId, { seq, shards, withheld }: LeaseAnswer): void {
    this.table.onAnswer(seq, shards, withheld)
    let moved: Set<number> | undefined
    for (const { shard } of shards) {
      if (this.grantors.get(shard) === from) continue
      if (this.grantors.has(shard)) moved = (moved ?? new Set<number>()).add(shard)
      this.grantors.set(shard, from)
    }
    if (moved === undefined) return
    this.options.replicas.onNewCoordinator((key) => moved.has(this.shardOf(key)))
  }

  /** Sends the requests that are due. Returns whether the next round must follow at the full rate. */
  private round(): boolean {
    const { replicas, ports, leaseSyncMs } = this.options
    const nowMs = ports.clock.monotonic()
    const drafts = new Map<NodeId, RequestDraft>()
    this.addUnfit(drafts)
    if (this.draining || this.options.diskFull()) this.addAll(drafts)
    let busy = drafts.size > 0
    const led = replicas.ledShards()
    for (const at of led) {
      // The lease's age is rounded to whole intervals, because ticks are not exact.
      const ageMs = Math.round((nowMs - this.table.renewedMs(at)) / leaseSyncMs) * leaseSyncMs
      const isUrgent =
        this.urgent ||
        ageMs > this.idleMs ||
        (replicas.isActive(at.shard) && this.writesRaiseRate(nowMs))
      busy ||= isUrgent
      // An idle lease is renewed early, because the next round may be two intervals away.
      if (isUrgent || ageMs + 2 * leaseSyncMs > this.idleMs) this.draftFor(drafts, at.shard)
    }
    this.urgent = false
    this.fresh.clear()
    if (drafts.size === 0) return busy
    // A request covers all shards of its coordinator, so that they fall due together.
    for (const at of led) {
      const to = this.options.shards.leaderOf(at.shard)?.node
      if (to !== undefined) drafts.get(to)?.shards.push(at)
    }
    this.lastRequestMs = nowMs
    this.sendRequests(drafts)
    return busy
  }

  /**
   * Whether leases with recent writes are renewed at the full rate. In a large cluster that happens
   * only while a sync is slow, so that a stuck disk is reported promptly.
   */
  private writesRaiseRate(nowMs: number): boolean {
    const { shards, timing } = this.options
    if (nowMs - this.countedAtMs >= COORDINATOR_COUNT_INTERVAL_MS) {
      const nodes = new Set<NodeId>()
      for (let shard = 0; shard < shards.count; shard++) {
        const node = shards.leaderOf(shard)?.node
        if (node !== undefined) nodes.add(node)
      }
      this.coordinators = nodes.size
      this.countedAtMs = nowMs
    }
    if (this.coordinators <= FULL_RATE_COORDINATORS_MAX) return true
    return this.options.oldestSyncMs() > timing.replicaAckTimeoutMs / 2
  }

  private requestFresh(): void {
    const drafts = new Map<NodeId, RequestDraft>()
    for (const at of this.options.replicas.ledShards(this.fresh))
      this.draftFor(drafts, at.shard)?.shards.push(at)
    this.fresh.clear()
    if (drafts.size > 0) this.ticker.wake()
    this.sendRequests(drafts)
  }

  private sendRequests(drafts: ReadonlyMap<NodeId, RequestDraft>): void {
    const { options } = this
    const { ports, boot } = options
    const diskFull = options.diskFull()
    if (drafts.size === 0) return
    const seq = ++this.seq
    this.table.onRequestSent(seq, ports.clock.monotonic())
    const oldestSyncMs = Math.ceil(options.oldestSyncMs())
    const stopping = this.draining
    for (const [to, { shards, unfit }] of drafts) {
      this.send(to, {
        kind: 'lease-request',
        seq,
        boot,
        oldestSyncMs,
        stopping,
        diskFull,
        shards,
        unfit,
      })
    }
  }

  private draftFor(drafts: Map<NodeId, RequestDraft>, shard: number): RequestDraft | undefined {
    const to = this.options.shards.leaderOf(shard)?.node
    if (to === undefined) return undefined
    return getOrAdd(drafts, to, () => ({ shards: [], unfit: [] }))
  }

  private addUnfit(drafts: Map<NodeId, RequestDraft>): void {
    for (const unfit of this.options.replicas.unfitSegments(UNFIT_MAX)) {
      this.draftFor(drafts, this.shardOf(unfit.key))?.unfit.push(unfit)
    }
  }

  /** Adds a request for every coordinator. */
  private addAll(drafts: Map<NodeId, RequestDraft>): void {
    const { shards } = this.options
    for (let shard = 0; shard < shards.count; shard++) this.draftFor(drafts, shard)
  }
}
