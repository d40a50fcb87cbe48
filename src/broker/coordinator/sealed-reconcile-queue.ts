// Work queue of sealed segments that need digest verification or replica reassignment. Concurrency
// is low because brokers must read whole segments and no client is waiting.

import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { Candidates } from '../../core/segment/reconciler-types.ts'
import {
  type SealedEffect,
  SealedSegmentReconciler,
  type SealedView,
} from '../../core/segment/sealed-segment-reconciler.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LedShard } from './led-shard.ts'
import type { RangeAlert } from './types.ts'

/** Limit on concurrent reconcilers, not counting blocked ones. */
const RUNNING_MAX = 32
/** A reconciler without progress for this long is requeued if others are waiting. */
const STALL_MS = 180_000

interface Waiting {
  readonly led: LedShard
  readonly key: SegmentKey
}

export interface SealedTask extends Waiting {
  readonly topicName: string
  readonly care: SealedSegmentReconciler
  readonly candidates: Candidates
  readonly sinceMs: number
}

export interface SealedReconcileQueueOptions {
  readonly clock: Clock
  readonly timing: SegmentTiming
  topic(topicId: TopicId): Topic | undefined
  /** Placement candidates for the range. */
  candidatesOf(range: string): Candidates
  perform(one: SealedTask, effect: SealedEffect): void
}

export class SealedReconcileQueue {
  private readonly options: SealedReconcileQueueOptions
  private readonly running = new Map<string, SealedTask>()
  private readonly waiting = new Map<string, Waiting>()
  /** Keys of running tasks by topic, to avoid a full scan on each change. */
  private readonly keysOf = new Map<TopicId, Set<string>>()

  constructor(options: SealedReconcileQueueOptions) {
    this.options = options
  }

  get size(): number {
    return this.running.size
  }

  get waitingCount(): number {
    return this.waiting.size
  }

  enqueue(led: LedShard, key: SegmentKey): void {
    const text = keyText(key)
    if (!this.running.has(text)) this.waiting.set(text, { led, key })
  }

  notify(key: SegmentKey, tell: (care: SealedSegmentReconciler, nowMs: number) => void): void {
    const one = this.running.get(keyText(key))
    if (one === undefined) return
    tell(one.care, this.now)
    this.step(one)
  }

  isRunning(one: SealedTask): boolean {
    return this.running.get(keyText(one.key)) === one
  }

  /** Updates the reconcilers of a changed or deleted topic. */
  onTopicChanged(topicId: TopicId): void {
    for (const text of Array.from(this.keysOf.get(topicId) ?? [])) {
      const one = this.running.get(text)
      if (one === undefined) continue
      const view = this.viewOf(one.key)
      if (view === undefined) {
        this.forget(one)
        continue
      }
      one.care.onMetadataApplied(view)
      this.step(one)
    }
  }

  drop(led: LedShard): void {
    for (const one of Array.from(this.running.values())) if (one.led === led) this.forget(one)
    for (const [text, one] of this.waiting) if (one.led === led) this.waiting.delete(text)
  }

  brokersChanged(): void {
    for (const one of Array.from(this.running.values())) {
      one.care.updateBrokers(one.candidates, this.now)
      this.step(one)
    }
  }

  tick(): void {
    for (const one of Array.from(this.running.values())) {
      this.step(one)
      const stillMs = this.now - Math.max(one.sinceMs, one.care.progressMs)
      if (this.waiting.size === 0 || stillMs < STALL_MS) continue
      this.forget(one)
      this.enqueue(one.led, one.key)
    }
    this.fill()
  }

  alerts(): readonly RangeAlert[] {
    return [...this.running.values()].flatMap(({ care, key }) => {
      return care.trouble === undefined ? [] : [{ key, text: care.trouble }]
    })
  }

  private get now(): number {
    return this.options.clock.monotonic()
  }

  private viewOf(key: SegmentKey): SealedView | undefined {
    const topic = this.options.topic(key.topicId)
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    if (topic === undefined || segment?.state !== 'sealed') return undefined
    const { replicationFactor, minInsyncReplicas } = topic.policy
    const policy = { replicationFactor, minInsyncReplicas }
    return { topicId: key.topicId, range: key.range, segment, policy }
  }

  private fill(): void {
    if (this.waiting.size === 0) return
    let left = RUNNING_MAX
    for (const { care } of this.running.values()) if (care.trouble === undefined) left--
    for (const [text, one] of this.waiting) {
      if (left <= 0) return
      this.waiting.delete(text)
      if (this.begin(text, one)) left--
    }
  }

  private begin(text: string, { led, key }: Waiting): boolean {
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return false
    const nowMs = this.now
    const care = new SealedSegmentReconciler(view, this.options.timing)
    const candidates = this.options.candidatesOf(`${key.topicId}/${key.range}`)
    const { name: topicName } = topic
    const one = { led, key, topicName, care, candidates, sinceMs: nowMs }
    this.running.set(text, one)
    const keys = this.keysOf.get(key.topicId) ?? new Set()
    this.keysOf.set(key.topicId, keys.add(text))
    care.updateBrokers(candidates, nowMs)
    this.step(one)
    return true
  }

  private step(one: SealedTask): void {
    for (const effect of one.care.tick(this.now)) this.options.perform(one, effect)
    if (one.care.idle) this.forget(one)
  }

  private forget({ key }: SealedTask): void {
    const text = keyText(key)
    this.running.delete(text)
    const keys = this.keysOf.get(key.topicId)
    keys?.delete(text)
    if (keys?.size === 0) this.keysOf.delete(key.topicId)
  }
}
