// Work queue of sealed segments that need digest verification or replica reassignment. Concurrency
// is low because brokers must read whole segments and no client is waiting.

import { isOffloaded, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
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
import { SEALED_RECONCILER_STALL_MS } from './timings.ts'
import type { RangeAlert } from './types.ts'

/** Limit on concurrent reconcilers, not counting blocked ones. */
const RUNNING_MAX = 32
/** The same while many ranges are rolling, because producers may be waiting for those. */
const YIELDING_RUNNING_MAX = 2

interface QueuedTask {
  readonly led: LedShard
  readonly key: SegmentKey
}

export interface SealedTask extends QueuedTask {
  readonly topicName: string
  readonly reconciler: SealedSegmentReconciler
  readonly candidates: Candidates
  readonly sinceMs: number
}

export interface SealedReconcileQueueOptions {
  readonly clock: Clock
  readonly timing: SegmentTiming
  topic(topicId: TopicId): Topic | undefined
  /** Placement candidates for the range. */
  candidatesOf(range: string): Candidates
  perform(task: SealedTask, effect: SealedEffect): void
}

export class SealedReconcileQueue {
  private readonly options: SealedReconcileQueueOptions
  private readonly running = new Map<string, SealedTask>()
  private readonly waiting = new Map<string, QueuedTask>()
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

  notify(
    key: SegmentKey,
    deliver: (reconciler: SealedSegmentReconciler, nowMs: number) => void,
  ): void {
    const task = this.running.get(keyText(key))
    if (task === undefined) return
    deliver(task.reconciler, this.now)
    this.step(task)
  }

  isRunning(task: SealedTask): boolean {
    return this.running.get(keyText(task.key)) === task
  }

  /** Updates the reconcilers of a changed or deleted topic. */
  onTopicChanged(topicId: TopicId): void {
    for (const text of Array.from(this.keysOf.get(topicId) ?? [])) {
      const task = this.running.get(text)
      if (task === undefined) continue
      const view = this.viewOf(task.key)
      if (view === undefined) {
        this.forget(task)
        continue
      }
      task.reconciler.onMetadataApplied(view)
      this.step(task)
    }
  }

  drop(led: LedShard): void {
    for (const task of Array.from(this.running.values())) if (task.led === led) this.forget(task)
    for (const [text, waiting] of this.waiting) if (waiting.led === led) this.waiting.delete(text)
  }

  brokersChanged(): void {
    for (const task of Array.from(this.running.values())) {
      task.reconciler.updateBrokers(task.candidates, this.now)
      this.step(task)
    }
  }

  tick(yields: boolean): void {
    for (const task of Array.from(this.running.values())) {
      this.step(task)
      const stillMs = this.now - Math.max(task.sinceMs, task.reconciler.progressMs)
      if (this.waiting.size === 0 || stillMs < SEALED_RECONCILER_STALL_MS) continue
      this.forget(task)
      this.enqueue(task.led, task.key)
    }
    this.fill(yields ? YIELDING_RUNNING_MAX : RUNNING_MAX)
  }

  alerts(): readonly RangeAlert[] {
    return [...this.running.values()].flatMap(({ reconciler, key }) => {
      return reconciler.fault === undefined ? [] : [{ key, text: reconciler.fault }]
    })
  }

  private get now(): number {
    return this.options.clock.monotonic()
  }

  private viewOf(key: SegmentKey): SealedView | undefined {
    const topic = this.options.topic(key.topicId)
    const range = topic === undefined ? undefined : rangeByNumber(topic, key.range)
    const segment = range === undefined ? undefined : segmentByNumber(range, key.segment)
    if (topic === undefined || segment?.state !== 'sealed' || isOffloaded(segment)) return undefined
    const { replicationFactor, minInsyncReplicas } = topic.policy
    const policy = { replicationFactor, minInsyncReplicas }
    return { topicId: key.topicId, range: key.range, segment, policy }
  }

  private fill(limit: number): void {
    if (this.waiting.size === 0) return
    let left = limit
    for (const { reconciler } of this.running.values()) if (reconciler.fault === undefined) left--
    for (const [text, waiting] of this.waiting) {
      if (left <= 0) return
      this.waiting.delete(text)
      if (this.begin(text, waiting)) left--
    }
  }

  private begin(text: string, { led, key }: QueuedTask): boolean {
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return false
    const nowMs = this.now
    const reconciler = new SealedSegmentReconciler(view, this.options.timing)
    const candidates = this.options.candidatesOf(`${key.topicId}/${key.range}`)
    const { name: topicName } = topic
    const task = { led, key, topicName, reconciler, candidates, sinceMs: nowMs }
    this.running.set(text, task)
    const keys = this.keysOf.get(key.topicId) ?? new Set()
    this.keysOf.set(key.topicId, keys.add(text))
    reconciler.updateBrokers(candidates, nowMs)
    this.step(task)
    return true
  }

  private step(task: SealedTask): void {
    for (const effect of task.reconciler.tick(this.now)) this.options.perform(task, effect)
    if (task.reconciler.idle) this.forget(task)
  }

  private forget({ key }: SealedTask): void {
    const text = keyText(key)
    this.running.delete(text)
    const keys = this.keysOf.get(key.topicId)
    keys?.delete(text)
    if (keys?.size === 0) this.keysOf.delete(key.topicId)
  }
}
