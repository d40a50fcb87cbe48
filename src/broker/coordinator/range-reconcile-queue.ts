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
import type { SegmentKey } from '../../model/segment-key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Random } from '../../ports/random.ts'
import type { LedShard } from './led-shard.ts'
import type { RangeAlert } from './types.ts'

/** Limits on concurrent rolls for admitting urgent and other work. Stuck rolls do not count. */
const ENDS_MAX = 64
const CALM_MAX = 16
/** Reconcilers stepped per tick, in addition to those with a roll in progress. */
const LOOKS_MAX = 64
/** How long an idle reconciler is kept, to preserve its history of the leader. */
const LINGER_MS = 15_000
const TOKEN_BYTES = 16

export type RangeKey = Pick<SegmentKey, 'topicId' | 'range'>

/** An event for a range's reconciler, delivered now or when the reconciler starts. */
export interface RangeEvent {
  /** Deduplication key: a later event replaces a queued one with the same name. */
  readonly name: string
  tell(care: RangeReconciler, nowMs: number): void
}

interface Waiting {
  readonly led: LedShard
  readonly key: RangeKey
  urgent: boolean
  readonly events: Map<string, RangeEvent>
}

export interface UnderCare {
  readonly led: LedShard
  readonly key: RangeKey
  readonly topicName: string
  readonly care: RangeReconciler
  readonly candidates: Candidates
  open: Segment
  /** When the reconciler became idle; undefined while it has work. */
  idleMs: number | undefined
}

export interface RangeCaresOptions {
  readonly clock: Clock
  readonly random: Random
  readonly timing: SegmentTiming
  topic(topicId: TopicId): Topic | undefined
  /** Placement candidates for the range. */
  candidatesOf(range: string): Candidates
  perform(one: UnderCare, effect: ReconcilerEffect): void
}

export class RangeReconcileQueue {
  private readonly options: RangeCaresOptions
  private readonly under = new Map<string, UnderCare>()
  private readonly waiting = new Map<string, Waiting>()
  /** Ranges with a roll in progress, which count against the concurrency limit. */
  private readonly ending = new Set<UnderCare>()
  private readonly pace: StagingLimiter
  private stepping: UnderCare | undefined

  constructor(options: RangeCaresOptions) {
    this.options = options
    this.pace = new StagingLimiter(options.timing)
  }

  get size(): number {
    return this.under.size
  }

  get waits(): number {
    return this.waiting.size
  }

  /** Queues a range for reconciliation, starting immediately if a slot is free. */
  see(led: LedShard, key: RangeKey, urgent: boolean, event?: RangeEvent): void {
    const text = textOf(key)
    const one = this.under.get(text)
    if (one !== undefined) {
      if (event !== undefined) event.tell(one.care, this.now)
      else one.care.brokers(one.candidates)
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
  tell(key: RangeKey, tell: (care: RangeReconciler, nowMs: number) => void): void {
    const one = this.under.get(textOf(key))
    if (one === undefined) return
    tell(one.care, this.now)
    this.step(one)
  }

  /** The range's running task, if any. */
  of(key: RangeKey): UnderCare | undefined {
    return this.under.get(textOf(key))
  }

  all(): Iterable<UnderCare> {
    return this.under.values()
  }

  /** Updates the reconcilers of a changed or deleted topic. */
  changed(topicId: TopicId): void {
    for (const one of Array.from(this.under.values())) {
      if (one.key.topicId !== topicId) continue
      const view = this.viewOf(one.key)
      if (view === undefined) {
        this.forget(one)
        continue
      }
      one.open = view.segment
      one.care.applied(view, this.now)
      this.step(one)
    }
  }

  /** Drops all work for a shard whose leadership term has ended. */
  drop(led: LedShard): void {
    for (const one of Array.from(this.under.values())) if (one.led === led) this.forget(one)
    for (const [text, one] of this.waiting) if (one.led === led) this.waiting.delete(text)
  }

  /** Re-evaluates all reconcilers after a change in broker status. */
  brokersChanged(): void {
    for (const one of Array.from(this.under.values())) {
      one.care.brokers(one.candidates)
      this.step(one)
    }
  }

  tick(): void {
    let looks = 0
    for (const one of Array.from(this.under.values())) {
      if (one.idleMs !== undefined) {
        if (this.now - one.idleMs >= LINGER_MS) this.forget(one)
      } else if (this.ending.has(one)) this.step(one)
      else if (looks++ < LOOKS_MAX) {
        // Move to the back of the map, for round robin.
        const text = textOf(one.key)
        this.under.delete(text)
        this.under.set(text, one)
        this.step(one)
      }
    }
    this.fill()
  }

  private forget(one: UnderCare): void {
    this.under.delete(textOf(one.key))
    this.ending.delete(one)
  }

  troubles(): readonly RangeAlert[] {
    const troubles: RangeAlert[] = []
    for (const { care, key, open } of this.under.values()) {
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
        if (!this.mayEnd(urgent)) break
        if (one.urgent !== urgent) continue
        this.waiting.delete(text)
        this.begin(text, one)
      }
    }
  }

  /** Whether another roll may start. Stuck ranges do not hold a slot. */
  private mayEnd(urgent: boolean): boolean {
    return this.ending.size < (urgent ? ENDS_MAX : CALM_MAX)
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
      mayAsk: (soon) => this.mayEnd(soon),
      mayStage: () => this.mayStage(),
      stagingTook: (ms) => this.pace.took(ms),
    })
    const one: UnderCare = {
      led,
      key,
      topicName: topic.name,
      care,
      candidates,
      open: view.segment,
      idleMs: undefined,
    }
    this.under.set(text, one)
    care.brokers(candidates)
    for (const event of events.values()) event.tell(care, nowMs)
    this.step(one)
  }

  private mayStage(): boolean {
    let stages = 0
    for (const { care } of this.ending) if (care.stages) stages++
    return stages < this.pace.count
  }

  private step(one: UnderCare): void {
    // An effect may synchronously cause another event; do not step re-entrantly.
    if (this.stepping === one) return
    const outer = this.stepping
    this.stepping = one
    try {
      for (const effect of one.care.tick(this.now)) this.options.perform(one, effect)
    } finally {
      this.stepping = outer
    }
    one.idleMs = one.care.idle ? (one.idleMs ?? this.now) : undefined
    if (one.care.ends && this.of(one.key) === one) this.ending.add(one)
    else this.ending.delete(one)
  }
}

function textOf({ topicId, range }: RangeKey): string {
  return `${topicId}/${range}`
}
