// A consumer with `stopAtEnd`. It fixes its end offsets when it starts, but compaction may then remove
// records below them in favour of newer ones above. If that can have happened, it reads on to the
// new end, so that no live key is missing.
//
//   at the start   a=1 b=1 │ end                 read: a=1
//   compacted      a=1     │ b=2 │ new end       read: nothing, and then b=2

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import { mayHaveCompactionGaps, type TopicView } from '../../model/topic/metadata.ts'
import { compactionPolicy } from '../../model/topic/policy.ts'
import { ClusterAdmin } from '../admin/admin.ts'
import type { Consumer, ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { LogConsumer } from './consumer.ts'
import { type Gap, GapTracker, isSealed } from './gaps.ts'
import type { ConsumerSettings } from './settings.ts'

/** A reader that is slower than the writers would never finish. */
export const PASSES_MAX = 20

type Result<T> = IteratorResult<T, undefined>
const END: Result<never> = { done: true, value: undefined }

export class ReadToEnd implements Consumer {
  private readonly cluster: Cluster
  private readonly settings: ConsumerSettings
  private readonly onClosed: () => void
  private readonly tracker: GapTracker
  private consumer: LogConsumer
  private passes = 1
  /** The positions at which the current pass began; empty in the first. */
  private readonly starts = new Map<number, number>()
  /** The partitions in `toggled` are paused, or with `pausedAll` the others. */
  private pausedAll = false
  private readonly toggled = new Set<number>()
  private startMs: number | undefined
  /** The segments of a compacted topic when its first record arrived. */
  private before: Promise<TopicView | undefined> | undefined
  /** Whether the read must wait for `before`: with `endOffsets`, it has no later records to go by. */
  private awaitsBefore: boolean
  /** Set once the current pass has ended. Resolves with whether another one follows. */
  private ending: Promise<boolean> | undefined
  private readonly closing = new AbortController()

  constructor(cluster: Cluster, settings: ConsumerSettings, onClosed: () => void) {
    this.cluster = cluster
    this.settings = {
      ...settings,
      onMoved: (partition, to, _isReset, from) => this.tracker.onHidden(partition, from, to),
      onStarted: (partition, position) => {
        if (this.isBounded(partition) && settings.from !== 'earliest')
          this.tracker.seek(partition, position)
      },
    }
    this.onClosed = onClosed
    this.awaitsBefore = settings.endOffsets !== undefined
    this.tracker = new GapTracker(settings.from, () => cluster.ports.clock.monotonic())
    this.consumer = new LogConsumer(cluster, this.settings, () => {})
  }

  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord, undefined> {
    return this.iterate(
      (consumer) => consumer,
      (record) => this.tracker.onRecord(record),
    )
  }

  batches(): AsyncIterable<ConsumerBatch> {
    return {
      [Symbol.asyncIterator]: () =>
        this.iterate(
          (consumer) => consumer.batches(),
          ({ records }) => this.tracker.onRecords(records),
        ),
    }
  }

  pause(partitions?: readonly number[]): void {
    this.consumer.pause(partitions)
    this.setPaused(partitions, true)
  }

  resume(partitions?: readonly number[]): void {
    this.consumer.resume(partitions)
    this.setPaused(partitions, false)
  }

  seek(partition: number, offset: number): void {
    this.consumer.seek(partition, offset)
    this.tracker.seek(partition, offset)
  }

  putBack({ partition, offset }: ConsumerRecord): void {
    this.seek(partition, offset)
  }

  withhold(first: ConsumerRecord): () => boolean {
    return this.consumer.withhold(first)
  }

  position(partition: number): number | undefined {
    return this.consumer.position(partition) ?? this.starts.get(partition)
  }

  partitions(): readonly number[] {
    return this.passes === 1 ? this.consumer.partitions() : [...this.starts.keys()]
  }

  close(): Promise<void> {
    this.closing.abort()
    this.onClosed()
    return this.consumer.close()
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private setPaused(partitions: readonly number[] | undefined, paused: boolean): void {
    if (!Array.isArray(partitions)) {
      this.pausedAll = paused
      this.toggled.clear()
    }
    for (const partition of partitions ?? []) {
      if (paused === this.pausedAll) this.toggled.delete(partition)
      else this.toggled.add(partition)
    }
  }

  private iterate<T>(
    itemsOf: (consumer: LogConsumer) => AsyncIterable<T>,
    track: (item: T) => void,
  ): AsyncIterator<T, undefined> {
    const fail = (error: unknown): never => {
      this.onClosed()
      throw error
    }
    // Built once per pass, because an async function would cost more than a small record.
    const readerOf = (consumer: LogConsumer): (() => Promise<Result<T>>) => {
      const items = itemsOf(consumer)[Symbol.asyncIterator]()
      const onResult = (result: IteratorResult<T>): Result<T> | Promise<Result<T>> => {
        if (result.done !== true) {
          this.before ??= this.describeIfCompacted()
          track(result.value)
          return result
        }
        // An overlapping call may already have begun the next pass.
        if (consumer !== this.consumer) return next()
        return (this.ending ??= this.endPass()).then((hasMore) => (hasMore ? next() : END), fail)
      }
      return () => items.next().then(onResult, fail)
    }
    let pass = { consumer: this.consumer, read: readerOf(this.consumer) }
    const next = (): Promise<Result<T>> => {
      const { consumer } = this
      this.startMs ??= this.cluster.ports.clock.monotonic()
      if (this.awaitsBefore) {
        return (this.before ??= this.describeIfCompacted()).then(() => {
          this.awaitsBefore = false
          return next()
        })
      }
      if (pass.consumer !== consumer) pass = { consumer, read: readerOf(consumer) }
      return pass.read()
    }
    return { next, return: () => this.close().then(() => END) }
  }

  private describeIfCompacted(): Promise<TopicView | undefined> {
    const known = this.cluster.routeIfKnown(this.settings.topic)?.view
    if (known !== undefined && !mayHaveCompactionGaps(known)) return Promise.resolve(undefined)
    return this.describe(this.signal()).then(
      (topic) => (mayHaveCompactionGaps(topic) ? topic : undefined),
      () => undefined,
    )
  }

  private signal(): AbortSignal {
    const { signal } = this.closing
    return AbortSignal.any([signal, this.settings.signal ?? signal])
  }

  private isBounded(partition: number): boolean {
    return this.settings.endOffsets?.[partition] !== undefined
  }

  private describe(signal: AbortSignal): Promise<TopicView> {
    return new ClusterAdmin(this.cluster).describeTopic(this.settings.topic, { signal })
  }

  private async endPass(): Promise<boolean> {
    const { consumer, closing, settings } = this
    const ends = new Map(
      consumer.partitions().map((partition) => [partition, consumer.position(partition) ?? 0]),
    )
    for (const [partition, end] of ends) this.tracker.reach(partition, end)
    const topic = await this.overtaken(ends).catch((error: unknown) => {
      if (!closing.signal.aborted) throw error
    })
    if (topic === undefined || closing.signal.aborted) {
      await this.close()
      return false
    }
    if (++this.passes > PASSES_MAX) {
      throw tooSlow(
        `'${settings.topic}' was compacted ${PASSES_MAX} times during the read`,
        'min_compaction_lag_ms',
      )
    }
    // A seek during the check has moved the position.
    for (const partition of ends.keys())
      this.starts.set(partition, consumer.position(partition) ?? 0)
    const from = { offsets: Object.fromEntries(this.starts) }
    const rest = { ...settings, topicId: topic.topicId, partitions: [...ends.keys()], from }
    this.consumer = new LogConsumer(this.cluster, { ...rest, startedMs: this.startMs }, () => {})
    this.consumer.pause(
      [...ends.keys()].filter((partition) => this.toggled.has(partition) !== this.pausedAll),
    )
    this.tracker.gaps.clear()
    this.ending = undefined
    return true
  }

  /** The topic, if a record above `ends` may have replaced one that the pass did not get. */
  private async overtaken(ends: ReadonlyMap<number, number>): Promise<TopicView | undefined> {
    const { cluster, settings, tracker, closing } = this
    if (tracker.gaps.size === 0 || closing.signal.aborted) return undefined
    const signal = this.signal()
    const before = await this.before
    if (before === undefined) {
      const deadline = deadlineIn(cluster.ports.clock, cluster.settings.requestTimeoutMs, signal)
      const { view } = await cluster.freshRoute(settings.topic, deadline)
      if (!mayHaveCompactionGaps(view)) return undefined
    }
    const after = await this.describe(signal)
    if (after.topicId !== (before ?? after).topicId) {
      throw new EastGuardError(
        'UNKNOWN_TOPIC',
        `the topic '${settings.topic}' was deleted and recreated`,
      )
    }
    const fresh = tracker.newGaps(before, after)
    this.checkBounded(fresh)
    this.checkTombstones(after, fresh)
    const isPassed = (topic: TopicView | undefined, { partition }: Gap): boolean =>
      topic !== undefined &&
      !this.isBounded(partition) &&
      isSealed(topic, partition, ends.get(partition) ?? 0)
    // `before` was taken after the first ends were fixed, so it may already show the compaction.
    const isOvertaken =
      fresh.some((gap) => isPassed(after, gap)) ||
      [...tracker.gaps.values()].some((gap) => isPassed(before, gap))
    return isOvertaken ? after : undefined
  }

  /** A partition with an end offset cannot be read on to the records that replaced the removed ones. */
  private checkBounded(gaps: readonly Gap[]): void {
    const partition = gaps.find((gap) => this.isBounded(gap.partition))?.partition
    if (partition === undefined) return
    const { topic, onOffsetOutOfRange } = this.settings
    const message = `'${topic}' was compacted during the read, so keys that were overwritten after its end offsets may be missing`
    if (onOffsetOutOfRange !== 'error') return this.cluster.ports.log.warn(message, { topic })
    const hint =
      'read without endOffsets to get every key, or raise min_compaction_lag_ms to keep older values'
    throw new EastGuardError('OFFSET_OUT_OF_RANGE', message, {
      hint,
      detail: { topic, partition, compacted: true },
    })
  }

  /** A value that was delivered may have been deleted by a tombstone that has since expired. */
  private checkTombstones({ name, policy }: TopicView, gaps: readonly Gap[]): void {
    const { deleteRetentionMs } = compactionPolicy(policy)
    const expiryMs = (this.startMs ?? 0) + deleteRetentionMs
    if (!gaps.some(({ atMs, followsRecord }) => followsRecord && atMs >= expiryMs)) return
    const message = `'${name}' was compacted during a read that took longer than its delete_retention_ms of ${deleteRetentionMs}, so deletions may be missing`
    if (this.settings.onOffsetOutOfRange === 'error') throw tooSlow(message, 'delete_retention_ms')
    this.cluster.ports.log.warn(message, { topic: name })
  }
}

function tooSlow(message: string, policyKey: string): EastGuardError {
  const hint = `discard the result and read again; if this recurs, read faster or raise ${policyKey}`
  return new EastGuardError('TIMEOUT', message, { hint, detail: { policyKey } })
}

/** Whether a read failed only because it was too slow for compaction. */
export function wasTooSlow(error: unknown): boolean {
  return error instanceof EastGuardError && 'policyKey' in error.detail
}
