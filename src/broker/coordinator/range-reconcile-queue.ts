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
  deliver(care: RangeReconciler, nowMs: number): void
}

interface Waiting {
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
  perform(one: RangeTask, effect: ReconcilerEffect): void
}

export class RangeReconcileQueue {
  private readonly options: RangeReconcileQueueOptions
  private readonly running = new Map<string, RangeTask>()
  private readonly waiting = new Map<string, Waiting>()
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
    const one = this.running.get(text)
    if (one !== undefined) {
      if (event !== undefined) event.deliver(one.reconciler, this.now)
      else one.reconciler.updateBrokers(one.candidates)
      this.step(one)
      return
    }
    const waiting = this.waiting.get(text) ?? { led, key, urgent, events: new Map() }
    waiting.urgent ||= urgent
    if (event !== undefined) waiting.events.set(event.name, event)
    this.waiting.set(text, waiting)
    this.fill()
  }

  /** Delivers an event if the range has a reconciler; otherwise drops it. */
  notify(key: RangeKey, tell: (care: RangeReconciler, nowMs: number) => void): void {
    const one = this.running.get(textOf(key))
    if (one === undefined) return
    tell(one.reconciler, this.now)
    this.step(one)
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
    for (const one of Array.from(this.running.values())) {
      if (one.key.topicId !== topicId) continue
      const view = this.viewOf(one.key)
      if (view === undefined) {
        this.forget(one)
        continue
      }
      one.open = view.segment
      one.reconciler.onMetadataApplied(view, this.now)
      this.step(one)
    }
  }

  /** Drops all work for a shard whose leadership term has ended. */
  drop(led: LedShard): void {
    for (const one of Array.from(this.running.values())) if (one.led === led) this.forget(one)
    for (const [text, one] of this.waiting) if (one.led === led) this.waiting.delete(text)
  }

  /** Re-evaluates all reconcilers after a change in broker status. */
  brokersChanged(): void {
    for (const one of Array.from(this.running.values())) {
      one.reconciler.updateBrokers(one.candidates)
      this.step(one)
    }
  }

  tick(): void {
    let looks = 0
    for (const one of Array.from(this.running.values())) {
      if (one.idleMs !== undefined) {
        if (this.now - one.idleMs >= LINGER_MS) this.forget(one)
      } else if (this.ending.has(one)) this.step(one)
      else if (looks++ < CHECKS_MAX) {
        // Move to the back of the map, for round robin.
        const text = textOf(one.key)
        this.running.delete(text)
        this.running.set(text, one)
        this.step(one)
      }
    }
    this.fill()
  }

  private forget(one: RangeTask): void {
    this.running.delete(textOf(one.key))
    this.ending.delete(one)
  }

  alerts(): readonly RangeAlert[] {
    const troubles: RangeAlert[] = []
    for (const { reconciler: care, key, open } of this.running.values()) {
      const text = care.trouble
      if (text === undefined) continue
      const stuck = care.forceable !== undefined
      troubles.push({ key: { ...key, segment: open.segment }, text, stuck })
    }
    return troubles
  }

  private get now(): number {
    return this.options.clock.monotonic()
  }

  private viewOf({
    topicId,
    range,
  }: RangeKey): (ReconcilerView & { segment: Segment }) | undefined {
    const topic = this.options.topic(topicId)
    const found = topic?.active.find((one) => one.range === range)
    const segment = found?.segments.at(-1)
    if (topic === undefined || segment?.state !== 'open') return undefined
    const { replicationFactor, minInsyncReplicas } = topic.policy
    return { topicId, range, segment, policy: { replicationFactor, minInsyncReplicas } }
  }

  private fill(): void {
    for (const urgent of [true, false]) {
      for (const [text, one] of this.waiting) {
        if (!this.canRoll(urgent)) break
        if (one.urgent !== urgent) continue
        this.waiting.delete(text)
        this.begin(text, one)
      }
    }
  }

  /** Whether another roll may start. Stuck ranges do not hold a slot. */
  private canRoll(urgent: boolean): boolean {
    return this.ending.size < (urgent ? ROLLS_MAX : NON_URGENT_ROLLS_MAX)
  }

  private begin(text: string, { led, key, events }: Waiting): void {
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return
    const { timing, random } = this.options
    const candidates = this.options.candidatesOf(text)
    const nowMs = this.now
    const [leader] = view.segment.replicas
    assert(leader !== undefined, 'an open segment has a leader')
    const care = new RangeReconciler({
      view,
      timing,
      confirmedMs: led.confirmedMs(leader),
      token: () => toHex(random.bytes(TOKEN_BYTES)),
      mayAsk: (soon) => this.canRoll(soon),
      mayStage: () => this.mayStage(),
      stagingTook: (ms) => this.stagingLimiter.recordDuration(ms),
    })
    const one: RangeTask = {
      led,
      key,
      topicName: topic.name,
      reconciler: care,
      candidates,
      open: view.segment,
      idleMs: undefined,
    }
    this.running.set(text, one)
    care.updateBrokers(candidates)
    for (const event of events.values()) event.deliver(care, nowMs)
    this.step(one)
  }

  private mayStage(): boolean {
    let stages = 0
    for (const { reconciler: care } of this.ending) if (care.isStaging) stages++
    return stages < this.stagingLimiter.count
  }

  private step(one: RangeTask): void {
    // An effect may synchronously cause another event; do not step re-entrantly.
    if (this.stepping === one) return
    const outer = this.stepping
    this.stepping = one
    try {
      for (const effect of one.reconciler.tick(this.now)) this.options.perform(one, effect)
    } finally {
      this.stepping = outer
    }
    one.idleMs = one.reconciler.idle ? (one.idleMs ?? this.now) : undefined
    if (one.reconciler.isRolling && this.of(one.key) === one) this.ending.add(one)
    else this.ending.delete(one)
  }
}

function textOf({ topicId, range }: RangeKey): string {
  return `${topicId}/${range}`
}
