// Applies `remote_storage` to the ranges that this broker leads, and to their sealed ancestors.
//
//   settled ──a replica uploads it──> recorded ──past local retention, objects read back──> offloaded
//
// Replicas delete their files when they apply OffloadSegments, as after any reassignment. Topics
// take turns, a few segments each. All state follows from the metadata, so a new leader just goes on.

import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../../base/scope.ts'
import { isOffloaded, needsUpload, openOf } from '../../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import type { TopicId } from '../../../model/ids.ts'
import { type MemoryLimits, transfersAtOnce } from '../../../model/memory-limits.ts'
import { storageNumber } from '../../../model/segment/key.ts'
import { hasRemoteStorage, localRetentionLimits, MIB } from '../../../model/topic/policy.ts'
import { throwIfStopped } from '../../common/errors.ts'
import { isAlone } from '../../maintenance/maintenance-scheduler.ts'
import { dropsOf } from '../../maintenance/retention.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import { ifPresent } from '../../metadata/topic-lookup.ts'
import type { RangeContext } from '../../range/context.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import type { StoreConnection } from '../store/store-connection.ts'
import type { DamagedUploads } from './damaged-uploads.ts'
import { remoteStatusOf } from './remote-status.ts'
import { requestUpload } from './request-upload.ts'
import { TopicTurns } from './topic-turns.ts'
import type { UploadChecker } from './upload-checker.ts'
import { rangesLedBy, recordedUpload } from './uploads.ts'

const UPLOADS_PER_TURN = 4
const OFFLOADS_PER_TURN = 32
/**
 * A segment above this size counts as large. A turn reads back at most UPLOADS_PER_TURN large
 * segments.
 */
const SMALL_BYTES_MAX = MIB
/** The memory that reading back a large segment can need. */
const LARGE_BYTES = 16 * MIB

interface Dependencies extends Uses<'options' | 'ports' | 'wallClocks' | 'calls'> {
  readonly scope: Scope
  readonly context: Pick<RangeContext, 'metadata' | 'store'>
  readonly connection: StoreConnection
  readonly checker: UploadChecker
  readonly damaged: DamagedUploads
  readonly limits: MemoryLimits
}

interface UploadBacklog {
  readonly pendingBytes: number
  readonly lagMs: number
  /** How long the uploads of some topic have been failing. */
  readonly failingMs: number
}

export class Offloader {
  private readonly deps: Dependencies
  private readonly large: PrioritySemaphore
  private readonly turns: TopicTurns

  constructor(deps: Dependencies) {
    this.deps = deps
    this.large = new PrioritySemaphore(transfersAtOnce(deps.limits, LARGE_BYTES))
    this.turns = new TopicTurns(deps, {
      passMs: deps.options.retentionCheckMs,
      failure: 'an upload to the object store failed and will be tried again; local copies stay',
      topicOf: (topicId) => this.topicOf(topicId),
      turn: (topic, failures) => this.turn(topic, failures),
    })
  }

  start(): void {
    this.turns.start(this.deps.context.metadata.localTopics().keys())
  }

  onTopicChanged(topicId: TopicId): void {
    this.turns.onTopicChanged(topicId)
  }

  /** Visits every segment of the tiered topics that this broker leads. */
  backlog(): UploadBacklog {
    const nowMs = this.deps.wallClocks.latest()
    const backlog = { pendingBytes: 0, lagMs: 0, failingMs: 0 }
    for (const { topic, failingMs } of this.turns.topics()) {
      const { pendingBytes, lagMs } = remoteStatusOf(topic, nowMs, this.rangesOf(topic))
      backlog.pendingBytes += pendingBytes
      backlog.lagMs = Math.max(backlog.lagMs, lagMs)
      backlog.failingMs = Math.max(backlog.failingMs, failingMs)
    }
    return backlog
  }

  private topicOf(topicId: TopicId): Topic | undefined {
    const topic = ifPresent(this.deps.context.metadata.topic(topicId))
    if (topic === undefined || !hasRemoteStorage(topic.policy)) return undefined
    const leads = (range: Range): boolean => openOf(range)?.replicas[0] === this.deps.options.nodeId
    return topic.active.some(leads) ? topic : undefined
  }

  private rangesOf(topic: Topic): readonly Range[] {
    return rangesLedBy(topic, this.deps.options.nodeId)
  }

  private async turn(topic: Topic, failures: number): Promise<void> {
    const results = await Promise.allSettled([
      this.offloadDue(topic),
      ...this.nextUploads(topic, failures).map((of) => this.upload(topic, of)),
    ])
    const failed = results.find((result) => result.status === 'rejected')
    if (failed !== undefined) throw failed.reason
  }

  /**
   * The segments to upload in this turn, oldest first. Each failure moves on to later segments, so
   * that one segment cannot block the others.
   */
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
    return requestUpload(this.deps, topic, of, () => throwIfStopped(this.deps.scope))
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

  /**
   * The segments to offload in this turn. One whose upload is damaged keeps its local copies until
   * that is repaired.
   */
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

  /**
   * Whether the segment's upload can be read back intact. An empty segment has no upload, and
   * passes.
   */
  private async isSound(topic: Topic, of: SegmentOfRange): Promise<boolean> {
    const { checker, damaged } = this.deps
    const at = recordedUpload(topic, of)?.at
    assert(at !== undefined || !needsUpload(of.segment), 'records are uploaded before an offload')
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
