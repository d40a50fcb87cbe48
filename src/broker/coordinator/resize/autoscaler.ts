// Splits and merges the ranges of `range_mode: auto` topics by load. It tracks only topics that
// have several ranges or were recently reported as busy. A new coordinator starts with empty
// windows, which only delays its decisions.
//
// It decides splits by written bytes itself. A saturated leader asks for those by work.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { decideScaling, type ScalingDecision } from '../../../core/placement/range-scaling.ts'
import { RateWindow } from '../../../core/placement/rate-window.ts'
import { BUSY } from '../../../core/placement/relief-planner.ts'
import { backoffDelayMs } from '../../../core/segment/broker-backoff.ts'
import type { MovedChild } from '../../../core/segment/resize-plan.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { SegmentKey } from '../../../model/segment/key.ts'
import { isSystemTopic } from '../../../model/topic/name.ts'
import { scalesByLoad, scalingPolicy } from '../../../model/topic/policy.ts'
import type { PartitionBytes, ResizeRequest } from '../../../model/topic/resize.ts'
import type { LogFields } from '../../../ports/log.ts'
import { rangeId } from '../../metadata/segment-load.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import { PARTITION_REPORT_INTERVAL_MS } from '../../range/timings.ts'
import type { WorkReports } from '../placement/work-reports.ts'
import { RESIZE_RETRY_MS_MIN, WORK_SETTLE_MS } from '../timings.ts'
import type { ControlOptions } from '../types.ts'
import type { Resizer } from './resizer.ts'

/** A range with this share of an event loop does not merge, so no merged range is near saturation. */
const MERGE_WORK_MAX = 0.125
/** A range with less may merge onto a busy broker. */
const MERGE_WORK_NEGLIGIBLE = 0.01
const WARN_INTERVAL_MS = 10 * 60_000
const MESSAGES: Readonly<Record<ScalingDecision['kind'], string>> = {
  split: 'splitting a busy range',
  merge: 'merging two cold ranges',
  'hot-partition':
    'one partition has most of the load of a busy range; spread its keys or add partitions',
  'at-limit': 'a busy range cannot split; raise max_ranges',
}

interface TrackedRange {
  readonly window: RateWindow
  warnAtMs: number
}

interface TrackedTopic {
  readonly ranges: Map<number, TrackedRange>
  hotPartitions: number
  failures: number
  retryAtMs: number
  /** Until then, the children of a split by work may not have reported theirs. */
  settledAtMs: number
  /** A merge was refused for the ids of a deduplication window that has since been removed. */
  hasTooManyIds?: boolean
  /** The right range of a merge in progress, whose work already counts at its next leader. */
  merging?: { readonly range: number; withdrawWork(): void } | undefined
}

export class Autoscaler {
  private readonly options: ControlOptions
  private readonly resizer: Resizer
  private readonly work: WorkReports
  private readonly coordinates: (topicId: TopicId) => boolean
  private readonly topics = new Map<TopicId, TrackedTopic>()
  private dueMs = 0

  constructor(
    options: ControlOptions,
    resizer: Resizer,
    work: WorkReports,
    coordinates: (topicId: TopicId) => boolean,
  ) {
    this.options = options
    this.resizer = resizer
    this.work = work
    this.coordinates = coordinates
    options.ports.metrics.gauge(
      'eastguard_hot_partitions',
      'Busy partitions that a split cannot relieve',
      () => [...this.topics.values()].reduce((sum, tracked) => sum + tracked.hotPartitions, 0),
    )
  }

  /** Tracks a topic that could merge. Idle ranges send no reports. */
  observe({ topicId, policy, active }: Topic): void {
    if (active.length > 1 && scalesByLoad(policy)) this.track(topicId)
  }

  onReport({ topicId, range }: SegmentKey, written: readonly PartitionBytes[]): void {
    const tracked = this.track(topicId)
    const known = tracked.ranges.get(range)
    // A first report only starts the window, because its bytes were written before then.
    if (known === undefined) this.rangeOf(tracked, range)
    else known.window.add(written)
  }

  /** Starts the split that a saturated leader has planned, unless it is outdated. */
  splitForRelief(key: SegmentKey, at: number, moved: MovedChild, figures: LogFields): void {
    const topic = ifPresent(this.options.metadata.topic(key.topicId))
    if (topic === undefined || !scalesByLoad(topic.policy)) return
    const { range } = key
    const tracked = this.track(topic.topicId)
    if (!this.mayResize(topic, tracked) || !topic.active.some((one) => one.range === range)) return
    const fields = { topic: topic.name, range, at, to: moved.replicas[0], ...figures }
    this.options.ports.log.info('splitting a range to relieve a saturated leader', fields)
    tracked.settledAtMs = this.now + WORK_SETTLE_MS
    this.resize(topic, tracked, { kind: 'split', range, at }, moved)
  }

  tick(): void {
    if (this.now < this.dueMs) return
    this.dueMs = this.now + PARTITION_REPORT_INTERVAL_MS
    for (const [topicId, tracked] of this.topics) {
      const topic = ifPresent(this.options.metadata.topic(topicId))
      if (topic !== undefined && scalesByLoad(topic.policy) && this.coordinates(topicId)) {
        this.evaluate(topic, tracked)
      } else this.topics.delete(topicId)
    }
  }

  private get now(): number {
    return this.options.ports.clock.monotonic()
  }

  private track(topicId: TopicId): TrackedTopic {
    const tracked = this.topics.get(topicId) ?? {
      ranges: new Map(),
      hotPartitions: 0,
      failures: 0,
      retryAtMs: 0,
      settledAtMs: 0,
    }
    this.topics.set(topicId, tracked)
    return tracked
  }

  private rangeOf({ ranges }: TrackedTopic, range: number): TrackedRange {
    return getOrAdd(ranges, range, () => ({ window: new RateWindow(this.now), warnAtMs: 0 }))
  }

  private evaluate(topic: Topic, tracked: TrackedTopic): void {
    const policy = scalingPolicy(
      mayMerge(topic, tracked) ? topic.policy : { ...topic.policy, mergeWindowMs: -1 },
    )
    const active = new Set(topic.active.map(({ range }) => range))
    for (const range of tracked.ranges.keys()) if (!active.has(range)) tracked.ranges.delete(range)
    for (const [at, { range }] of topic.active.entries()) {
      const left = tracked.merging?.range === range ? undefined : topic.active[at - 1]?.range
      const isBusy = active.size > 1 && this.hasWork(topic, range, left)
      if (isBusy || this.now < tracked.settledAtMs)
        this.rangeOf(tracked, range).window.onBusy(this.now)
    }
    const ranges = Array.from(active, (range) => {
      return { range, ...this.rangeOf(tracked, range).window.advance(this.now, policy) }
    })
    if (ranges.length === 1 && ranges.every(({ coldMs }) => coldMs >= policy.splitWindowMs)) {
      this.topics.delete(topic.topicId)
    }
    const decisions = decideScaling(ranges, policy)
    tracked.hotPartitions = decisions.filter(({ kind }) => kind === 'hot-partition').length
    for (const decision of decisions) this.act(topic, tracked, decision)
  }

  /** Whether the range causes too much work to merge. `left` is its neighbour. */
  private hasWork({ topicId }: Topic, range: number, left: number | undefined): boolean {
    const own = rangeId({ topicId, range })
    const work = this.work.workOf(own)
    if (work < MERGE_WORK_NEGLIGIBLE) return false
    if (work >= MERGE_WORK_MAX) return true
    // A merged range keeps the leader of its left parent.
    const leader =
      left === undefined ? undefined : this.work.leaderOf(rangeId({ topicId, range: left }))
    if (leader === undefined || leader === this.work.leaderOf(own)) return false
    return (this.work.loadOf(leader) ?? 0) + work > BUSY
  }

  private act(topic: Topic, tracked: TrackedTopic, decision: ScalingDecision): void {
    const { log } = this.options.ports
    const { kind, ...figures } = decision
    const fields = { topic: topic.name, ...figures, ...scalingPolicy(topic.policy) }
    if (decision.kind === 'hot-partition' || decision.kind === 'at-limit') {
      const range = this.rangeOf(tracked, decision.range)
      if (this.now < range.warnAtMs) return
      range.warnAtMs = this.now + WARN_INTERVAL_MS
      return log.warn(MESSAGES[kind], fields)
    }
    if (!this.mayResize(topic, tracked)) return
    log.info(MESSAGES[kind], fields)
    if (decision.kind === 'merge')
      tracked.merging = this.expectMerged(topic, decision.left, decision.right)
    this.resize(topic, tracked, decision)
  }

  /** Counts the work at its new leader at once, so that other topics cannot fill the same room. */
  private expectMerged({ topicId }: Topic, left: number, range: number): TrackedTopic['merging'] {
    const leader = this.work.leaderOf(rangeId({ topicId, range: left }))
    if (leader === undefined) return undefined
    const id = rangeId({ topicId, range })
    return { range, withdrawWork: this.work.onPlanned({ id, replicas: [leader] }) }
  }

  private mayResize({ topicId }: Topic, { retryAtMs }: TrackedTopic): boolean {
    return this.now >= retryAtMs && this.resizer.canStart(topicId)
  }

  private resize(
    topic: Topic,
    tracked: TrackedTopic,
    request: ResizeRequest,
    moved?: MovedChild,
  ): void {
    const { log } = this.options.ports
    const { kind } = request
    this.resizer.run(topic, request, moved).then(
      () => {
        tracked.failures = 0
        tracked.merging = undefined
      },
      (error: unknown) => {
        if (!(error instanceof EastGuardError)) throw error
        tracked.merging?.withdrawWork()
        tracked.merging = undefined
        if (error.code === 'DEDUPLICATION_FULL') {
          tracked.hasTooManyIds = true
          return log.info('stopped merging ranges', { topic: topic.name, why: error.message })
        }
        const retryMs = backoffDelayMs(++tracked.failures, RESIZE_RETRY_MS_MIN)
        tracked.retryAtMs = this.now + retryMs
        log.info(`postponed a range ${kind}`, { topic: topic.name, why: error.message, retryMs })
      },
    )
  }
}

/** Even cold ranges spread the group coordinators of a system topic, and give room for ids. */
function mayMerge({ name, policy }: Topic, { hasTooManyIds = false }: TrackedTopic): boolean {
  return !isSystemTopic(name) && (policy.deduplicationWindowMs ?? 0) === 0 && !hasTooManyIds
}
