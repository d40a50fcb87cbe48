// Work queue of active ranges. A RangeReconciler is created on demand and dropped when idle.
//
//   event ──> waiting (urgent or not) ──free slot──> reconciling ──healthy──> idle ──> dropped
//
// A broker restart affects all its segments, so concurrency is bounded and ranges with blocked
// producers go first. Senders retry, so a waiting range keeps only the latest event of each name.

import { assert } from '../../base/assert.ts'
import { toHex } from '../../base/bytes.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import { RangeReconciler } from '../../core/segment/range-reconciler.ts'
import type {
  Candidates,
  ReconcilerEffect,
  ReconcilerView,
} from '../../core/segment/reconciler-types.ts'
import { StagingLimiter } from '../../core/segment/staging-limiter.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { TopicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Random } from '../../ports/random.ts'
import type { LedShard } from './led-shard.ts'
import type { RangeAlert } from './types.ts'

/** Limits on concurrent rolls for admitting urgent and other work. Stuck rolls do not count. */
const ROLLS_MAX = 64
const NON_URGENT_ROLLS_MAX = 16
/** Reconcilers stepped per tick, in addition to those with a roll in progress. */
const CHECKS_MAX = 64
/** How long an idle reconciler is kept, to preserve its history of the leader. */
const LINGER_MS = 15_000
const TOKEN_BYTES = 16

export type RangeKey = Pick<SegmentKey, 'topicId' | 'range'>

/** An event for a range's reconciler, delivered now or when the reconciler starts. */
export interface RangeEvent {
  /** Deduplication key: a later event replaces a queued one with the same name. */
  readonly name: string
  deliver(reconciler: RangeReconciler, nowMs: number): void
}

interface QueuedTask {
  readonly led: LedShard
  readonly key: RangeKey
  urgent: boolean
  readonly events: Map<string, RangeEvent>
}

export interface RangeTask {
  readonly led: LedShard
  readonly key: RangeKey
  readonly topicName: string
  readonly reconciler: RangeReconciler
  readonly candidates: Candidates
  open: Segment
  /** When the reconciler became idle; undefined while it has work. */
  idleMs: number | undefined
}

export interface RangeReconcileQueueOptions {
  readonly clock: Clock
  readonly random: Random
  readonly timing: SegmentTiming
  topic(topicId: TopicId): Topic | undefined
  /** Placement candidates for the range. */
  candidatesOf(range: string): Candidates
  perform(task: RangeTask, effect: ReconcilerEffect): void
}

export class RangeReconcileQueue {
  private readonly options: RangeReconcileQueueOptions
  private readonly running = new Map<string, RangeTask>()
  private readonly waiting = new Map<string, QueuedTask>()
  /** Ranges with a roll in progress, which count against the concurrency limit. */
  private readonly ending = new Set<RangeTask>()
  private readonly stagingLimiter: StagingLimiter
  private stepping: RangeTask | undefined

  constructor(options: RangeReconcileQueueOptions) {
    this.options = options
    this.stagingLimiter = new StagingLimiter(options.timing)
  }

  get isBusy(): boolean {
    for (const { idleMs } of this.running.values()) if (idleMs === undefined) return true
    return this.waiting.size > 0
  }

  get size(): number {
    return this.running.size
  }

  get waitingCount(): number {
    return this.waiting.size
  }

  /** Queues a range for reconciliation, starting immediately if a slot is free. */
  enqueue(led: LedShard, key: RangeKey, urgent: boolean, event?: RangeEvent): void {
    const text = textOf(key)
    const task = this.running.get(text)
    if (task !== undefined) {
      if (event !== undefined) event.deliver(task.reconciler, this.now)
      else task.reconciler.updateBrokers(task.candidates)
      this.step(task)
      return
    }
    const waiting = this.waiting.get(text) ?? { led, key, urgent, events: new Map() }
    waiting.urgent ||= urgent
    if (event !== undefined) waiting.events.set(event.name, event)
    this.waiting.set(text, waiting)
    this.fill()
  }

  /** Delivers an event if the range has a reconciler; otherwise drops it. */
  notify(key: RangeKey, deliver: (reconciler: RangeReconciler, nowMs: number) => void): void {
    const task = this.running.get(textOf(key))
    if (task === undefined) return
    deliver(task.reconciler, this.now)
    this.step(task)
  }

  /** The range's running task, if any. */
  of(key: RangeKey): RangeTask | undefined {
    return this.running.get(textOf(key))
  }

  all(): Iterable<RangeTask> {
    return this.running.values()
  }

  /** Updates the reconcilers of a changed or deleted topic. */
  onTopicChanged(topicId: TopicId): void {
    for (const task of Array.from(this.running.values())) {
      if (task.key.topicId !== topicId) continue
      const view = this.viewOf(task.key)
      if (view === undefined) {
        this.forget(task)
        continue
      }
      task.open = view.segment
      task.reconciler.onMetadataApplied(view, this.now)
      this.step(task)
    }
  }

  /** Drops all work for a shard whose leadership term has ended. */
  drop(led: LedShard): void {
    for (const task of Array.from(this.running.values())) if (task.led === led) this.forget(task)
    for (const [text, waiting] of this.waiting) if (waiting.led === led) this.waiting.delete(text)
  }

  /** Re-evaluates all reconcilers after a change in broker status. */
  brokersChanged(): void {
    for (const task of Array.from(this.running.values())) {
      task.reconciler.updateBrokers(task.candidates)
      this.step(task)
    }
  }

  tick(): void {
    let checks = 0
    for (const task of Array.from(this.running.values())) {
      if (task.idleMs !== undefined) {
        if (this.now - task.idleMs >= LINGER_MS) this.forget(task)
      } else if (this.ending.has(task)) this.step(task)
      else if (checks++ < CHECKS_MAX) {
        // Move to the back of the map, for round robin.
        const text = textOf(task.key)
        this.running.delete(text)
        this.running.set(text, task)
        this.step(task)
      }
    }
    this.fill()
  }

  private forget(task: RangeTask): void {
    this.running.delete(textOf(task.key))
    this.ending.delete(task)
  }

  alerts(): readonly RangeAlert[] {
    const alerts: RangeAlert[] = []
    for (const { reconciler, key, open } of this.running.values()) {
      const text = reconciler.fault
      if (text === undefined) continue
      const stuck = reconciler.forceable !== undefined
      alerts.push({ key: { ...key, segment: open.segment }, text, stuck })
    }
    return alerts
  }

  private get now(): number {
    return this.options.clock.monotonic()
  }

  private viewOf({
    topicId,
    range,
  }: RangeKey): (ReconcilerView & { segment: Segment }) | undefined {
    const topic = this.options.topic(topicId)
    const found = topic?.active.find((other) => other.range === range)
    const segment = found?.segments.at(-1)
    if (topic === undefined || segment?.state !== 'open') return undefined
    const { replicationFactor, minInsyncReplicas } = topic.policy
    return { topicId, range, segment, policy: { replicationFactor, minInsyncReplicas } }
  }

  private fill(): void {
    for (const urgent of [true, false]) {
      for (const [text, waiting] of this.waiting) {
        if (!this.canRoll(urgent)) break
        if (waiting.urgent !== urgent) continue
        this.waiting.delete(text)
        this.begin(text, waiting)
      }
    }
  }

  /** Whether another roll may start. Stuck ranges do not hold a slot. */
  private canRoll(urgent: boolean): boolean {
    return this.ending.size < (urgent ? ROLLS_MAX : NON_URGENT_ROLLS_MAX)
  }

  private begin(text: string, { led, key, events }: QueuedTask): void {
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return
    const { timing, random } = this.options
    const candidates = this.options.candidatesOf(text)
    const nowMs = this.now
    const [leader] = view.segment.replicas
    assert(leader !== undefined, 'an open segment has a leader')
    const reconciler = new RangeReconciler({
      view,
      timing,
      confirmedMs: led.confirmedMs(leader),
      token: () => toHex(random.bytes(TOKEN_BYTES)),
      mayAsk: (urgent) => this.canRoll(urgent),
      mayStage: () => this.mayStage(),
      onStagingEnd: (ms) => this.stagingLimiter.recordDuration(ms),
    })
    const task: RangeTask = {
      led,
      key,
      topicName: topic.name,
      reconciler,
      candidates,
      open: view.segment,
      idleMs: undefined,
    }
    this.running.set(text, task)
    reconciler.updateBrokers(candidates)
    for (const event of events.values()) event.deliver(reconciler, nowMs)
    this.step(task)
  }

  private mayStage(): boolean {
    let stages = 0
    for (const { reconciler } of this.ending) if (reconciler.isStaging) stages++
    return stages < this.stagingLimiter.count
  }

  private step(task: RangeTask): void {
    // An effect may synchronously cause another event; do not step re-entrantly.
    if (this.stepping === task) return
    const outer = this.stepping
    this.stepping = task
    try {
      for (const effect of task.reconciler.tick(this.now)) this.options.perform(task, effect)
    } finally {
      this.stepping = outer
    }
    task.idleMs = task.reconciler.idle ? (task.idleMs ?? this.now) : undefined
    if (task.reconciler.isRolling && this.of(task.key) === task) this.ending.add(task)
    else this.ending.delete(task)
  }
}

function textOf({ topicId, range }: RangeKey): string {
  return `${topicId}/${range}`
}
