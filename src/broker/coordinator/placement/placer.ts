// Chooses replicas for the coordinator's reconcilers and carries out the balancer's moves.

import { cancelledRolls } from '../../../core/metadata/lookup.ts'
import { type BrokerLoads, LoadTotals, type RangeLoad } from '../../../core/placement/load-table.ts'
import { OwnMoves } from '../../../core/placement/own-moves.ts'
import { RecentPlacements } from '../../../core/placement/recent-placements.ts'
import { placeSegment } from '../../../core/placement/segment-placement.ts'
import { type StripeBroker, Striping } from '../../../core/placement/striping.ts'
import type {
  Candidates,
  OpenCandidates,
  ReconcilerView,
} from '../../../core/segment/reconciler-types.ts'
import type { EndReason } from '../../../core/segment/types.ts'
import { liveBrokers } from '../../../model/cluster/condition.ts'
import { countServers, serverId } from '../../../model/cluster/servers.ts'
import { shardOfTopic } from '../../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import type { LogFields } from '../../../ports/log.ts'
import type { BalanceTurn, MoveRange, SegmentMessage } from '../../../wire/peer/segments.ts'
import { rangeId, type SegmentLoad } from '../../metadata/segment-load.ts'
import type { BrokerStatusTracker } from '../broker-status-tracker.ts'
import { FAILED_BROKER_AVOID_MS, RANGE_RECOUNT_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import { Balancer } from './balancer.ts'
import { ClusterLoad } from './cluster-load.ts'
import { eligibleBrokers } from './eligibility.ts'
import { LoadReports, reportIntervalMs } from './load-reports.ts'
import { RangeMover } from './range-mover.ts'
import { WorkBalancer } from './work-balancer.ts'
import { WorkReports } from './work-reports.ts'

type Send = (to: NodeId, message: SegmentMessage) => void

type PlacerMessage = Extract<
  SegmentMessage,
  {
    readonly kind:
      | 'broker-load'
      | 'range-rates'
      | 'ask-load'
      | 'balance-turn'
      | 'balance-result'
      | 'move-range'
      | 'broker-work'
      | 'work-offer'
  }
>

export class Placer {
  readonly cluster: ClusterLoad
  readonly work: WorkReports
  private readonly workBalancer: WorkBalancer
  private readonly reports: LoadReports
  private readonly options: ControlOptions
  private readonly brokers: BrokerStatusTracker
  private readonly load: SegmentLoad
  private readonly send: Send
  private readonly balancer: Balancer
  private readonly turnTaker: TurnTaker
  private readonly recent = new RecentPlacements()
  private readonly avoidedUntilMs = new Map<NodeId, number>()
  private coordinated = { ranges: 0, atMs: Number.NEGATIVE_INFINITY }

  constructor(
    options: ControlOptions,
    brokers: BrokerStatusTracker,
    load: SegmentLoad,
    send: Send,
  ) {
    this.options = options
    this.brokers = brokers
    this.load = load
    this.send = send
    this.cluster = new ClusterLoad(options, load)
    this.work = new WorkReports(options, load)
    this.workBalancer = new WorkBalancer(options, load, this.work, send, () => this.eligible([]))
    this.reports = new LoadReports(options, load, this.cluster, this.work, send)
    this.balancer = new Balancer(options, load, this.cluster, send)
    this.turnTaker = new TurnTaker(options, load, this.work, send)
    load.onMove((id, before, after) => this.onMove(id, before, after))
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  tick(): void {
    const { autoBalance, shards, metadata } = this.options
    this.load.expireReservations(this.now)
    const sample = this.reports.tick(this.now)
    if (sample !== undefined) this.workBalancer.onSample(sample, this.now)
    this.recent.fade(this.now, reportIntervalMs(metadata.state))
    this.turnTaker.tick(this.now)
    // A recovering broker is about to change the loads.
    const isBalancer = autoBalance() && shards.leads(0) !== undefined
    const brokers =
      isBalancer && liveBrokers(this.brokers, ({ isRecovering }) => isRecovering).length === 0
        ? this.eligible([])
        : []
    this.balancer.tick(
      brokers.filter(({ node }) => this.cluster.reportOf(node) !== undefined),
      this.now,
    )
  }

  receive(from: NodeId, message: PlacerMessage): void {
    switch (message.kind) {
      case 'broker-load':
        this.brokers.markRecovered(from)
        return this.cluster.onReport(from, message)
      case 'range-rates':
        return this.cluster.onRates(from, message.rates)
      case 'ask-load':
        return this.reports.report([from])
      case 'balance-turn':
        return this.turnTaker.take(from, message, this.eligible([]), this.now)
      case 'balance-result':
        return this.balancer.onResult(from, message, this.now)
      case 'move-range':
        return this.move(message)
      case 'broker-work':
        return this.work.onReport(from, message)
      case 'work-offer':
        return this.workBalancer.onOffer(message)
    }
  }

  /** `salt` breaks ties, so that ranges spread over equally loaded brokers. */
  candidates(salt: string, state: 'open' | 'sealed'): Candidates {
    return Object.assign(this.brokers.view(), {
      pick: (
        count: number,
        keep: readonly NodeId[],
        first?: NodeId,
        without?: ReadonlySet<NodeId>,
      ) => {
        const usable = this.eligible(keep, state).filter(({ node }) => without?.has(node) !== true)
        const loads = this.loadsOf(usable, salt)
        // Costs matter only if some brokers are left out.
        const weighted =
          usable.length > count
            ? new Striping(loads, usable).weighted()
            : usable.map(({ node, server, host, rack }) => {
                const { held, led } = loads.of(node)
                return { node, server, host, rack, held, led }
              })
        return placeSegment(weighted, { count, keep, first, salt })
      },
    })
  }

  openCandidates(salt: string): OpenCandidates {
    const choices: Omit<OpenCandidates, keyof Candidates> = {
      stripe: (view, without, why) => this.stripe(view, without, why),
      balanceLeader: (replicas, added) => this.balanceLeader(salt, replicas, added),
    }
    return Object.assign(this.candidates(salt, 'open'), choices)
  }

  /** The loads by which to place a range on some of `brokers`. */
  private loadsOf(brokers: readonly StripeBroker[], salt: string): BrokerLoads {
    if (this.cluster.isExact) return this.cluster
    const nodes = brokers.map(({ node }) => node)
    const own = Math.max(1, this.coordinatedRanges())
    const others = Math.max(0, this.load.table.size + this.cluster.unknownRanges - own)
    return this.recent.adjust(this.cluster, nodes, salt, Math.min(nodes.length, others / own))
  }

  private coordinatedRanges(): number {
    if (this.now - this.coordinated.atMs >= RANGE_RECOUNT_MS) {
      let ranges = 0
      for (const { topicId, active } of this.options.metadata.localTopics().values())
        if (this.coordinates(topicId)) ranges += active.length
      this.coordinated = { ranges, atMs: this.now }
    }
    return this.coordinated.ranges
  }

  private coordinates(topicId: TopicId): boolean {
    const { shards } = this.options
    return shards.leads(shardOfTopic(topicId, shards.count)) !== undefined
  }

  /** Counts the rolls that this broker decided, as coordinator. */
  private onMove(id: string, before: RangeLoad, after: RangeLoad): void {
    const topicId = this.load.openSegment(id)?.key.topicId
    if (topicId && this.coordinates(topicId)) this.recent.record(before, after)
  }

  private balanceLeader(id: string, replicas: readonly NodeId[], added: NodeId): readonly NodeId[] {
    const { load } = this
    const [leader = added] = replicas
    load.release(id)
    const brokers = this.eligible(replicas)
    const loads = this.loadsOf(brokers, id)
    // A returning broker gets its share of the group coordinators back, whatever else it leads.
    const led = (node: NodeId): number =>
      load.table.get(id)?.coordinates === undefined ? loads.of(node).led : load.ledOfTopic(id, node)
    if (!this.options.autoBalance() || led(leader) - led(added) <= 1) return replicas
    // A leader keeps its share, because the ranges of a busier one may roll later.
    const total = brokers.reduce((sum, { node }) => sum + led(node), 0)
    if (led(leader) * brokers.length <= total) return replicas
    const balanced = [added, ...replicas.filter((node) => node !== added)]
    load.reserve(id, balanced, this.now)
    return balanced
  }

  /** Starts the roll that moves a range, unless the request is outdated. `relief` describes a saturated leader. */
  move({ key, replicas }: Pick<MoveRange, 'key' | 'replicas'>, relief?: LogFields): void {
    const id = rangeId(key)
    const open = this.load.openSegment(id)
    const leader = open?.replicas[0]
    if (open?.key.segment !== key.segment || leader === undefined) return
    if (!this.coordinates(key.topicId)) return
    if (!isSubset(replicas, this.eligible([]))) return
    this.load.reserve(id, replicas, this.now)
    const purpose = relief === undefined ? 'balance load' : 'relieve a saturated leader'
    this.options.ports.log.info(`rolling a segment early to ${purpose}`, {
      ...key,
      ...relief,
      from: open.replicas,
      to: replicas,
      bytesPerSecond: this.load.table.get(id)?.rate,
    })
    this.send(leader, { kind: 'ask-end', key, attempt: open.attempt, why: 'rebalance' })
  }

  private stripe(
    view: ReconcilerView,
    without: ReadonlySet<NodeId>,
    why: EndReason,
  ): readonly NodeId[] {
    const { load, now } = this
    const { replicas: current, segment } = view.segment
    const count = view.policy.replicationFactor
    const id = rangeId(view)
    for (const node of without) this.avoidedUntilMs.set(node, now + FAILED_BROKER_AVOID_MS)
    const usable = this.eligible(current).filter(({ node }) => !without.has(node))
    const reserved = load.reservation(id)
    // With too few brokers for the replication factor, the balancer can still move the leader.
    const possible = Math.min(count, countServers(usable, serverId))
    if (reserved?.length === possible && isSubset(reserved, usable)) return reserved
    load.release(id)
    const range = load.table.get(id)
    // A roll by age keeps its replicas, or a quiet range would spread over all brokers in time.
    if (range === undefined || (why === 'old' && !range.rotates)) return []
    // After a cancelled roll, do not risk a second pause on an untried broker.
    const mayJoin = (node: NodeId): boolean =>
      cancelledRolls(view.segment) === 0 &&
      this.cluster.reportOf(node) !== undefined &&
      now >= (this.avoidedUntilMs.get(node) ?? now)
    const brokers = usable.filter(({ node }) => current.includes(node) || mayJoin(node))
    const salt = `${id}/${segment}`
    const replicas = new Striping(this.loadsOf(brokers, salt), brokers).next(range, count, salt)
    load.reserve(id, replicas, now)
    return replicas
  }

  private eligible(current: readonly NodeId[], state?: 'open' | 'sealed'): readonly StripeBroker[] {
    return eligibleBrokers(this.brokers, current, state).map(
      ({ node, server, hostLabel: host, rackLabel: rack }) => ({
        node,
        server,
        host,
        rack,
        freeBytes: this.cluster.reportOf(node)?.freeBytes,
      }),
    )
  }
}

/** Whether `nodes` are on distinct servers and all among `brokers`. */
function isSubset(nodes: readonly NodeId[], brokers: readonly StripeBroker[]): boolean {
  const found = brokers.filter(({ node }) => nodes.includes(node))
  return countServers(found, serverId) === nodes.length
}

/** A busy broker's part in balancing: on its turn it moves some of its ranges and reports the result. */
class TurnTaker {
  private readonly send: Send
  private readonly work: WorkReports
  private readonly planner: OwnMoves
  private readonly mover: RangeMover
  private turn:
    | { readonly from: NodeId; readonly seq: number; readonly examined: number }
    | undefined

  constructor(options: ControlOptions, load: SegmentLoad, work: WorkReports, send: Send) {
    this.send = send
    this.work = work
    this.planner = new OwnMoves(load.table, options.nodeId)
    this.mover = new RangeMover(options, load, send)
  }

  /** Ranges move only between brokers that both the balancer and this broker find eligible. */
  take(from: NodeId, turn: BalanceTurn, eligible: readonly StripeBroker[], nowMs: number): void {
    const loads = new LoadTotals()
    for (const { node, totals } of turn.brokers) loads.set(node, totals)
    const named = new Set(turn.brokers.map(({ node }) => node))
    const { moves, examined } = this.planner.plan({
      brokers: eligible.filter(({ node }) => named.has(node)),
      loads,
      cooling: new Set(turn.cooling.map(rangeId)),
      movesMax: turn.movesMax,
      overloaded: turn.overloaded,
      work: this.work,
    })
    this.turn = { from, seq: turn.seq, examined }
    this.mover.start(moves, nowMs)
    this.tick(nowMs)
  }

  tick(nowMs: number): void {
    if (this.turn === undefined) return
    const outcome = this.mover.outcome(nowMs)
    if (outcome === undefined) return
    const { from, seq, examined } = this.turn
    this.turn = undefined
    this.send(from, { kind: 'balance-result', seq, examined, ...outcome })
  }
}
