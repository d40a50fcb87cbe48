// Renews this broker's leader leases and reports failed replicas, with one request per coordinator
// every `lease_sync_ms`. Sends nothing if there is nothing to renew or report.

import { LeaseTable } from '../../core/segment/lease-table.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment-key.ts'
import { shardOfTopic } from '../../model/shards.ts'
import type { Timer } from '../../ports/clock.ts'
import type {
  LeaseAnswer,
  SegmentMessage,
  ShardAt,
  UnfitSegment,
} from '../../wire/peer/segments.ts'
import { msUntilAlignedTick } from '../common/aligned-tick.ts'
import type { ControlOptions } from '../coordinator/types.ts'

/** Failed replicas reported per request. The rest follow as these are resolved. */
const UNFIT_MAX = 256
/** Failed replicas scanned per round. */
const UNFIT_SCAN_MAX = 4096
/** Upper bound of the random first sequence number. */
const FIRST_SEQ_MAX = 2 ** 40

/** Urgent rounds may run this many times more often than regular ones. */
const URGENT_SPEEDUP = 4

const EVERYTHING = (): boolean => true

interface RequestDraft {
  readonly shards: ShardAt[]
  readonly unfit: UnfitSegment[]
}

export class LeaseRenewer {
  private readonly options: ControlOptions
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  private readonly table: LeaseTable
  private readonly shardsOf = new WeakMap<SegmentKey, number>()
  private seq: number
  private timer: Timer | undefined
  /** A producer is blocked and the coordinator has not been notified yet. */
  private urgent = false
  private askedMs = Number.NEGATIVE_INFINITY
  /** Shards in which this broker may lead its first segment now. */
  private readonly fresh = new Set<number>()
  private readonly unlisten: () => void
  private turnIsDue = false
  private draining = false

  constructor(options: ControlOptions, send: (to: NodeId, message: SegmentMessage) => void) {
    this.options = options
    this.send = send
    this.table = new LeaseTable(options.timing.leaseTtlMs)
    this.seq = Math.floor(options.ports.random.float() * FIRST_SEQ_MAX)
    this.unlisten = options.metadata.onChange((_, shard) => this.onShardChanged(shard))
    this.arm()
    options.ports.clock.nextTurn(() => {
      if (this.timer !== undefined) this.round()
    })
  }

  private arm(): void {
    const { ports, leaseSyncMs } = this.options
    this.timer = ports.clock.after(msUntilAlignedTick(ports.clock, leaseSyncMs), () => {
      this.arm()
      this.round()
    })
  }

  stop(): void {
    this.timer?.cancel()
    this.timer = undefined
    this.unlisten()
  }

  /** Cached by key identity, because it runs for every batch. */
  private shardOf(key: SegmentKey): number {
    let shard = this.shardsOf.get(key)
    if (shard === undefined) {
      shard = shardOfTopic(key.topicId, this.options.shards.count)
      this.shardsOf.set(key, shard)
    }
    return shard
  }

  /** Whether this broker holds a valid lease to accept writes for the segment. */
  hasLease(key: SegmentKey): boolean {
    const { shards, ports } = this.options
    const shard = this.shardOf(key)
    return this.table.hasLease(
      shard,
      key,
      shards.copyOf(shard).appliedIndex,
      ports.clock.monotonic(),
    )
  }

  /** Starts a round early because a producer is blocked on a failed replica. */
  onProducerBlocked(): void {
    const { ports, leaseSyncMs } = this.options
    // Rate-limit early rounds; each one reports all blocked segments.
    if (ports.clock.monotonic() - this.askedMs < leaseSyncMs / URGENT_SPEEDUP) return
    this.urgent = true
    this.soon()
  }

  /** Requests a missing lease early, in case the change made this broker a leader. */
  private onShardChanged(shard: number): void {
    if (this.table.has(shard, this.options.ports.clock.monotonic())) return
    this.fresh.add(shard)
    this.soon()
  }

  private soon(): void {
    if (this.turnIsDue || this.timer === undefined) return
    this.turnIsDue = true
    this.options.ports.clock.nextTurn(() => {
      this.turnIsDue = false
      if (this.timer === undefined) return
      if (this.urgent) this.round()
      else this.sendRequests((shard) => this.fresh.has(shard))
    })
  }

  get isDraining(): boolean {
    return this.draining
  }

  /** Announces shutdown, so that coordinators move this broker's open segments. */
  drain(): void {
    this.draining = true
    this.round()
  }

  onResponse({ seq, shards, withheld }: LeaseAnswer): void {
    this.table.onAnswer(seq, shards, withheld)
  }

  private round(): void {
    this.urgent = false
    this.askedMs = this.options.ports.clock.monotonic()
    this.sendRequests(EVERYTHING)
  }

  private sendRequests(about: (shard: number) => boolean): void {
    const { options } = this
    const { replicas, ports, boot } = options
    const diskFull = options.diskFull()
    const asked = new Map<NodeId, RequestDraft>()
    for (const at of replicas.ledShards()) {
      if (about(at.shard)) this.draftFor(asked, at.shard)?.shards.push(at)
    }
    this.fresh.clear()
    if (about === EVERYTHING) {
      this.addUnfit(asked)
      if (this.draining || diskFull) this.addAll(asked)
    }
    if (asked.size === 0) return
    const seq = ++this.seq
    this.table.onRequestSent(seq, ports.clock.monotonic())
    const oldestSyncMs = Math.ceil(options.oldestSyncMs())
    const stopping = this.draining
    for (const [to, { shards, unfit }] of asked) {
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

  private draftFor(asked: Map<NodeId, RequestDraft>, shard: number): RequestDraft | undefined {
    const to = this.options.shards.leaderOf(shard)?.node
    if (to === undefined) return undefined
    let one = asked.get(to)
    if (one === undefined) {
      one = { shards: [], unfit: [] }
      asked.set(to, one)
    }
    return one
  }

  private addUnfit(asked: Map<NodeId, RequestDraft>): void {
    let looked = 0
    for (const unfit of this.options.replicas.unfit()) {
      if (looked++ >= UNFIT_SCAN_MAX) return
      const one = this.draftFor(asked, shardOfTopic(unfit.key.topicId, this.options.shards.count))
      if (one !== undefined && one.unfit.length < UNFIT_MAX) one.unfit.push(unfit)
    }
  }

  /** Adds a request for every coordinator. */
  private addAll(asked: Map<NodeId, RequestDraft>): void {
    const { shards } = this.options
    for (let shard = 0; shard < shards.count; shard++) this.draftFor(asked, shard)
  }
}
