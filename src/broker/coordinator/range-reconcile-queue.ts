// Work queue of active ranges. A RangeReconciler is created on demand and dropped when idle.
//
//   event ──> waiting, by priority ──free slot──> rolling or watching ──healthy──> idle ──> dropped
//
// A broker's failure affects all its segments, so concurrency is bounded and ranges with blocked
// producers go first. Senders retry, so a waiting range keeps only the latest event of each name.
// Events drive a roll. A tick visits a bounded number of ranges, least recently stepped first.

import { assert } from '../../base/assert.ts'
import { toHex } from '../../base/bytes.ts'
import { rangeByNumber } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { RangeReconciler } from '../../core/segment/range-reconciler.ts'
import type {
  OpenCandidates,
  ReconcilerEffect,
  ReconcilerView,
} from '../../core/segment/reconciler-types.ts'
import { RollLimits } from '../../core/segment/roll-limits.ts'
import { IdlePacer, RestorePacer, SerialRolls } from '../../core/segment/roll-pacers.ts'
import type { RollReason } from '../../core/segment/roll-requester.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { isScheduleLog } from '../../model/topic/name.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Random } from '../../ports/random.ts'
import { changedRangeNumbers } from '../metadata/changed-segments.ts'
import type { LedShard } from './led-shard.ts'
import { LOAD_SAMPLE_MS, RECONCILER_LINGER_MS } from './timings.ts'
import type { RangeAlert } from './types.ts'
import { type Priority, WaitingRanges } from './waiting-ranges.ts'

/** Work is admitted while the rolls in progress take less than this share of the limit. */
const LIMIT_SHARES: Readonly<Record<Exclude<Priority, 'drain'>, number>> = {
  blocked: 1,
  written: 3 / 4,
  leader: 3 / 4,
  follower: 1 / 4,
  idle: 0,
  dormant: 0,
  routine: 1 / 8,
  'restore-written': 0,
  restore: 0,
}
/** Nothing waits for a drain, and concurrent rolls prolong each other's pause of the producers. */
const DRAIN_ROLLS_MAX = 3
/** Other work is admitted while fewer rolls are in progress. Stuck rolls do not count. */
const ROLLS_MIN = 16
/** Reconcilers stepped per tick for their time-outs, with a roll in progress and without. */
const ROLL_CHECKS_MAX = 32
const CHECKS_MAX = 8
const IDLE_MAX = 256
const TOKEN_BYTES = 16

export type RangeKey = Pick<SegmentKey, 'topicId' | 'range'>

/** An event for a range's reconciler, delivered now or when the reconciler starts. */
export interface RangeEvent {
  /** Deduplication key: a later event replaces a queued one with the same name. */
  readonly name: string
  /** The event is dropped if the range has left this segment by then. */
  readonly segment: number
  /** Returns false if the event repeats an earlier one. */
  deliver(reconciler: RangeReconciler, nowMs: number): boolean
}

interface QueuedTask {
  readonly led: LedShard
  readonly key: RangeKey
  readonly events: Map<string, RangeEvent>
}

export interface RangeTask {
  readonly led: LedShard
  readonly key: RangeKey
  readonly topicName: string
  readonly reconciler: RangeReconciler
  readonly candidates: OpenCandidates
  open: Segment
  /** When the reconciler became idle; undefined while it has work. */
  idleMs: number | undefined
}

export interface RangeReconcileQueueOptions {
  readonly clock: Clock
  readonly random: Random
  readonly timing: SegmentTiming
  readonly drainTimeoutMs: number
  readonly trustsLeases: () => boolean
  topic(topicId: TopicId): Topic | undefined
  /** Placement candidates for the range. */
  candidatesOf(range: string): OpenCandidates
  /** Whether the range was written recently, as far as load reports tell. */
  isWritten(key: RangeKey): boolean
  /** Whether a staging that moves this many bytes goes to the replicas' staging logs. */
  sharesSyncs(bytes: number): boolean
  /** Whether this broker's event loop has stalled recently. */
  isOverloaded(): boolean
  perform(task: RangeTask, effect: ReconcilerEffect): void
}

export class RangeReconcileQueue {
  private readonly options: RangeReconcileQueueOptions
  private readonly tasks = new Map<TopicId, Map<number, RangeTask>>()
  private count = 0
  private readonly waiting = new WaitingRanges<QueuedTask>()
  /** Ranges with a roll in progress, which count against the concurrency limit. */
  private readonly rolling = new Set<RangeTask>()
  private readonly drainRolls = new Set<RangeTask>()
  /** Ranges that wait for brokers or for time to pass, least recently stepped first. */
  private readonly watching = new Set<RangeTask>()
  /** Longest idle first. */
  private readonly idle = new Set<RangeTask>()
  private readonly fenced = new Set<RangeTask>()
  private readonly faulty = new Set<RangeTask>()
  /** The faulty ranges, without those that only lack a replica: the metadata shows that. */
  private readonly alerting = new Set<RangeTask>()
  private readonly leaseRequestedMs = new Map<NodeId, number>()
  private readonly staging = new Set<RangeTask>()
  /** Rolls that the staging limit holds back, oldest first. */
  private readonly awaitingStage = new Set<RangeTask>()
  /** The range whose turn it is to regain a replica, while it is stepped. */
  private restoring: RangeTask | undefined
  private readonly restorePacer = new RestorePacer()
  private readonly idlePacer: IdlePacer
  private readonly serialRolls: SerialRolls
  private lastSerialRoll: RangeTask | undefined
  /** The written ranges of a stopping broker that wait for that roll, oldest first. */
  private readonly awaitingTurn = new Set<RangeTask>()
  /** Whether the staging limit held back the reconciler that is being stepped. */
  private isStageDenied = false
  private filling = false
  private readonly limits: RollLimits
  private stepping: RangeTask | undefined

  constructor(options: RangeReconcileQueueOptions) {
    this.options = options
    this.serialRolls = new SerialRolls(options.drainTimeoutMs)
    this.idlePacer = new IdlePacer(options.timing.repairDelayMs)
    this.limits = new RollLimits(options.timing)
  }

  get isBusy(): boolean {
    return this.rolling.size + this.watching.size + this.waiting.size > 0
  }

  /** Whether so many rolls are in progress that background work should yield to them. */
  get isSaturated(): boolean {
    return !this.admits('follower')
  }

  get isDraining(): boolean {
    return this.drainRolls.size > 0
  }

  get size(): number {
    return this.count
  }

  get faultyCount(): number {
    return this.faulty.size
  }

  get waitingCount(): number {
    return this.waiting.size
  }

  /** Queues a range for reconciliation, starting immediately if a slot is free. */
  enqueue(led: LedShard, key: RangeKey, priority: Priority, event?: RangeEvent): void {
    const task = this.of(key)
    if (task?.reconciler.isEnding === true) {
      const isNew = event?.deliver(task.reconciler, this.now) ?? true
      if (isNew || !this.rolling.has(task)) this.step(task)
    } else {
      // A range has a reconciler if it was asked for just before its broker was found to be down.
      this.wait(led, key, isLazy(priority) && task !== undefined ? 'leader' : priority, event)
    }
    this.fill()
  }

  /** Delivers an event if the range has a reconciler; otherwise drops it. */
  notify(key: RangeKey, deliver: (reconciler: RangeReconciler, nowMs: number) => void): void {
    const task = this.of(key)
    if (task === undefined) return
    deliver(task.reconciler, this.now)
    this.step(task)
    this.fill()
  }

  /** The range's running task, if any. */
  of({ topicId, range }: RangeKey): RangeTask | undefined {
    return this.tasks.get(topicId)?.get(range)
  }

  /** The fenced segments that the broker leads, whose leases must not be renewed. */
  withheldFrom(leader: NodeId): readonly SegmentKey[] {
    const withheld: SegmentKey[] = []
    for (const { reconciler, key, open } of this.fenced) {
      if (reconciler.isLeaseWithheld && open.replicas[0] === leader) {
        withheld.push({ ...key, segment: open.segment })
      }
    }
    return withheld
  }

  /** Tells the rolls in progress in the confirmed `shards` under which boot their leader leads. */
  onLeaseRequested(shards: ReadonlySet<number>, leader: NodeId, boot: number): void {
    const { now } = this
    this.leaseRequestedMs.set(leader, now)
    for (const { led, reconciler } of this.rolling) {
      if (shards.has(led.shard)) reconciler.onLeaseConfirmed(leader, now, boot)
    }
  }

  /** Updates the reconcilers of the ranges that differ from `before`, or else all of the topic. */
  onTopicChanged(topicId: TopicId, before: Topic | undefined): void {
    const ranges =
      before === undefined
        ? Array.from(this.tasks.get(topicId)?.keys() ?? [])
        : changedRangeNumbers(this.options.topic(topicId), before)
    for (const range of ranges) {
      const task = this.of({ topicId, range })
      if (task === undefined) continue
      const view = this.viewOf(task.key)
      if (view === undefined) {
        this.forget(task)
        continue
      }
      task.open = view.segment
      task.reconciler.onMetadataApplied(view, this.now)
      this.step(task)
    }
    this.fill()
  }

  /** Drops all work for a shard whose leadership term has ended. */
  drop(led: LedShard): void {
    for (const ranges of this.tasks.values()) {
      for (const task of ranges.values()) if (task.led === led) this.forget(task)
    }
    this.waiting.deleteWhere((waiting) => waiting.led === led)
  }

  /** Re-evaluates the rolls in progress. The caller's scan finds the other affected ranges. */
  brokersChanged(): void {
    for (const task of Array.from(this.rolling)) this.step(task)
  }

  tick(): void {
    for (const task of this.idle) {
      if (this.idle.size <= IDLE_MAX && this.now - (task.idleMs ?? 0) < RECONCILER_LINGER_MS) break
      this.forget(task)
    }
    const due = [...first(this.rolling, ROLL_CHECKS_MAX), ...first(this.watching, CHECKS_MAX)]
    for (const task of due) this.step(task)
    this.fill()
  }

  alerts(): readonly RangeAlert[] {
    const alerts: RangeAlert[] = []
    for (const { reconciler, key, open } of this.alerting) {
      const text = reconciler.fault
      if (text === undefined) continue
      const stuck = reconciler.forceable !== undefined
      alerts.push({ key: { ...key, segment: open.segment }, text, stuck })
    }
    return alerts
  }

  private forget(task: RangeTask): void {
    const { topicId, range } = task.key
    const ranges = this.tasks.get(topicId)
    if (ranges?.delete(range) === true) this.count--
    if (ranges?.size === 0) this.tasks.delete(topicId)
    const { rolling, watching, idle, fenced, faulty, alerting, staging, awaitingStage } = this
    for (const set of [rolling, watching, idle, fenced, faulty, alerting, staging, awaitingStage])
      set.delete(task)
    this.onRollEnded(task)
  }

  private onRollEnded(task: RangeTask): void {
    this.drainRolls.delete(task)
    if (task !== this.lastSerialRoll) return
    this.lastSerialRoll = undefined
    this.serialRolls.onEnded(this.now)
  }

  private get now(): number {
    return this.options.clock.monotonic()
  }

  private viewOf({
    topicId,
    range,
  }: RangeKey): (ReconcilerView & { segment: Segment }) | undefined {
    const topic = this.options.topic(topicId)
    const found = topic && rangeByNumber(topic, range)
    const segment = found?.segments.at(-1)
    if (topic === undefined || segment?.state !== 'open') return undefined
    const { replicationFactor, minInsyncReplicas } = topic.policy
    const trustsLease = this.options.trustsLeases() || segment.leaderAcks === true
    return {
      topicId,
      range,
      segment,
      policy: { replicationFactor, minInsyncReplicas },
      trustsLease,
      keepsReplicas: isScheduleLog(topic.name),
    }
  }

  private wait(led: LedShard, key: RangeKey, priority: Priority, event?: RangeEvent): void {
    const text = textOf(key)
    const waiting = this.waiting.get(text) ?? { led, key, events: new Map() }
    if (event !== undefined) waiting.events.set(event.name, event)
    this.waiting.add(text, priority, waiting)
  }

  /** Gives free slots to the rolls and ranges that wait for them. */
  private fill(): void {
    if (this.filling || this.stepping !== undefined) return
    this.filling = true
    try {
      for (const task of this.awaitingStage) {
        if (!this.hasStagingSlot) break
        this.step(task)
      }
      for (const task of Array.from(this.awaitingTurn)) {
        if (!this.admitsSerialRoll()) break
        this.awaitingTurn.delete(task)
        this.step(task)
      }
      for (;;) {
        const next = this.waiting.take((priority) => this.admits(priority))
        if (next === undefined) break
        this.begin(next.item, next.priority)
      }
    } finally {
      this.filling = false
    }
  }

  private admits(priority: Priority): boolean {
    if (priority === 'drain')
      return this.drainRolls.size < DRAIN_ROLLS_MAX && this.admits('routine')
    if (isLazy(priority) && !this.idlePacer.admits(this.now)) return false
    if (priority === 'restore-written' && !this.admitsSerialRoll()) return false
    if (isRestore(priority) && !this.restorePacer.admits(priority === 'restore-written', this.now))
      return false
    return this.rolling.size < Math.max(ROLLS_MIN, this.limits.rolls.count * LIMIT_SHARES[priority])
  }

  private begin({ led, key, events }: QueuedTask, priority: Priority): void {
    const task = this.of(key) ?? this.create(led, key)
    if (task === undefined) return
    task.reconciler.updateBrokers(task.candidates)
    for (const event of events.values()) {
      if (event.segment === task.open.segment) event.deliver(task.reconciler, this.now)
    }
    if (isRestore(priority)) this.restoring = task
    this.step(task)
    if (isLazy(priority)) this.idlePacer.onStarted(this.waiting.countOf('idle'), this.now)
    this.restoring = undefined
  }

  private create(led: LedShard, key: RangeKey): RangeTask | undefined {
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return undefined
    const { timing, random } = this.options
    const reconciler = new RangeReconciler({
      view,
      timing,
      confirmedMs: led.confirmedMs(leaderOf(view.segment)),
      rivalGrantsEndMs: led.rivalGrantsEndMs,
      token: () => toHex(random.bytes(TOKEN_BYTES)),
      mayAsk: (reason) => this.mayAsk(task, reason),
      mayStage: () => this.mayStage(),
      onStagingEnd: (ms, bytes) => this.onStagingEnd(ms, bytes),
    })
    const task: RangeTask = {
      led,
      key: { topicId: key.topicId, range: key.range },
      topicName: topic.name,
      reconciler,
      candidates: this.options.candidatesOf(textOf(key)),
      open: view.segment,
      idleMs: undefined,
    }
    const ranges = this.tasks.get(key.topicId) ?? new Map<number, RangeTask>()
    this.tasks.set(key.topicId, ranges.set(key.range, task))
    this.count++
    return task
  }

  /** A draining or returning broker affects all its ranges, so those rolls queue again and are paced. */
  private mayAsk(task: RangeTask, { why, urgent, awaited }: RollReason): boolean {
    const isWritten = this.options.isWritten(task.key)
    if (urgent || why === 'degraded') return this.admits('leader')
    if (awaited === true) {
      if (!this.admits('leader')) return false
      const isHeld = isWritten && !this.admitsSerialRoll()
      include(this.awaitingTurn, task, isHeld)
      if (isWritten && !isHeld) this.onSerialRoll(task)
      return !isHeld
    }
    if (why === 'drained') {
      if (this.admits('drain')) this.drainRolls.add(task)
      else this.wait(task.led, task.key, 'drain')
      return this.drainRolls.has(task)
    }
    // A new coordinator learns which ranges are written only from the next load reports.
    const mayBeWritten = isWritten || this.now - task.led.sinceMs < LOAD_SAMPLE_MS
    if (this.restoring !== task) {
      this.wait(task.led, task.key, mayBeWritten ? 'restore-written' : 'restore')
      return false
    }
    this.restorePacer.onStarted(
      mayBeWritten,
      this.options.isOverloaded(),
      this.now,
      this.waiting.size,
    )
    if (mayBeWritten) this.onSerialRoll(task)
    return true
  }

  private admitsSerialRoll(): boolean {
    return this.serialRolls.admits(Math.max(this.waiting.size, this.watching.size), this.now)
  }

  private onSerialRoll(task: RangeTask): void {
    this.lastSerialRoll = task
    this.serialRolls.onStarted(this.now)
  }

  private onStagingEnd(ms: number, bytes: number): void {
    const isSmall = this.options.sharesSyncs(bytes)
    this.limits.recordStaging(ms, isSmall)
  }

  private get hasStagingSlot(): boolean {
    return this.staging.size < this.limits.stagings.count
  }

  private mayStage(): boolean {
    this.isStageDenied = !this.hasStagingSlot
    return !this.isStageDenied
  }

  private step(task: RangeTask): void {
    // An effect may synchronously cause another event; do not step re-entrantly.
    if (this.stepping === task || this.of(task.key) !== task) return
    const outer = this.stepping
    this.stepping = task
    try {
      const { reconciler, led, open } = task
      // Before any decision, because a fence must count from the lease's latest confirmation.
      reconciler.onLeaseConfirmed(leaderOf(open), led.confirmedMs(leaderOf(open)))
      reconciler.onLeaseRequested(this.leaseRequestedMs.get(leaderOf(open)) ?? -Infinity)
      this.isStageDenied = false
      const effects = reconciler.tick(this.now)
      this.index(task)
      for (const effect of effects) this.options.perform(task, effect)
    } finally {
      this.stepping = outer
    }
  }

  private lacksReplica({ key, open }: RangeTask): boolean {
    return open.replicas.length < (this.options.topic(key.topicId)?.policy.replicationFactor ?? 0)
  }

  /** Files the task under the state that its reconciler has just reached. */
  private index(task: RangeTask): void {
    const { isRolling, isStaging, isLeaseWithheld, isEnding, fault } = task.reconciler
    // An expiry is reported once, and a segment that opened shortly before it has a later deadline.
    const idle = task.reconciler.idle && !task.led.isLeaseExpired(leaderOf(task.open))
    task.idleMs = idle ? (task.idleMs ?? this.now) : undefined
    include(this.idle, task, idle)
    include(this.staging, task, isStaging)
    include(this.awaitingStage, task, this.isStageDenied)
    include(this.fenced, task, isLeaseWithheld)
    include(this.faulty, task, fault !== undefined)
    include(this.alerting, task, fault !== undefined && (isEnding || !this.lacksReplica(task)))
    this.rolling.delete(task)
    this.watching.delete(task)
    if (isRolling) this.rolling.add(task)
    else this.onRollEnded(task)
    if (idle || isRolling) return
    // A queued range is stepped when its turn comes.
    if (isEnding || this.waiting.get(textOf(task.key)) === undefined) this.watching.add(task)
  }
}

function first(tasks: ReadonlySet<RangeTask>, count: number): readonly RangeTask[] {
  const found: RangeTask[] = []
  for (const task of tasks) if (found.push(task) === count) break
  return found
}

function include(set: Set<RangeTask>, task: RangeTask, isMember: boolean): void {
  if (isMember) set.add(task)
  else set.delete(task)
}

function isLazy(priority: Priority): boolean {
  return priority === 'idle' || priority === 'dormant'
}

function isRestore(priority: Priority): boolean {
  return priority === 'restore' || priority === 'restore-written'
}

function leaderOf({ replicas: [leader] }: Segment): NodeId {
  assert(leader !== undefined, 'an open segment has a leader')
  return leader
}

function textOf({ topicId, range }: RangeKey): string {
  return `${topicId}/${range}`
}
