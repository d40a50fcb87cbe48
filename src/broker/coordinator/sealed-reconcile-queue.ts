// Work queue of sealed segments that need digest verification or replica reassignment. Concurrency
// is low because brokers must read whole segments and no client is waiting.
// Large copies have slots of their own, so that hours of them hold up no verification.

import { isOffloaded, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { SealedCandidates } from '../../core/segment/reconciler-types.ts'
import {
  type SealedEffect,
  SealedSegmentReconciler,
  type SealedView,
} from '../../core/segment/sealed-segment-reconciler.ts'
import type { SegmentTiming } from '../../core/segment/types.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { keyText, type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import { rangeChanges, segmentChanges } from '../metadata/changed-segments.ts'
import type { LedShard } from './led-shard.ts'
import { LOAD_SAMPLE_MS, SEALED_RECONCILER_STALL_MS } from './timings.ts'
import type { RangeAlert } from './types.ts'
import { type UnhealthySegment, type WaitingSegment, WaitingSegments } from './waiting-segments.ts'

/** Limit on concurrent reconcilers, not counting blocked ones. */
const RUNNING_MAX = 32
/** The same while many ranges are rolling, because producers may be waiting for those. */
const YIELDING_RUNNING_MAX = 2
/** Enough large copies to keep their destinations busy while others are proven and committed. */
const LARGE_RUNNING_MAX = 8
/** Beyond this many, a further copy starts only below this total. A broker's return wastes them. */
const LARGE_RUNNING_MIN = 4
const LARGE_RUNNING_BYTES_MAX = 2 ** 30
/** Per tick and queue. A reconciler that finds nothing to do takes no slot. */
const BEGUN_MAX = 200
/** A stalled segment goes after all others, including those that have waited for room. */
const STALLED_RANK = Infinity

export interface SealedTask extends WaitingSegment {
  readonly topicName: string
  readonly reconciler: SealedSegmentReconciler
  readonly candidates: SealedCandidates
  readonly sinceMs: number
  hasReassigned: boolean
}

export interface SealedReconcileQueueOptions {
  readonly clock: Clock
  readonly timing: SegmentTiming
  topic(topicId: TopicId): Topic | undefined
  candidatesOf(key: SegmentKey, bytes: number): SealedCandidates
  /** Called when a copy is ordered, and on each tick until it is complete. */
  onCopying(key: SegmentKey, node: NodeId, bytes: number): void
  onMoved(segment: UnhealthySegment): void
  perform(task: SealedTask, effect: SealedEffect): void
}

export class SealedReconcileQueue {
  private readonly options: SealedReconcileQueueOptions
  private readonly running = new Map<string, SealedTask>()
  private readonly small = new WaitingSegments()
  private readonly large = new WaitingSegments()
  private readonly withoutRoom = new WaitingSegments()
  private readonly queues = [this.small, this.large, this.withoutRoom]
  private roomRetryAtMs = 0
  /** Keys of running tasks by topic, to avoid a full scan on each change. */
  private readonly keysOf = new Map<TopicId, Set<string>>()

  constructor(options: SealedReconcileQueueOptions) {
    this.options = options
  }

  get size(): number {
    return this.running.size
  }

  /** Leaves out the segments that wait for disk space. */
  get waitingCount(): number {
    return this.small.size + this.large.size
  }

  get bytesLeft(): number {
    return [...this.queues, ...this.running.values()].reduce((sum, { bytes }) => sum + bytes, 0)
  }

  get hasLargeCopies(): boolean {
    return this.large.size > 0 || [...this.running.values()].some(({ isLarge }) => isLarge)
  }

  get bytesWithoutRoom(): number {
    return this.withoutRoom.bytes
  }

  enqueue(led: LedShard, { key, rank, bytes, isLarge }: UnhealthySegment): void {
    if (this.running.has(keyText(key))) return
    for (const queue of this.queues) queue.delete(key)
    const queue = isLarge ? this.large : this.small
    queue.add({ led, key, rank, bytes, isLarge })
  }

  /** Before a scan, removes the waiting segments that have changed; without `before`, all of the topic's. */
  dequeue(topicId: TopicId, topic?: Topic, before?: Topic): void {
    for (const queue of this.queues) {
      if (before === undefined) queue.deleteTopic(topicId)
      if (!queue.hasTopic(topicId)) continue
      for (const { before: old, after } of rangeChanges(topic, before)) {
        for (const { before: segment } of segmentChanges(after, old))
          if (old && segment)
            queue.delete({ topicId, range: old.range, segment: storageNumber(segment) })
      }
    }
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
    for (const queue of this.queues) queue.deleteShard(led)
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
      for (const node of task.reconciler.copying) this.onCopying(task, node)
      const stillMs = this.now - Math.max(task.sinceMs, task.reconciler.progressMs)
      const waiting = task.isLarge ? this.large.size + this.withoutRoom.size : this.small.size
      if (waiting === 0 || stillMs < SEALED_RECONCILER_STALL_MS || !this.isRunning(task)) continue
      this.forget(task)
      const queue = task.isLarge ? this.large : this.small
      queue.add({ ...task, rank: STALLED_RANK })
    }
    const largeMax = yields ? YIELDING_RUNNING_MAX : LARGE_RUNNING_MAX
    this.fill(this.small, yields ? YIELDING_RUNNING_MAX : RUNNING_MAX, BEGUN_MAX)
    const isLargeFirst = this.large.firstRank < STALLED_RANK
    if (!isLargeFirst && (this.large.size > 0 || this.now >= this.roomRetryAtMs)) {
      const { size } = this.withoutRoom
      this.fill(this.withoutRoom, largeMax, Math.min(size, RUNNING_MAX))
      // More room shows only in the next reports.
      if (this.withoutRoom.size === size) this.roomRetryAtMs = this.now + LOAD_SAMPLE_MS
    }
    this.fill(this.large, largeMax, BEGUN_MAX)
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

  private fill(queue: WaitingSegments, limit: number, attempts: number): void {
    if (queue.size === 0) return
    const isLarge = queue !== this.small
    const active: WaitingSegment[] = [...this.running.values()].filter(
      (task) => task.isLarge === isLarge && task.reconciler.fault === undefined,
    )
    for (let left = attempts; left > 0 && active.length < limit; left--) {
      const bytes = active.reduce((sum, task) => sum + task.bytes, 0)
      if (active.length >= LARGE_RUNNING_MIN && bytes >= LARGE_RUNNING_BYTES_MAX) return
      const next = queue.take()
      if (next === undefined) return
      if (this.begin(next)) active.push(next)
    }
  }

  /** Returns whether the segment's reconciler is running. */
  private begin({ led, key, rank, bytes, isLarge, reconciler: stalled }: WaitingSegment): boolean {
    const text = keyText(key)
    const view = this.viewOf(key)
    const topic = this.options.topic(key.topicId)
    if (view === undefined || topic === undefined) return false
    const nowMs = this.now
    stalled?.onMetadataApplied(view)
    const reconciler = stalled ?? new SealedSegmentReconciler(view, this.options.timing)
    const candidates = this.options.candidatesOf(key, bytes)
    const { name: topicName } = topic
    const task = {
      led,
      key,
      rank,
      bytes,
      isLarge,
      topicName,
      reconciler,
      candidates,
      sinceMs: nowMs,
      hasReassigned: false,
    }
    this.running.set(text, task)
    const keys = this.keysOf.get(key.topicId) ?? new Set()
    this.keysOf.set(key.topicId, keys.add(text))
    reconciler.updateBrokers(candidates, nowMs)
    this.step(task)
    return this.isRunning(task)
  }

  private step(task: SealedTask): void {
    const { led, key, reconciler } = task
    for (const effect of reconciler.tick(this.now)) {
      task.hasReassigned ||= effect.kind === 'reassign'
      if (effect.kind === 'reassign' && effect.change === 'add')
        this.onCopying(task, effect.replica)
      this.options.perform(task, effect)
    }
    if (!reconciler.idle) return
    this.forget(task)
    // They share one rank, so that each is tried in turn.
    if (reconciler.lacksRoom)
      this.withoutRoom.add({ led, key, rank: 0, bytes: reconciler.bytes, isLarge: true })
    else if (task.hasReassigned) this.options.onMoved(task)
  }

  private onCopying({ key, reconciler }: SealedTask, node: NodeId): void {
    this.options.onCopying(key, node, reconciler.bytes)
  }

  private forget({ key }: SealedTask): void {
    const text = keyText(key)
    this.running.delete(text)
    const keys = this.keysOf.get(key.topicId)
    keys?.delete(text)
    if (keys?.size === 0) this.keysOf.delete(key.topicId)
  }
}
