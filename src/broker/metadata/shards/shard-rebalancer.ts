// Moves the Raft members and leadership of led shards to match the hash ring. It acts only on a
// stable membership view and takes one step per shard at a time.
//
//   live brokers (SWIM), roles (shard 0) ─> ring ─> next step per led shard ─> Shards.change
//
// A failed broker stays on the ring for a grace period, because most return and moving is costly.

import type { NodeRecord } from '../../../core/metadata/types.ts'
import { type ShardStep, shardSteps } from '../../../core/placement/shard-step.ts'
import type { Members } from '../../../model/cluster/raft.ts'
import { type RingNode, shardPlan } from '../../../model/cluster/ring.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import { msUntilAlignedTick } from '../../common/aligned-tick.ts'
import type { Shards } from './shards.ts'

const TICK_MS = 500
/** While shards are moving, their next steps are tried at this interval between ticks. */
const FOLLOW_UP_MS = 50
/** Steps per tick; each may cause a snapshot or an election. Promotions are not counted. */
const STEPS_MAX = 32
/** A shard without topics has little to copy and no leases to interrupt. */
const EMPTY_STEP_COST = 1 / 32
/** The share of `stableMs` that applies to a new cluster. */
const NEW_CLUSTER_STABLE_SHARE = 1 / 8
/**
 * Exponential back-off between leadership transfers of a shard. Brokers with different views would
 * otherwise pass it back and forth, blocking proposals each time.
 */
const TRANSFER_PAUSE_MS = 2000
const TRANSFER_PAUSE_MAX_MS = 10_000

/** The live brokers according to SWIM. */
export interface LiveBrokers {
  /** Monotonic time since which the view is stable; undefined while it is changing. */
  readonly stableSince: number | undefined
  readonly brokers: readonly RingNode[]
}

export interface ShardRebalancerOptions {
  readonly clock: Clock
  readonly log: Log
  readonly shards: Pick<Shards, 'count' | 'view' | 'change' | 'transferLeadership' | 'readBarrier'>
  readonly nodeId: NodeId
  /** How many brokers should hold each shard. */
  readonly replicationFactor: number
  readonly vnodes: number
  /** How long the view must be stable before rebalancing. */
  readonly stableMs: number
  /** How long a broker may be down before it is replaced. */
  readonly replaceMs: number
  liveBrokers(): LiveBrokers
  hasTopics(shard: number): boolean
  /** Whether the broker is replaying its WAL. It would grant no leases until it has finished. */
  isRecovering(node: NodeId): boolean
  /** Registered brokers, from shard 0. */
  nodes(): ReadonlyMap<NodeId, NodeRecord>
}

export class ShardRebalancer {
  private readonly options: ShardRebalancerOptions
  private timer: Timer | undefined
  /** Brokers seen recently. `absentSince` is undefined while the broker is alive. */
  private readonly seen = new Map<NodeId, { broker: RingNode; absentSince: number | undefined }>()
  /** Last leadership transfer and current back-off, by shard. */
  private readonly transfers = new Map<number, { readonly at: number; readonly pauseMs: number }>()
  private readonly startedAt: number
  /** Whether the broker registry has passed a read barrier since start-up. */
  private registryLoaded: 'no' | 'asks' | 'yes' = 'no'
  private planned: readonly (readonly NodeId[])[] = []
  /** Memberships known to match their plan, which spares ticks the comparison. */
  private readonly placed = new WeakMap<Members, readonly NodeId[]>()
  private plannedOf = ''
  /** Steps left until the next tick. */
  private budget = 0
  private followUp: Timer | undefined
  private steppedAt = Number.NEGATIVE_INFINITY
  /** `stableSince` of the last view in which this broker was the cluster's only voter. */
  private foundingView: number | undefined
  private stopped = false

  constructor(options: ShardRebalancerOptions) {
    this.options = options
    this.startedAt = options.clock.monotonic()
    this.arm()
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
    this.followUp?.cancel()
  }

  private arm(): void {
    const { clock } = this.options
    // A stability window shorter than a tick (test clusters) shortens the tick too.
    const tickMs = Math.min(TICK_MS, this.options.stableMs || TICK_MS)
    this.timer = clock.after(msUntilAlignedTick(clock, tickMs), () => {
      if (this.stopped) return
      this.arm()
      this.budget = STEPS_MAX
      this.rebalance()
    })
  }

  private rebalance(): void {
    const { clock, shards } = this.options
    this.followUp?.cancel()
    const now = clock.monotonic()
    const { stableSince, brokers } = this.options.liveBrokers()
    this.updateLiveness(brokers, now)
    const stableMs = this.stableMsFor(stableSince)
    if (stableSince === undefined || now - stableSince < stableMs) return
    if (this.registryLoaded !== 'yes' || this.isAwaitingBrokers(now)) return this.loadRegistry()
    const plan = this.plan(now)
    const alive = new Set(brokers.map(({ node }) => node))
    for (let shard = 0; shard < shards.count && this.budget > 0; shard++) {
      const step = this.step(shard, plan[shard] ?? [], alive)
      if (step === undefined) continue
      this.steppedAt = now
      if (step.kind !== 'promote')
        this.budget -= this.options.hasTopics(shard) ? 1 : EMPTY_STEP_COST
    }
    if (this.budget > 0 && now - this.steppedAt < TICK_MS) {
      this.followUp = clock.after(FOLLOW_UP_MS, () => this.rebalance())
    }
  }

  /**
   * Waiting lets the views of all shard leaders converge. A founder that is still the only voter
   * has no other leader to disagree with, and tolerates no failure until it has acted.
   */
  private stableMsFor(stableSince: number | undefined): number {
    const { shards, stableMs, replicationFactor } = this.options
    const view = shards.view(CLUSTER_SHARD)
    if (replicationFactor > 1 && view?.role === 'leader' && view.members.voters.length === 1) {
      this.foundingView = stableSince
    }
    return stableSince === this.foundingView ? stableMs * NEW_CLUSTER_STABLE_SHARE : stableMs
  }

  private loadRegistry(): void {
    if (this.registryLoaded !== 'no') return
    this.registryLoaded = 'asks'
    this.options.shards.readBarrier(0).then(
      () => {
        this.registryLoaded = 'yes'
      },
      () => {
        this.registryLoaded = 'no'
      },
    )
  }

  /** After a full cluster restart, registered brokers get `replaceMs` to appear. */
  private isAwaitingBrokers(now: number): boolean {
    if (now - this.startedAt > this.options.replaceMs) return false
    for (const [node, { role }] of this.options.nodes()) {
      if (role === 'member' && !this.seen.has(node)) return true
    }
    return false
  }

  private updateLiveness(brokers: readonly RingNode[], now: number): void {
    const present = new Set(brokers.map(({ node }) => node))
    for (const broker of brokers) this.seen.set(broker.node, { broker, absentSince: undefined })
    for (const [node, seen] of this.seen) {
      if (present.has(node)) continue
      seen.absentSince ??= now
      if (now - seen.absentSince > this.options.replaceMs) this.seen.delete(node)
    }
  }

  private plan(now: number): readonly (readonly NodeId[])[] {
    const { shards, replicationFactor, vnodes, replaceMs } = this.options
    const nodes = this.options.nodes()
    const ring = [...this.seen.values()]
      .filter(({ broker, absentSince }) => {
        const late = absentSince !== undefined && now - absentSince > replaceMs
        return !late && nodes.get(broker.node)?.role === 'member'
      })
      .map(({ broker }) => broker)
      .sort((a, b) => (a.node < b.node ? -1 : 1))
    const of = ring.map(({ node, hostLabel, rackLabel }) => `${node}/${hostLabel}/${rackLabel}`)
    const name = of.join(' ')
    if (name === this.plannedOf) return this.planned
    this.plannedOf = name
    this.planned = shardPlan(ring, shards.count, replicationFactor, vnodes)
    this.options.log.info('the brokers that hold metadata have changed', { brokers: ring.length })
    return this.planned
  }

  private step(
    shard: number,
    target: readonly NodeId[],
    alive: ReadonlySet<NodeId>,
  ): ShardStep | undefined {
    const { shards, nodeId, replicationFactor } = this.options
    const view = shards.view(shard)
    if (view?.role !== 'leader' || !view.settled || target.length === 0) return undefined
    const { members } = view
    if (this.placed.get(members) === target) return undefined
    const exact = members.learners.length === 0 && members.voters.length === target.length
    if (exact && target[0] === nodeId && target.every((node) => members.voters.includes(node))) {
      this.placed.set(members, target)
    }
    const nodes = this.options.nodes()
    const steps = shardSteps({
      members,
      self: nodeId,
      target,
      replicationFactor,
      alive: (node) => alive.has(node),
      isLeaving: (node) => (nodes.get(node)?.role ?? 'member') !== 'member',
    })
    return steps.find((step) => this.begin(shard, step))
  }

  private begin(shard: number, step: ShardStep): boolean {
    const { shards } = this.options
    const { kind, node } = step
    if (kind === 'hand-over' && this.isBackingOff(shard)) return false
    if (kind === 'hand-over' && this.options.isRecovering(node)) return false
    const refusal =
      kind === 'hand-over'
        ? shards.transferLeadership(shard, node)
        : shards.change(shard, { kind, node })
    if (refusal !== undefined) return false
    if (kind === 'hand-over') this.recordTransfer(shard)
    this.options.log.debug('rebalancing a metadata shard', { shard, step: kind, node })
    return true
  }

  private isBackingOff(shard: number): boolean {
    const last = this.transfers.get(shard)
    return last !== undefined && this.options.clock.monotonic() < last.at + last.pauseMs
  }

  private recordTransfer(shard: number): void {
    const at = this.options.clock.monotonic()
    const last = this.transfers.get(shard)
    const isRepeat = last !== undefined && at - last.at < 2 * TRANSFER_PAUSE_MAX_MS
    const pauseMs = isRepeat ? Math.min(2 * last.pauseMs, TRANSFER_PAUSE_MAX_MS) : TRANSFER_PAUSE_MS
    this.transfers.set(shard, { at, pauseMs })
  }
}
