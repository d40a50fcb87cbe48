// The coordinator plays the role of Kafka's controller for the topics whose metadata shards this
// broker leads. It grants leases and reconciles unhealthy ranges.
//
//   elected, entry of this term applied ──> LedShard: segment leaders and their leases
//   metadata, lease or broker change ──> scan ──> reconcile queues ──> messages, proposals
//   term ended ──> state dropped; the next coordinator queries the replicas again
//
// Periodic work covers only lease holders and running reconcilers, never all topics.

import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { openOf, rangeByNumber } from '../../core/metadata/lookup.ts'
import { gapLength } from '../../core/metadata/recovery/gaps.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { LeaseGrantor } from '../../core/segment/lease-grantor.ts'
import type { OpenCandidates } from '../../core/segment/reconciler-types.ts'
import type { BrokerCondition } from '../../model/cluster/condition.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { SMALL_SNAPSHOT_BYTES_MAX } from '../../model/limits.ts'
import type { Forceable } from '../../model/segment/ends.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import type { LeaseRequest, SegmentMessage, ShardAt, WorkMove } from '../../wire/peer/segments.ts'
import { AdaptiveTicker } from '../common/adaptive-ticker.ts'
import { timeoutCounter } from '../common/timeouts.ts'
import { rangeId, SegmentLoad } from '../metadata/segment-load.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import { BrokerStatusTracker } from './broker-status-tracker.ts'
import { EffectExecutor } from './effect-executor.ts'
import { LedShard } from './led-shard.ts'
import { Placer } from './placement/placer.ts'
import { type RangeKey, RangeReconcileQueue } from './range-reconcile-queue.ts'
import { Autoscaler } from './resize/autoscaler.ts'
import { PendingSplits } from './resize/pending-splits.ts'
import { Resizer } from './resize/resizer.ts'
import type { SealedReconcileQueue } from './sealed-reconcile-queue.ts'
import { SegmentMoves } from './segment-moves.ts'
import { OVERLOAD_HOLD_MS } from './timings.ts'
import type { ControlOptions, RangeAlert } from './types.ts'
import {
  type ClusterStatus,
  findUnhealthyRanges,
  findUnhealthySegments,
} from './unhealthy-ranges.ts'

/** Range reconcilers run on every tick, all other checks on at most every second tick. */
const TICKS_PER_LEASE_SYNC = 2
/** An idle coordinator runs one tick in this many. */
const IDLE_TICKS = 4
/** A delay of this many ticks means that this process was paused. */
const PAUSE_TICKS = 9
/** Shards with topics that are scanned for unhealthy ranges per tick. */
const SCANS_MAX = 16
/** A check starts no further shard once it has scanned this many topics. */
const SCANNED_TOPICS_MAX = 200
/** After a tick this many intervals late, background work yields for OVERLOAD_HOLD_MS. */
const OVERLOAD_TICKS = 5
/** A broker that leads more fenced segments than this is granted no leases. */
const WITHHELD_MAX = 4096

/** Messages addressed to a coordinator. */
export type Report = Extract<
  SegmentMessage,
  {
    readonly kind:
      | 'lease-request'
      | 'give-end'
      | 'fence-answer'
      | 'intact-count'
      | 'stage-report'
      | 'inspect-answer'
      | 'partition-load'
      | 'work-move'
      | 'range-awaited'
  }
>

export class Coordinator {
  readonly placer: Placer
  readonly moves: SegmentMoves
  readonly brokers: BrokerStatusTracker
  readonly brokerListeners: Set<() => void> = new Set()
  private readonly options: ControlOptions
  private readonly load: SegmentLoad
  private readonly send: (to: NodeId, message: SegmentMessage) => void
  private readonly ranges: RangeReconcileQueue
  private readonly sealed: SealedReconcileQueue
  private readonly resizer: Resizer
  private readonly autoscaler: Autoscaler
  private readonly pendingSplits: PendingSplits
  private readonly led = new Map<number, LedShard>()
  private readonly grantor: LeaseGrantor
  /** Shards due for a scan. */
  private readonly unscanned = new Set<LedShard>()
  /** Brokers that report a stalled disk. */
  private readonly stuck = new Set<NodeId>()
  private readonly ticker: AdaptiveTicker
  /** The brokers that were down or dead at the last change. */
  private failed: readonly NodeId[] = []
  private checkedPeriod = -1
  private overloadEndMs = Number.NEGATIVE_INFINITY
  private hasOverdueLease = false

  constructor(options: ControlOptions, send: (to: NodeId, message: SegmentMessage) => void) {
    const { scope, ports, metadata, timing } = options
    this.options = options
    this.send = send
    this.grantor = new LeaseGrantor(timing)
    this.ticker = new AdaptiveTicker({
      scope,
      busyMs: this.tickMs,
      idleMs: this.tickMs * IDLE_TICKS,
      tick: (lateMs) => this.tick(lateMs),
    })
    this.brokers = new BrokerStatusTracker({
      seen: () => options.brokers(),
      nodes: () => metadata.state.nodes,
      degraded: options.degraded,
      isSilent: (node) => node !== options.nodeId && options.isSilent(node),
      nowMs: this.now,
    })
    const effects = this.makeEffectExecutor()
    this.load = new SegmentLoad(metadata)
    this.placer = new Placer(options, this.brokers, this.load, (to, message) => {
      send(to, message)
      // The two reports share a frame.
      if (message.kind === 'broker-load') send(to, this.moves.report())
    })
    this.moves = new SegmentMoves(options, this.brokers, this.placer, effects)
    this.sealed = this.moves.queue
    const candidatesOf = (range: string): OpenCandidates => this.placer.openCandidates(range)
    this.ranges = new RangeReconcileQueue({
      clock: ports.clock,
      timing,
      topic: (topicId) => ifPresent(metadata.topic(topicId)),
      drainTimeoutMs: options.drainTimeoutMs,
      trustsLeases: options.trustsLeases,
      candidatesOf,
      isWritten: (key) => this.isWritten(key),
      // The limit is doubled, because `bytes` counts a snapshot once when it is built and once for
      // each copy that is sent.
      sharesSyncs: (bytes) => bytes <= 2 * SMALL_SNAPSHOT_BYTES_MAX,
      isOverloaded: () => this.isOverloaded,
      random: ports.random,
      perform: (task, effect) => effects.range(task, effect),
    })
    scope.onStop(() => {
      for (const led of Array.from(this.led.values())) this.dropShard(led)
    })
    this.resizer = new Resizer(options, {
      send,
      candidatesOf,
      termOf: (topicId) => this.ledOfTopic(topicId)?.term,
      isRolling: (topicId, range) => {
        const reconciler = this.ranges.of({ topicId, range })?.reconciler
        return reconciler !== undefined && (reconciler.isRolling || reconciler.isLeaseWithheld)
      },
    })
    const coordinates = (topicId: TopicId): boolean => this.ledOfTopic(topicId) !== undefined
    this.autoscaler = new Autoscaler(options, this.resizer, this.placer.work, coordinates)
    this.pendingSplits = new PendingSplits(options, this.resizer, coordinates)
    scope.onStop(metadata.onChange((changed, shard) => this.onMetadataChanged(changed, shard)))
    scope.onStop(
      options.degraded.onChange(() => {
        this.brokers.refresh(this.now)
        this.brokers.stableSinceMs = this.now
        this.brokersChanged()
      }),
    )
    options.shards.onNewTerm((shard) => this.ledOf(shard))
    this.registerGauges()
    this.ticker.wake()
  }

  private makeEffectExecutor(): EffectExecutor {
    return new EffectExecutor(this.options, this.send, {
      range: (task, outcome, of) => {
        if (this.ranges.of(task.key) !== task) return
        this.ranges.notify(task.key, (reconciler, nowMs) =>
          reconciler.onProposalOutcome(outcome, nowMs, of),
        )
      },
      sealed: (task, outcome) => {
        if (!this.sealed.isRunning(task)) return
        this.sealed.notify(task.key, (reconciler, nowMs) =>
          reconciler.onProposalOutcome(outcome, nowMs),
        )
      },
    })
  }

  private registerGauges(): void {
    const { ranges, sealed } = this
    const { metrics } = this.options.ports
    metrics.gauge('eastguard_ranges_under_care', 'Ranges being reconciled', () => ranges.size)
    metrics.gauge(
      'eastguard_ranges_waiting',
      'Ranges queued for reconciliation',
      () => ranges.waitingCount,
    )
    metrics.gauge(
      'eastguard_sealed_segments_under_care',
      'Sealed segments being reconciled',
      () => sealed.size,
    )
    metrics.gauge(
      'eastguard_sealed_segments_waiting',
      'Sealed segments queued for reconciliation',
      () => sealed.waitingCount,
    )
    metrics.gauge(
      'eastguard_ranges_in_trouble',
      'Ranges with an unresolved fault',
      () => ranges.faultyCount + sealed.alerts().length,
    )
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  /** Unresolved faults in the shards that this broker leads. */
  alerts(): readonly RangeAlert[] {
    return [...this.ranges.alerts(), ...this.sealed.alerts()]
  }

  /**
   * Undefined: this broker does not coordinate the topic, or not yet. Throws END_NOT_FORCED, or
   * METADATA_UNAVAILABLE while it has yet to learn whether the segment is stuck, and what can be kept.
   */
  forceEnd(key: SegmentKey, end: number | undefined): Forceable | undefined {
    const led = this.ledOfTopic(key.topicId)
    if (led === undefined) return undefined
    if (this.awaitsReplicas(led, key)) {
      const message = `the shard leader is waiting for the replicas of range ${key.range}`
      throw new EastGuardError('METADATA_UNAVAILABLE', message, {
        hint: 'try again in a few seconds',
      })
    }
    const reading = this.ranges.of(key)?.reconciler.uncountedReplicas ?? []
    if (reading.length > 0) {
      const message = `the damaged copies of range ${key.range} are still being read on ${reading.join(', ')}`
      throw new EastGuardError('METADATA_UNAVAILABLE', message, {
        hint: 'try again; if a broker cannot read its disk, stop it to go on without its copy',
      })
    }
    return forceEnd(this.ranges, key, end, this.options.wallClocks.latest())
  }

  private awaitsReplicas(led: LedShard, key: RangeKey): boolean {
    const reconciler = this.ranges.of(key)?.reconciler
    if (reconciler?.isLeaseWithheld === true) return reconciler.awaitsFenceAnswers
    // A leader reports its unfit segments with its regular requests for a lease.
    const leader = this.openSegment(key)?.replicas[0]
    return leader !== undefined && !this.grantor.hasConfirmed(led.shard, leader)
  }

  /** Whether this broker holds a forced end of the segment that is not committed yet. */
  isForcingEnd(key: SegmentKey): boolean {
    const task = this.ledOfTopic(key.topicId) && this.ranges.of(key)
    return task?.open.segment === key.segment && task.reconciler.isForced
  }

  /** Undefined if this broker does not coordinate the topic. */
  resize(topic: Topic, request: ResizeRequest): Promise<readonly number[]> | undefined {
    return this.ledOfTopic(topic.topicId) && this.resizer.run(topic, request)
  }

  // Periodic work.

  private get tickMs(): number {
    return this.options.leaseSyncMs / TICKS_PER_LEASE_SYNC
  }

  private get isOverloaded(): boolean {
    return this.now < this.overloadEndMs
  }

  /** Returns whether there is work in progress, or a fail-over may be imminent. */
  private tick(lateMs: number): boolean {
    // After a process pause, missed lease requests are not leader failures.
    if (lateMs >= PAUSE_TICKS * this.tickMs)
      for (const led of this.led.values()) led.onResumed(this.now)
    if (lateMs >= OVERLOAD_TICKS * this.tickMs) this.overloadEndMs = this.now + OVERLOAD_HOLD_MS
    const period = Math.floor(Math.round(this.now / this.tickMs) / TICKS_PER_LEASE_SYNC)
    // A check visits every shard, so it keeps its idle interval if the work that woke the ticker is done.
    const periods = this.hasWork ? 1 : IDLE_TICKS / TICKS_PER_LEASE_SYNC
    if (Math.floor(period / periods) !== Math.floor(this.checkedPeriod / periods)) {
      this.check()
      this.checkedPeriod = period
    }
    this.ranges.tick()
    this.resizer.tick()
    this.autoscaler.tick()
    this.pendingSplits.tick()
    return this.isBusy
  }

  private get hasWork(): boolean {
    return this.isBusy || this.sealed.waitingCount > 0
  }

  private get isBusy(): boolean {
    if (this.hasOverdueLease || this.options.shards.isElecting()) return true
    return this.ranges.isBusy || this.resizer.isBusy || this.sealed.size + this.unscanned.size > 0
  }

  private check(): void {
    const { shards, timing } = this.options
    for (let shard = 0; shard < shards.count; shard++) this.ledOf(shard)
    const changed = this.brokers.refresh(this.now)
    if (this.moves.absences.refresh(this.now) || changed) this.brokersChanged()
    const overdueMs = this.now - timing.leaseTtlMs / 2
    this.hasOverdueLease = false
    for (const led of this.led.values()) {
      if (!led.hasLeases) continue
      this.hasOverdueLease ||= led.hasLeaseOlderThan(overdueMs)
      // Leases must not expire while this coordinator is unable to renew them.
      if (!shards.holdsLease(led.shard)) led.onResumed(this.now)
      if (!led.expireLeases(this.now, timing)) continue
      this.rescan(led)
      timeoutCounter(this.options.ports.metrics)('lease')
    }
    this.scanShards()
    const onlyDrains = this.ranges.isDraining && this.moves.absences.lost.size === 0
    this.moves.tick(this.ranges.isSaturated || onlyDrains, this.isOverloaded)
    this.placer.tick()
  }

  private brokersChanged(): void {
    this.ticker.wake()
    this.ranges.brokersChanged()
    const before = this.failed
    this.failed = this.brokers.nodes().filter((node) => !this.brokers.conditionOf(node).isAlive)
    const isFailure = this.failed.some((node) => !before.includes(node))
    for (const led of this.led.values()) this.rescan(led, isFailure)
    this.moves.brokersChanged()
    for (const listener of this.brokerListeners) listener()
  }

  // Shards.

  /** The shard's coordinator state; undefined unless this broker leads it and has caught up. */
  private ledOf(shard: number): LedShard | undefined {
    const { shards } = this.options
    const term = shards.leads(shard)
    let led = this.led.get(shard)
    if (led?.term === term) return led
    if (led !== undefined) this.dropShard(led)
    if (term === undefined) return undefined
    const { topics } = shards.stateMachineOf(shard).state
    led = new LedShard({
      shard,
      term,
      topics: topics.values(),
      grantor: this.grantor,
      nowMs: this.now,
      rivalLeaseMs: shards.rivalLeaseMs(shard),
    })
    this.led.set(shard, led)
    this.rescan(led)
    return led
  }

  private dropShard(led: LedShard): void {
    this.led.delete(led.shard)
    this.grantor.onLeadershipLost(led.shard)
    this.unscanned.delete(led)
    this.ranges.drop(led)
    this.sealed.drop(led)
  }

  private ledOfTopic(topicId: TopicId): LedShard | undefined {
    return this.ledOf(shardOfTopic(topicId, this.options.shards.count))
  }

  private onMetadataChanged(changed: readonly TopicId[], shard: number): void {
    const led = this.ledOf(shard)
    if (led === undefined) return
    for (const topicId of changed) {
      const topic = ifPresent(this.options.metadata.topic(topicId))
      const old = led.onTopicChanged(topicId, topic, this.now)
      const before = old?.policy === topic?.policy ? old : undefined
      this.ranges.onTopicChanged(topicId, before)
      this.sealed.onTopicChanged(topicId)
      this.resizer.onTopicChanged(topicId)
      if (topic === undefined) this.sealed.dequeue(topicId)
      else this.scanTopic(led, topic, this.statusOf(led), before)
    }
    if (this.hasWork) this.ticker.wake()
  }

  // Scanning for unhealthy ranges.

  /** Starts the shard's fail-overs at once. The rest of the scan visits every segment, so it takes turns. */
  private rescan(led: LedShard, mayFailOver: boolean = true): void {
    this.ticker.wake()
    this.unscanned.add(led)
    const { topics } = this.options.shards.stateMachineOf(led.shard).state
    if (!mayFailOver || topics.size === 0) return
    const status = this.statusOf(led)
    for (const topic of topics.values()) {
      for (const { range, priority, isFailover } of findUnhealthyRanges(topic, status))
        if (isFailover) this.ranges.enqueue(led, { topicId: topic.topicId, range }, priority)
    }
  }

  private scanShards(): void {
    let left = SCANS_MAX
    let scanned = 0
    for (const led of this.unscanned) {
      if (left === 0 || scanned >= SCANNED_TOPICS_MAX) return
      this.unscanned.delete(led)
      const { topics } = this.options.shards.stateMachineOf(led.shard).state
      const status = this.statusOf(led)
      scanned += topics.size
      if (topics.size > 0) left--
      for (const topic of topics.values()) this.scanTopic(led, topic, status)
    }
  }

  private scanTopic(led: LedShard, topic: Topic, status: ClusterStatus, before?: Topic): void {
    const { topicId } = topic
    this.autoscaler.observe(topic)
    this.pendingSplits.observe(topic)
    this.moves.spreader.observe(topic, before)
    for (const { range, priority } of findUnhealthyRanges(topic, status, before)) {
      this.ranges.enqueue(led, { topicId, range }, priority)
    }
    this.sealed.dequeue(topicId, topic, before)
    for (const segment of findUnhealthySegments(topic, status, before))
      this.sealed.enqueue(led, segment)
  }

  private statusOf(led: LedShard): ClusterStatus {
    const { brokers } = this
    const conditions = new Map<NodeId, BrokerCondition>()
    return {
      ...brokers.view(),
      conditionOf: (node) => getOrAdd(conditions, node, () => brokers.conditionOf(node)),
      leaseExpired: (node) => led.isLeaseExpired(node),
      lost: (node) => this.moves.absences.lost.has(node),
      expectedBack: (node) => this.moves.absences.expectedBack.has(node),
      written: (key) => this.isWritten(key),
      isLazy: !this.options.trustsLeases(),
      healthy: brokers.healthy(),
    }
  }

  private onWorkMove({ handover, fromPermille, toPermille }: WorkMove): void {
    const { key, replicas, split, workPermille } = handover
    if (this.ledOfTopic(key.topicId) === undefined) return
    const figures = {
      leaderLoadPercent: fromPermille / 10,
      newLeaderLoadPercent: toPermille / 10,
      workPercent: workPermille / 10,
    }
    this.ticker.wake()
    if (split === undefined) this.placer.move(handover, figures)
    else this.autoscaler.splitForRelief(key, split.at, { side: split.side, replicas }, figures)
  }

  private isWritten(key: RangeKey): boolean {
    return this.load.rateOf(rangeId(key)) > 0
  }

  // Messages from replicas.

  receive(from: NodeId, message: Report): void {
    if (message.kind === 'lease-request') return this.leaseRequested(from, message)
    if (message.kind === 'work-move') return this.onWorkMove(message)
    if (message.kind === 'range-awaited') return this.onAwaited(message.key)
    const { key } = message
    const led = this.ledOfTopic(key.topicId)
    if (led === undefined) return
    if (message.kind === 'inspect-answer') {
      const { boot, answer } = message
      return this.sealed.notify(key, (reconciler, nowMs) =>
        reconciler.onInspectAnswer(from, answer, nowMs, boot),
      )
    }
    if (message.kind === 'partition-load') return this.autoscaler.onReport(key, message.written)
    this.ticker.wake()
    if (this.openSegment(key)?.segment !== key.segment || this.resizer.receive(message)) return
    switch (message.kind) {
      case 'give-end': {
        const { boot, given } = message
        this.ranges.enqueue(led, key, 'blocked', {
          name: `give-end ${from}`,
          segment: key.segment,
          deliver: (reconciler, nowMs) => reconciler.onLeaderEnd(from, boot, given, nowMs),
        })
        return
      }
      case 'fence-answer':
        return this.ranges.notify(key, (reconciler, nowMs) => {
          reconciler.onFenceAnswer(from, message.answer, nowMs)
        })
      case 'intact-count':
        return this.ranges.notify(key, (reconciler) => {
          reconciler.onIntactCount(from, message.boot, message.entries)
        })
      case 'stage-report':
        return this.ranges.notify(key, (reconciler, nowMs) => {
          reconciler.onStageReport(from, message.token, message.report, nowMs)
        })
    }
  }

  private onAwaited(key: RangeKey): void {
    const led = this.ledOfTopic(key.topicId)
    if (led === undefined || this.ranges.of(key)?.reconciler.isRolling === true) return
    this.ticker.wake()
    this.ranges.enqueue(led, key, 'blocked')
  }

  private openSegment({ topicId, range }: RangeKey): Segment | undefined {
    const topic = ifPresent(this.options.metadata.topic(topicId))
    const found = topic && rangeByNumber(topic, range)
    return found && openOf(found)
  }

  // Leases.

  private leaseRequested(from: NodeId, request: LeaseRequest): void {
    const { shards, ports } = this.options
    const { boot, seq, oldestSyncMs } = request
    const withheld = this.ranges.withheldFrom(from)
    // An unreachable leader would never receive its lease, and so takes no writes. Its lease is not
    // renewed, so that it expires here too and the leader is replaced.
    const isRefused = withheld.length > WITHHELD_MAX || this.options.isUnreachable(from)
    const grantable = isRefused ? [] : request.shards.filter((at) => this.canGrant(from, at))
    const grantRequest = { from, boot, oldestSyncMs, shards: grantable.map(({ shard }) => shard) }
    const { shards: confirmed, stuck } = this.grantor.request(grantRequest, this.now)
    if (!stuck) this.stuck.delete(from)
    else if (!this.stuck.has(from)) {
      this.stuck.add(from)
      ports.log.warn('withholding leases from a broker: its disk is stuck', {
        node: from,
        oldestSyncMs,
      })
    }
    const answer = confirmed.map((shard) => ({ shard, index: shards.leaseIndex(from, shard) }))
    this.send(from, { kind: 'lease-answer', seq, shards: answer, withheld })
    this.ranges.onLeaseRequested(new Set(confirmed), from, boot)
    this.onStatusReport(from, request)
  }

  /** Whether this broker holds the shard's Raft lease, and both brokers have caught up. */
  private canGrant(node: NodeId, { shard, index }: ShardAt): boolean {
    const { shards, timing, ports } = this.options
    const led = shard < shards.count ? this.ledOf(shard) : undefined
    if (led === undefined || !shards.holdsLease(shard)) return false
    const latest = shards.leaseIndex(node, shard)
    const lag = led.metadataLag.check(node, index, latest, this.now, timing.leaseTtlMs)
    if (lag === 'detected') {
      timeoutCounter(ports.metrics)('metadata_lag')
      ports.log.warn('withholding a lease from a broker: its metadata lags', { node, shard })
    }
    return lag === 'none'
  }

  onOwnStop(): void {
    if (this.brokers.markStopping(this.options.nodeId, this.options.boot)) this.brokersChanged()
  }

  private onStatusReport(from: NodeId, { boot, stopping, diskFull, unfit }: LeaseRequest): void {
    this.brokers.markRecovered(from, boot)
    // A stopping broker is also replaced as a follower, or leaders would time out on its acks.
    const stops = stopping && this.brokers.markStopping(from, boot)
    if (this.brokers.setDiskFull(from, diskFull, this.now) || stops) this.brokersChanged()
    for (const { key, why, waited } of unfit) {
      const led = this.ledOfTopic(key.topicId)
      if (led === undefined || this.openSegment(key)?.segment !== key.segment) continue
      this.ticker.wake()
      this.ranges.enqueue(led, key, waited ? 'blocked' : 'follower', {
        name: `unfit ${from}`,
        segment: key.segment,
        deliver: (reconciler) => reconciler.onReplicaUnfit(from, boot, why),
      })
    }
  }
}

/**
 * Operator override, like an unclean leader election: ends a stuck segment when no replica is known
 * to be complete. A dry run reports what each replica holds, to help estimate the loss.
 * An undefined `end` makes this a dry run. Throws END_NOT_FORCED.
 */
function forceEnd(
  reconcilers: RangeReconcileQueue,
  key: SegmentKey,
  end: number | undefined,
  wallMs: number,
): Forceable {
  const { segment } = key
  const task = reconcilers.of(key)
  const known = task?.open.segment === segment ? task.reconciler.forceable : undefined
  if (task === undefined || known === undefined) {
    const what = `segment ${segment} of range ${key.range}`
    const reason = task?.reconciler.fault
    const message =
      reason === undefined
        ? `${what} is not known to be stuck; the shard leader may still be waiting for its replicas`
        : `${what} cannot be ended by force: ${reason}`
    throw new EastGuardError('END_NOT_FORCED', message)
  }
  if (end === undefined) return known
  let refused: string | undefined
  const gap = gapLength(wallMs - task.open.openedAtMs)
  reconcilers.notify(key, (reconciler) => {
    refused = reconciler.force({ end, gap })
  })
  if (refused === undefined) return known
  throw new EastGuardError(
    'END_NOT_FORCED',
    `segment ${segment} cannot be ended at ${end}: ${refused}`,
  )
}
