// Applies `remote_storage` to the ranges that this broker leads, and to their sealed ancestors.
//
//   settled ──a replica uploads it──> recorded ──past local retention, objects read back──> offloaded
//
// Replicas delete their files when they apply OffloadSegments, as after any reassignment. Topics
// take turns, a few segments each. All state follows from the metadata, so a new leader just goes on.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { LogRateLimiter } from '../../base/log-rate-limiter.ts'
import { PrioritySemaphore } from '../../base/priority-semaphore.ts'
import { backoffMs } from '../../base/timing.ts'
import { isOffloaded, needsUpload, openOf } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { type MemoryLimits, transfersAtOnce } from '../../model/memory-limits.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { hasRemoteStorage, localRetentionLimits, MIB } from '../../model/topic/policy.ts'
import type { Timer } from '../../ports/clock.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { isAlone } from '../maintenance/maintenance-scheduler.ts'
import { dropsOf } from '../maintenance/retention.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { RangeContext } from '../range/context.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import type { DamagedUploads } from './damaged-uploads.ts'
import { remoteStatusOf } from './remote-status.ts'
import { requestUpload, type SegmentOfRange } from './request-upload.ts'
import { asBrokerError, type StoreConnection } from './store-connection.ts'
import type { UploadChecker } from './upload-checker.ts'
import { rangesLedBy, recordedUpload } from './uploads.ts'

const TOPICS_AT_ONCE = 8
const UPLOADS_PER_TURN = 4
const OFFLOADS_PER_TURN = 32
/** Of segments that are not small, a turn reads back as many as it uploads. */
const SMALL_BYTES_MAX = MIB
/** The memory that reading one of those can need. */
const LARGE_BYTES = 16 * MIB
const RETRY_MS_MIN = 500
const RETRY_MS_MAX = 30_000
const LOG_INTERVAL_MS = 60_000
const LOGGED_KINDS_MAX = 16

interface Dependencies {
  readonly options: BrokerOptions
  readonly context: Pick<RangeContext, 'metadata' | 'store'>
  readonly ports: BrokerPorts
  readonly wallClocks: WallClocks
  readonly calls: PeerCalls
  readonly connection: StoreConnection
  readonly checker: UploadChecker
  readonly damaged: DamagedUploads
  readonly limits: MemoryLimits
}

interface Tracked {
  isRunning: boolean
  hasChanged: boolean
  failures: number
  retry: Timer | undefined
  /** Set from a failed turn until one succeeds. */
  failingSinceMs: number | undefined
}

interface UploadBacklog {
  readonly pendingBytes: number
  readonly lagMs: number
  /** How long the uploads of some topic have been failing. */
  readonly failingMs: number
}

export class Offloader {
  private readonly deps: Dependencies
  private readonly tracked = new Map<TopicId, Tracked>()
  private readonly queue = new Set<TopicId>()
  private readonly logged = new LogRateLimiter(LOG_INTERVAL_MS, LOGGED_KINDS_MAX)
  private readonly large: PrioritySemaphore
  private running = 0
  private timer: Timer | undefined
  private isScheduled = false
  private stopped = false

  constructor(deps: Dependencies) {
    this.deps = deps
    this.large = new PrioritySemaphore(transfersAtOnce(deps.limits, LARGE_BYTES))
  }

  start(): void {
    for (const topicId of this.deps.context.metadata.localTopics().keys())
      this.onTopicChanged(topicId)
    this.schedulePass()
  }

  stop(): void {
    this.stopped = true
    this.timer?.cancel()
    for (const { retry } of this.tracked.values()) retry?.cancel()
  }

  onTopicChanged(topicId: TopicId): void {
    const topic = this.topicOf(topicId)
    if (topic === undefined || !topic.active.some((range) => this.leads(range))) {
      this.tracked.get(topicId)?.retry?.cancel()
      this.tracked.delete(topicId)
      this.queue.delete(topicId)
      return
    }
    const tracked = this.tracked.get(topicId) ?? {
      isRunning: false,
      hasChanged: false,
      failures: 0,
      retry: undefined,
      failingSinceMs: undefined,
    }
    this.tracked.set(topicId, tracked)
    this.enqueue(topicId, tracked)
  }

  /** Visits every segment of the tiered topics that this broker leads. */
  backlog(): UploadBacklog {
    const { ports, wallClocks } = this.deps
    const nowMs = wallClocks.latest()
    const backlog = { pendingBytes: 0, lagMs: 0, failingMs: 0 }
    for (const [topicId, { failingSinceMs = Infinity }] of this.tracked) {
      const topic = this.topicOf(topicId)
      if (topic === undefined) continue
      const { pendingBytes, lagMs } = remoteStatusOf(topic, nowMs, this.rangesOf(topic))
      backlog.pendingBytes += pendingBytes
      backlog.lagMs = Math.max(backlog.lagMs, lagMs)
      backlog.failingMs = Math.max(backlog.failingMs, ports.clock.monotonic() - failingSinceMs)
    }
    return backlog
  }

  private topicOf(topicId: TopicId): Topic | undefined {
    const topic = ifPresent(this.deps.context.metadata.topic(topicId))
    return topic !== undefined && hasRemoteStorage(topic.policy) ? topic : undefined
  }

  private leads(range: Range | undefined): boolean {
    return range !== undefined && openOf(range)?.replicas[0] === this.deps.options.nodeId
  }

  private rangesOf(topic: Topic): readonly Range[] {
    return rangesLedBy(topic, this.deps.options.nodeId)
  }

  private schedulePass(): void {
    this.timer = this.deps.ports.clock.after(this.deps.options.retentionCheckMs, () => {
      for (const [topicId, tracked] of this.tracked) this.enqueue(topicId, tracked)
      this.schedulePass()
    })
  }

  private enqueue(topicId: TopicId, tracked: Tracked): void {
    if (tracked.isRunning) tracked.hasChanged = true
    else if (tracked.retry === undefined) this.queue.add(topicId)
    this.schedule()
  }

  private schedule(): void {
    if (this.isScheduled || this.queue.size === 0) return
    this.isScheduled = true
    this.deps.ports.clock.nextTurn(() => {
      this.isScheduled = false
      for (const topicId of this.queue) {
        if (this.stopped || this.running === TOPICS_AT_ONCE) return
        this.queue.delete(topicId)
        void this.run(topicId)
      }
    })
  }

  private async run(topicId: TopicId): Promise<void> {
    const [topic, tracked] = [this.topicOf(topicId), this.tracked.get(topicId)]
    if (topic === undefined || tracked === undefined) return
    this.running++
    tracked.isRunning = true
    tracked.hasChanged = false
    const results = await Promise.allSettled([
      this.offloadDue(topic),
      ...this.nextUploads(topic, tracked.failures).map((of) => this.upload(topic, of)),
    ])
    this.running--
    tracked.isRunning = false
    this.schedule()
    if (this.stopped || this.tracked.get(topicId) !== tracked) return
    const failed = results.find((result) => result.status === 'rejected')
    if (failed !== undefined) return this.onFailure(topic, tracked, asBrokerError(failed.reason))
    tracked.failures = 0
    tracked.failingSinceMs = undefined
    // Every upload and offload changes the topic, which asks for the next turn.
    if (tracked.hasChanged) this.enqueue(topicId, tracked)
  }

  private onFailure({ topicId, name }: Topic, tracked: Tracked, error: EastGuardError): void {
    const { clock, log } = this.deps.ports
    const nowMs = clock.monotonic()
    tracked.failingSinceMs ??= nowMs
    if (this.logged.next(error.code, nowMs) !== undefined) {
      const what = 'an upload to the object store failed and will be tried again; local copies stay'
      log.warn(what, { topic: name, why: error.message })
    }
    tracked.retry = clock.after(backoffMs(++tracked.failures, RETRY_MS_MIN, RETRY_MS_MAX), () => {
      tracked.retry = undefined
      this.enqueue(topicId, tracked)
    })
  }

  /** Oldest first, but after failures the later ones get a turn too. */
  private nextUploads(topic: Topic, failures: number): readonly SegmentOfRange[] {
    const pending = this.rangesOf(topic)
      .flatMap((range) =>
        range.segments
          .filter((segment) => needsUpload(segment) && segment.digest !== '')
          .map((segment) => ({ range, segment })),
      )
      .sort((a, b) => a.segment.openedAtMs - b.segment.openedAtMs)
    const from = (failures % Math.ceil(pending.length / UPLOADS_PER_TURN)) * UPLOADS_PER_TURN
    return pending.slice(from, from + UPLOADS_PER_TURN)
  }

  private upload(topic: Topic, of: SegmentOfRange): Promise<void> {
    return requestUpload(this.deps, topic, of, () => {
      if (this.stopped) throw new EastGuardError('BROKER_STOPPED', 'the broker is stopping')
    })
  }

  private async offloadDue(topic: Topic): Promise<void> {
    const { options, context, wallClocks } = this.deps
    const { topicId } = topic
    const limits = localRetentionLimits(topic.policy)
    if (limits.retentionMs < 0 && limits.retentionBytes < 0) return
    const now = wallClocks.now(isAlone(context.metadata, options))
    const localBytes = (range: number, { segment }: Segment): number =>
      context.store.find({ topicId, range, segment })?.bytes ?? 0
    const drops = dropsOf(topic, now, localBytes, limits)
    const below = new Map(drops.map(({ range, belowSegment }) => [range, belowSegment]))
    for (const range of this.rangesOf(topic)) {
      const due = range.segments.filter(
        (one) =>
          one.segment < (below.get(range.range) ?? 0) &&
          one.digest !== '' &&
          !(isOffloaded(one) || needsUpload(one)),
      )
      const next = this.nextOffloads(topic, range, due)
      if (next.length > 0) await this.offload(topic, range, next)
    }
  }

  /** A damaged upload waits for its repair. */
  private nextOffloads(topic: Topic, range: Range, due: readonly Segment[]): readonly Segment[] {
    const next: Segment[] = []
    let large = 0
    for (const segment of due) {
      const at = recordedUpload(topic, { range, segment })?.at
      if (at !== undefined && this.deps.damaged.has(at)) continue
      next.push(segment)
      if (isLarge(segment)) large++
      if (next.length === OFFLOADS_PER_TURN || large === UPLOADS_PER_TURN) break
    }
    return next
  }

  private async offload(topic: Topic, range: Range, due: readonly Segment[]): Promise<void> {
    const { connection, context, ports } = this.deps
    const segments: { segment: number; uploadId: string }[] = []
    await forEachConcurrently(due, UPLOADS_PER_TURN, async (segment) => {
      if (await this.isSound(topic, { range, segment }))
        segments.push({ segment: storageNumber(segment), uploadId: segment.upload?.id ?? '' })
    })
    if (segments.length === 0) return
    await connection.verify()
    const command = { topicId: topic.topicId, range: range.range, segments }
    const result = await context.metadata.propose({ kind: 'OffloadSegments', ...command })
    const offloaded = result.ok ? result.answer.offloaded : 0
    const what = 'segments past their local retention are now only in the object store'
    if (offloaded > 0) ports.log.info(what, { topic: topic.name, segments: offloaded })
  }

  /** An empty segment has no upload, and needs none. */
  private async isSound(topic: Topic, of: SegmentOfRange): Promise<boolean> {
    const { checker, damaged } = this.deps
    const at = recordedUpload(topic, of)?.at
    if (at === undefined) return true
    const check = () => checker.check(at, { upload: of.segment.upload })
    const damage = await (isLarge(of.segment) ? this.large.run(check) : check())
    if (damage !== undefined) await damaged.reportIfInTopic(at, damage)
    return damage === undefined
  }
}

function isLarge({ upload }: Segment): boolean {
  return (upload?.bytes ?? 0) > SMALL_BYTES_MAX
}
