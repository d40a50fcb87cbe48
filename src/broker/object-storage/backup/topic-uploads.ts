// Brings a topic's segments into the store for a backup, and reads them back.
//
// An upload is read once: the backup notes when its objects were written, and later backups skip it
// while that time is unchanged and nothing has marked it as damaged.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import {
  activeOf,
  isOffloaded,
  rangeByNumber,
  segmentByNumber,
} from '../../../core/metadata/lookup.ts'
import { lostSegment } from '../../../core/metadata/topic.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { BackupGap } from '../../../model/cluster/backup.ts'
import type { TopicId } from '../../../model/ids.ts'
import { keyText } from '../../../model/segment/key.ts'
import { isLost, LOST_SEALED } from '../../../model/segment/lost.ts'
import type { ListedObject } from '../../../ports/object-store.ts'
import { listAll, topicDir, uploadOfKey } from '../../../storage/remote/keys.ts'
import {
  damagedObject,
  isComplete,
  isDamage,
  type ObjectReader,
} from '../../../storage/remote/remote-segment.ts'
import { verifyUpload } from '../../../storage/remote/verify.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { findBackup, isUnreadable } from '../format/catalog.ts'
import { gapsOfSegment } from '../format/gaps.ts'
import { findObject, VERIFIED } from '../format/manifest.ts'
import { cutTopic, missingSegments, uploadsOf } from '../format/topic-cut.ts'
import type { Job } from '../jobs/job.ts'
import { knownDamagedUploads } from '../tiering/damaged-uploads.ts'
import { keyOf, requestUpload, type UploadCalls } from '../tiering/request-upload.ts'
import { BACKUP_WAIT_MS, GAP_RETRY_MS } from '../timings.ts'
import type { RangeEnds } from './range-ends.ts'

const UPLOADS_PER_TOPIC = 4
const REPAIRS_MAX = 2
/** How often a topic's segments may be replaced before they are pinned. */
export const REPLACEMENTS_MAX = 20

export interface TopicUploadsDeps extends UploadCalls {
  readonly metadata: MetadataLog
  readonly rangeEnds: RangeEnds
  /** Limits what backups and restores read from the store. */
  readonly budget: BackgroundBudget
  reportDamage(error: EastGuardError): Promise<void>
}

export interface Target {
  readonly topicId: TopicId
  /** For each partition, the offset up to which the backup must have the records. */
  readonly ends: readonly number[]
  /** Gets each newer state of the topic. */
  onTopic(topic: Topic): void
}

export class TopicUploads {
  /** By directory, the time of the newest object of each upload that was read back. */
  readonly verified: Map<string, number> = new Map()
  private readonly deps: TopicUploadsDeps
  private readonly store: ObjectReader
  private readonly job: Job
  private verifiedEarlier = new Map<string, number>()
  /** The keys of the segments that no replica can upload, by topic. */
  private readonly failed = new Map<TopicId, Set<string>>()
  private readonly repairs = new Map<string, number>()
  /** The directories of the damaged uploads that cannot be repaired. */
  private readonly damaged = new Set<string>()

  constructor(deps: TopicUploadsDeps, store: ObjectReader, job: Job) {
    this.deps = deps
    this.store = job.reader(store)
    this.job = job
  }

  async loadVerified(): Promise<void> {
    const { store } = this
    try {
      const { id } = await findBackup(store, '')
      this.verifiedEarlier = new Map(await findObject(store, id, VERIFIED))
    } catch (error) {
      if (!hasCode(error, 'UNKNOWN_BACKUP') && !isUnreadable(error)) throw error
    }
    for (const dir of await knownDamagedUploads(store)) this.verifiedEarlier.delete(dir)
  }

  /** Starts the rolls that the target needs. Those that fail are repeated by `complete`. */
  async roll(target: Target): Promise<void> {
    const topic = await this.fresh(target)
    if (topic === undefined) return
    target.onTopic(topic)
    for (const { range, segment } of this.missing(topic, target))
      if (segment.state === 'open') await this.deps.rangeEnds.roll(topic, range).catch(() => {})
  }

  /**
   * Returns the topic once the store has all of the target that it can get, or undefined if the topic
   * was deleted. Sealed segments that could not be uploaded are marked as lost in it.
   */
  async complete(target: Target): Promise<Topic | undefined> {
    for (;;) {
      const topic = await this.upload(target)
      if (topic === undefined || (await this.verify(cutTopic(topic)))) return topic
    }
  }

  /** The offsets of the sealed segments that this backup could not store. */
  gapsOf(topic: Topic): readonly BackupGap[] {
    const lost = topic.ranges.flatMap((range) =>
      range.segments
        .filter((segment) => isLost(segment) && this.hasFailed(topic, { range, segment }))
        .map((segment) => ({ range, segment })),
    )
    const damaged = uploadsOf(topic).filter(({ dir }) => this.damaged.has(dir))
    return [...lost, ...damaged].flatMap((of) => gapsOfSegment(topic, of))
  }

  async fresh({ topicId }: Pick<Topic, 'topicId'>): Promise<Topic | undefined> {
    const topic = await this.job.retry(() => this.deps.metadata.readBarrier({ topicId }))
    if (topic === undefined || !this.failed.has(topicId)) return topic
    const ranges = topic.ranges.map((range) => ({
      ...range,
      segments: range.segments.map((segment) =>
        segment.state === 'sealed' &&
        segment.upload === undefined &&
        this.hasFailed(topic, { range, segment })
          ? lostSegment(segment, LOST_SEALED)
          : segment,
      ),
    }))
    return { ...topic, ranges, active: activeOf(ranges) }
  }

  private hasFailed(topic: Topic, of: SegmentOfRange): boolean {
    return this.failed.get(topic.topicId)?.has(keyText(keyOf(topic, of))) === true
  }

  private missing(topic: Topic, { ends }: Target): readonly SegmentOfRange[] {
    return missingSegments(topic, ends).filter((of) => !this.hasFailed(topic, of))
  }

  private async upload(target: Target): Promise<Topic | undefined> {
    const compactions = new Set<string>()
    for (;;) {
      const { topic, ready } = await this.nextUploads(target)
      if (topic === undefined || ready.length === 0) return topic
      compactions.add(topic.ranges.map(({ segments }) => segments[0]?.generation).join())
      if (compactions.size > REPLACEMENTS_MAX * topic.active.length) throw replacedTooOften(topic)
      this.job.bytesTotal += ready.reduce((sum, { segment }) => sum + (segment.bytes ?? 0), 0)
      await forEachConcurrently(ready, UPLOADS_PER_TOPIC, (of) => this.uploadSegment(topic, of))
    }
  }

  /** Waits until a missing segment is settled, or none is missing. */
  private async nextUploads(
    target: Target,
  ): Promise<{ topic: Topic | undefined; ready: readonly SegmentOfRange[] }> {
    let stuck: Topic | undefined
    const attempt = async () => {
      stuck = undefined
      const topic = await this.fresh(target)
      if (topic === undefined) return { topic, ready: [] }
      target.onTopic(topic)
      const missing = this.missing(topic, target)
      const ready = missing.filter(({ segment }) => segment.digest !== '')
      if (missing.length === 0 || ready.length > 0) return { topic, ready }
      stuck = topic
      for (const { range, segment } of missing)
        if (segment.state === 'open') await this.deps.rangeEnds.roll(topic, range)
      const message = `a segment of topic ${topic.name} is not yet sealed and verified on its replicas`
      throw new EastGuardError('NOT_READY', message)
    }
    try {
      return await this.job.retry(attempt, BACKUP_WAIT_MS)
    } catch (error) {
      if (stuck === undefined) throw error
      this.giveUp(stuck, this.missing(stuck, target), error)
      return await this.nextUploads(target)
    }
  }

  /**
   * Each attempt looks the segment up again, because its replicas may have changed, or it may have
   * been dropped or compacted.
   */
  private async uploadSegment(before: Topic, of: SegmentOfRange): Promise<void> {
    const { deps, job } = this
    const key = keyOf(before, of)
    const attempt = async (): Promise<void> => {
      const topic = await this.fresh(before)
      const range = topic && rangeByNumber(topic, key.range)
      const segment = range && segmentByNumber(range, key.segment)
      if (topic === undefined || range === undefined || segment === undefined) return
      if (segment.upload?.id !== of.segment.upload?.id || isOffloaded(segment)) return
      await requestUpload(deps, topic, { range, segment }, (bytes) => {
        job.bytesDone += bytes
        job.throwIfInterrupted()
      }).catch((error: unknown) => {
        job.throwIfInterrupted()
        if (!(error instanceof EastGuardError) || hasCode(error, 'OBJECT_STORE_MISCONFIGURED'))
          throw error
        const message = `segment ${segment.segment} of topic ${topic.name} cannot be uploaded: ${error.message}`
        throw new EastGuardError(error.code, message, { hint: error.hint, retriable: true })
      })
    }
    await job
      .retry(attempt, this.failed.has(before.topicId) ? GAP_RETRY_MS : undefined)
      .catch((error: unknown) => this.giveUp(before, [of], error))
  }

  /**
   * Leaves the segments out of the backup as gaps. Throws the error instead if it concerns
   * more than these segments.
   */
  private giveUp(topic: Topic, segments: readonly SegmentOfRange[], error: unknown): void {
    this.job.throwIfInterrupted()
    if (!hasCode(error, 'DAMAGED', 'DISK_FAILED', 'NOT_READY', 'NOT_REPLICA')) throw error
    const keys = this.failed.get(topic.topicId) ?? new Set()
    if (keys.size === 0) this.job.warn((error as Error).message)
    for (const of of segments) keys.add(keyText(keyOf(topic, of)))
    this.failed.set(topic.topicId, keys)
  }

  /** Returns false if an upload was replaced or dropped, so that the topic must be read again. */
  private async verify(topic: Topic): Promise<boolean> {
    const { job, deps } = this
    const left = uploadsOf(topic).filter(
      ({ dir }) => !this.verified.has(dir) && !this.damaged.has(dir),
    )
    if (left.length === 0) return true
    const byDir = new Map<string, ListedObject[]>(left.map(({ dir }) => [dir, []]))
    for await (const object of listAll(this.store, topicDir(topic.topicId)))
      byDir.get(uploadOfKey(object.key)?.dir ?? '')?.push(object)
    let isCurrent = true
    await forEachConcurrently(left, UPLOADS_PER_TOPIC, async (of) => {
      const objects = byDir.get(of.dir) ?? []
      const writtenMs = objects.reduce((latest, { modifiedMs }) => Math.max(latest, modifiedMs), 0)
      try {
        if (!isComplete(of.upload, objects)) {
          const why = `objects of segment ${of.segment.segment} of topic ${topic.name} are missing`
          throw damagedObject(this.store, of.dir, why)
        }
        if (this.verifiedEarlier.get(of.dir) !== writtenMs)
          await verifyUpload(this.store, keyOf(topic, of), of.upload.id, (bytes) =>
            job.pace(deps.budget, bytes),
          )
        this.verified.set(of.dir, writtenMs)
      } catch (error) {
        if (!isDamage(error)) throw error
        isCurrent = false
        await this.repair(topic, of.dir, error)
      }
    })
    return isCurrent
  }

  private async repair({ topicId }: Topic, dir: string, error: EastGuardError): Promise<void> {
    const topic = await this.fresh({ topicId })
    const of = topic && uploadsOf(topic).find((each) => each.dir === dir)
    if (topic === undefined || of === undefined) return
    const key = keyText(keyOf(topic, of))
    const attempts = (this.repairs.get(key) ?? 0) + 1
    this.repairs.set(key, attempts)
    this.verifiedEarlier.delete(dir)
    if (!isOffloaded(of.segment) && attempts <= REPAIRS_MAX)
      return await this.uploadSegment(topic, of)
    await this.deps.reportDamage(error)
    this.job.warn(error.message)
    this.damaged.add(dir)
  }
}

export function replacedTooOften({ name }: Topic): EastGuardError {
  const message = `retention or compaction replaces the segments of topic ${name} faster than they are backed up`
  const hint =
    'raise object_store_upload_bytes_per_second, or the max_compaction_lag_ms or retention of the topic'
  return new EastGuardError('TIMEOUT', message, { hint })
}
