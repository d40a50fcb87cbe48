// Moves the Raft members and leadership of led shards to match the plan. It acts only on a
// stable membership view and takes one step per shard at a time.

import { repeat } from '../../../base/periodic-task.ts'
import type { Scope } from '../../../base/scope.ts'
import { wantedVoters } from '../../../core/metadata/voters.ts'
import { leaderTransfers, type ShardStep, shardSteps } from '../../../core/placement/shard-step.ts'
import { SMALL_CLUSTER_VOTERS } from '../../../model/cluster/quorums.ts'
import type { Members } from '../../../model/cluster/raft.ts'
import type { RingNode } from '../../../model/cluster/ring.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import type { DegradedBrokers } from '../../common/degraded-brokers.ts'
import {
  SHARD_REBALANCE_FOLLOW_UP_MS,
  SHARD_REBALANCE_TICK_MS,
  TRANSFER_PAUSE_MS_MAX,
  TRANSFER_PAUSE_MS_MIN,
} from '../timings.ts'
import { type Plan, ShardPlanner, type ShardPlannerOptions } from './shard-planner.ts'
import type { Shards } from './shards.ts'

/** Steps per tick; each may cause a snapshot or an election. Promotions are not counted. */
const STEPS_MAX = 32
/**
 * A step for a shard without topics counts as this fraction of a step, because such a shard has
 * little to copy and no leases to interrupt.
 */
const EMPTY_STEP_COST = 1 / 32
/**
 * The limit on leadership transfers per pass if this broker has topics, because elections compete
 * with writes for the event loop.
 */
const TRANSFERS_MAX = 2
/** The share of `stableMs` that applies to a new cluster. */
const NEW_CLUSTER_STABLE_SHARE = 1 / 8

/** The live brokers according to SWIM. */
export interface LiveBrokers {
  /** Monotonic time since which the view is stable; undefined while it is changing. */
  readonly stableSince: number | undefined
  readonly brokers: readonly RingNode[]
}

export interface ShardRebalancerOptions extends ShardPlannerOptions {
  readonly scope: Scope
  readonly clock: Clock
  readonly log: Log
  readonly shards: Pick<Shards, 'count' | 'view' | 'change' | 'transferLeadership' | 'readBarrier'>
  readonly nodeId: NodeId
  /** This broker's `metadata_replication_factor`; 0 for the default. */
  readonly replicationFactor: number
  /** How long the view must be stable before rebalancing. */
  readonly stableMs: number
  readonly degraded: DegradedBrokers
  liveBrokers(): LiveBrokers
  hasTopics(shard: number): boolean
  hasLocalTopics(): boolean
  /** False while the broker is down, stopping, or replaying its WAL and thus granting no leases. */
  mayLead(node: NodeId): boolean
  /** Stores the number of voters in shard 0. */
  setVoters(voters: number): Promise<unknown>
}

export class ShardRebalancer {
  /** Asks which brokers answer now. It returns none until start-up replaces this function. */
  responders: () => Promise<ReadonlySet<NodeId>> = async () => new Set()
  private readonly options: ShardRebalancerOptions
  private readonly planner: ShardPlanner
  /** Last leadership transfer and current back-off, by shard. */
  private readonly transfers = new Map<number, { readonly at: number; readonly pauseMs: number }>()
  private readonly startedAt: number
  /** Whether the broker registry has passed a read barrier since start-up. */
  private registryLoaded: 'no' | 'asks' | 'yes' = 'no'
  private logged: Plan | undefined
  /** Memberships known to match their plan, which spares ticks the comparison. */
  private readonly placed = new WeakMap<Members, readonly NodeId[]>()
  private isSettingVoters = false
  /** Steps left until the next tick. */
  private budget = 0
  private transfersLeft = 0
  private followUp: Timer | undefined
  private steppedAt = Number.NEGATIVE_INFINITY
  /** `stableSince` of the last view in which this broker was the cluster's only voter. */
  private foundingView: number | undefined

  constructor(options: ShardRebalancerOptions) {
    this.options = options
    this.planner = new ShardPlanner(options)
    this.startedAt = options.clock.monotonic()
    options.degraded.onChange(() => this.handOverIfDegraded())
    // A stability window shorter than a tick (test clusters) shortens the tick too.
    const intervalMs = Math.min(
      SHARD_REBALANCE_TICK_MS,
      options.stableMs || SHARD_REBALANCE_TICK_MS,
    )
    repeat(options.scope, { intervalMs, aligned: true }, () => {
      this.budget = STEPS_MAX
      this.handOverIfDegraded()
      this.rebalance()
    })
  }

  /** The plan that this broker will follow once its view is stable. */
  comingPlan(): Plan {
    this.planner.updateLiveness(this.options.liveBrokers().brokers, this.options.clock.monotonic())
    return this.planner.plan(this.wantedVoters ?? this.voters)
  }

  /**
   * Transfers shard leaderships away if this broker is degraded. A slow or partly reachable
   * coordinator delays rolls, so this waits neither for a stable view nor for the step budget.
   */
  private handOverIfDegraded(): void {
    const { shards, degraded, nodeId: self } = this.options
    if (this.options.scope.stopped || degraded.penaltyOf(self) === 0) return
    const { targets, rules } = this.comingPlan()
    const penaltyOf = (node: NodeId): number =>
      node === self || this.options.mayLead(node) ? degraded.penaltyOf(node) : Number.MAX_VALUE
    for (const [shard, target] of targets.entries()) {
      const view = shards.view(shard)
      if (view?.role !== 'leader' || this.isBackingOff(shard)) continue
      const [step] = leaderTransfers({ members: view.members, self, target, penaltyOf, ...rules })
      if (step === undefined || penaltyOf(step.node) >= penaltyOf(self)) continue
      if (shards.transferLeadership(shard, step.node) === undefined) this.recordTransfer(shard)
    }
  }

  private rebalance(): void {
    const { clock, shards } = this.options
    this.followUp?.cancel()
    const now = clock.monotonic()
    const { stableSince, brokers } = this.options.liveBrokers()
    this.planner.updateLiveness(brokers, now)
    const stableMs = this.stableMsFor(stableSince)
    if (stableSince === undefined || now - stableSince < stableMs) return
    if (this.registryLoaded !== 'yes' || this.isAwaitingBrokers(now)) return this.loadRegistry()
    this.updateVoters()
    const plan = this.currentPlan()
    this.transfersLeft = this.options.hasLocalTopics() ? TRANSFERS_MAX : Number.POSITIVE_INFINITY
    for (let shard = 0; shard < shards.count && this.budget > 0; shard++) {
      const step = this.step(shard, plan)
      if (step === undefined) continue
      this.steppedAt = now
      if (step.kind !== 'promote')
        this.budget -= this.options.hasTopics(shard) ? 1 : EMPTY_STEP_COST
    }
    if (this.budget > 0 && now - this.steppedAt < SHARD_REBALANCE_TICK_MS) {
      this.followUp = this.options.scope.after(SHARD_REBALANCE_FOLLOW_UP_MS, () => this.rebalance())
    }
  }

  /**
   * How long the membership view must be stable, so that the views of all shard leaders converge. A
   * founder that is still the only voter waits less: no other leader can disagree with it, and the
   * cluster survives no failure until it has added voters.
   */
  private stableMsFor(stableSince: number | undefined): number {
    const { shards, stableMs } = this.options
    const view = shards.view(CLUSTER_SHARD)
    if (this.voters > 1 && view?.role === 'leader' && view.members.voters.length === 1) {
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
    return now - this.startedAt <= this.options.replaceMs && this.planner.lacksBrokers(this.voters)
  }

  private get voters(): number {
    const { registry, replicationFactor } = this.options
    return registry.cluster?.voters ?? (replicationFactor || SMALL_CLUSTER_VOTERS)
  }

  private get wantedVoters(): number | undefined {
    return wantedVoters(this.options.registry, (node) => this.planner.isAlive(node))
  }

  private updateVoters(): void {
    const { shards, registry, log } = this.options
    if (this.isSettingVoters || shards.view(CLUSTER_SHARD)?.role !== 'leader') return
    const voters = this.wantedVoters
    if (voters === undefined || voters === registry.cluster?.voters) return
    this.isSettingVoters = true
    void this.setConfirmedVoters(voters)
      .catch((err: unknown) => log.debug('could not set the number of voters', { err }))
      .then(() => {
        this.isSettingVoters = false
      })
  }

  /**
   * Stores the number of voters. If that depends on which brokers are alive, they are asked first,
   * because gossip lists a replaced broker as alive beside its replacement for some seconds.
   */
  private async setConfirmedVoters(voters: number): Promise<void> {
    const { registry } = this.options
    if (voters !== wantedVoters(registry, () => false)) {
      const live = await this.responders()
      if (voters !== wantedVoters(registry, (node) => live.has(node))) return
    }
    await this.options.setVoters(voters)
  }

  private currentPlan(): Plan {
    const { log, replicationFactor: configured } = this.options
    const { voters } = this
    const plan = this.planner.plan(voters)
    if (plan === this.logged) return plan
    this.logged = plan
    log.info('the brokers that hold metadata have changed', { brokers: plan.ring.length, voters })
    if (configured > 0 && configured < (this.wantedVoters ?? 0)) {
      log.warn('metadata_replication_factor has no effect while another broker asks for more', {
        configured,
        voters,
      })
    }
    return plan
  }

  private step(shard: number, { targets, rules }: Plan): ShardStep | undefined {
    const { shards, nodeId, degraded } = this.options
    const target = targets[shard] ?? []
    const view = shards.view(shard)
    if (view?.role !== 'leader' || !view.settled || target.length === 0) return undefined
    const { members } = view
    if (this.placed.get(members) === target) return undefined
    const exact = members.learners.length === 0 && members.voters.length === target.length
    if (exact && target[0] === nodeId && target.every((node) => members.voters.includes(node))) {
      this.placed.set(members, target)
    }
    const penaltyOf = (node: NodeId): number => degraded.penaltyOf(node)
    const steps = shardSteps({ members, self: nodeId, target, penaltyOf, ...rules })
    return steps.find((step) => this.begin(shard, step))
  }

  private begin(shard: number, step: ShardStep): boolean {
    const { shards } = this.options
    const { kind, node } = step
    if (kind === 'hand-over' && (this.transfersLeft === 0 || this.isBackingOff(shard))) return false
    if (kind === 'hand-over' && !this.options.mayLead(node)) return false
    const refusal =
      kind === 'hand-over' ? shards.transferLeadership(shard, node) : shards.change(shard, step)
    if (refusal !== undefined) return false
    if (kind === 'hand-over') {
      this.transfersLeft--
      this.recordTransfer(shard)
    }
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
    const isRepeat = last !== undefined && at - last.at < 2 * TRANSFER_PAUSE_MS_MAX
    const pauseMs = isRepeat
      ? Math.min(2 * last.pauseMs, TRANSFER_PAUSE_MS_MAX)
      : TRANSFER_PAUSE_MS_MIN
    this.transfers.set(shard, { at, pauseMs })
  }
}
