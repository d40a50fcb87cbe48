// Copies a topic's records from a backup into this cluster's store, under the topic's new id.
//
// Each finished segment leaves a record at restores/<topic id>/, so that a later attempt with the same
// reservation goes on from there. The collector removes those records before the objects that they name.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import type { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import type { Segment, Topic } from '../../../core/metadata/types.ts'
import type { BackupGap } from '../../../model/cluster/backup.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { MemoryLimits } from '../../../model/memory-limits.ts'
import { type SegmentKey, segmentRefOf, storageNumber } from '../../../model/segment/key.ts'
import { RESTORED_ID_PREFIX, UPLOAD_ID_BYTES } from '../../../model/segment/upload.ts'
import { MIB } from '../../../model/topic/policy.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { RemoteWriter } from '../../../storage/remote/remote-writer.ts'
import { verifyUpload } from '../../../storage/remote/verify.ts'
import { EntryDigest } from '../../../storage/segment/digest.ts'
import type { BackgroundBudget } from '../../common/background-budget.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { encodeObject, findObjectAt, jsonObject } from '../format/manifest.ts'
import type { Job } from '../jobs/job.ts'
import type { PlannedSegment, RestorePlan } from './restore-plan.ts'
import { asDamage, SavedTopic } from './saved-topic.ts'

const COPIES_MAX = 3
const SEGMENTS_PER_TOPIC = 4
/** The memory that the copy of a large segment can need. */
export const COPY_BYTES: number = 36 * MIB
const SMALL_BYTES_MAX = MIB

const CONTENTS = z.object({
  endEntry: z.int(),
  digest: z.string(),
  upload: z.object({
    id: z.string(),
    parts: z.int(),
    bytes: z.number(),
    maxTimestamp: z.number(),
    hasTransactions: z.boolean(),
  }),
})
type Contents = z.infer<typeof CONTENTS>
const PROGRESS = jsonObject('progress', CONTENTS)

export interface TopicCopyDeps {
  readonly ports: BrokerPorts
  readonly abandonedMs: number
  readonly memory: { readonly limits: MemoryLimits }
  readonly budget: BackgroundBudget
  /** Raises the alert for a damaged object of this cluster's store, and starts its repair. */
  reportDamage(error: EastGuardError): Promise<void>
}

export interface CopyJob {
  readonly job: Job
  readonly source: ObjectReader
  readonly target: ObjectStore
  /** Limits the large segments that all topics copy at once. */
  readonly large: PrioritySemaphore
  readonly allowsGaps: boolean
  /** Gets each damaged object of the source. */
  onDamage(error: EastGuardError): void
}

export class TopicCopy {
  /** The offsets that could not be read, and became holes. */
  readonly gaps: BackupGap[] = []
  private readonly deps: TopicCopyDeps
  private readonly of: CopyJob
  private readonly topicId: TopicId
  private readonly records: SavedTopic
  private readonly recorded = new Set<string>()

  constructor(deps: TopicCopyDeps, of: CopyJob, saved: Topic, topicId: TopicId) {
    this.deps = deps
    this.of = of
    this.topicId = topicId
    this.records = new SavedTopic(of.source, saved, {
      onRead: (bytes) => of.job.pace(deps.budget, bytes),
      warn: (text) => of.job.warn(text),
      onDamage: (gap, error) => {
        of.onDamage(error)
        if (!of.allowsGaps) throw error
        if (this.gaps.push(gap) === 1) of.job.warn(error.message)
      },
    })
  }

  /** Returns one segment for each of the plan's. Rejects with DAMAGED. */
  async run(plan: RestorePlan): Promise<readonly Segment[]> {
    const { job, target, large } = this.of
    for await (const { key } of listAll(job.reader(target), this.progressDir))
      this.recorded.add(key)
    await large.run(() => this.records.loadOutcomes())
    const copies = plan.segments.map(({ range, from, generation }) => ({
      ...(range.segments[from] as Segment),
      ...(generation !== undefined && { generation }),
    }))
    await forEachSegment(plan, large, async (planned, i) => {
      const segment = copies[i] as Segment
      const key = {
        topicId: this.topicId,
        range: planned.range.range,
        segment: storageNumber(segment),
      }
      const contents = await this.resumeOrCopy(planned, key)
      copies[i] = { ...segment, ...contents, bytes: contents.upload.bytes }
    })
    return copies
  }

  private get progressDir(): string {
    return `restores/${this.topicId}/`
  }

  private async resumeOrCopy(planned: PlannedSegment, key: SegmentKey): Promise<Contents> {
    const { job, target } = this.of
    const progressKey = `${this.progressDir}${key.range}-${key.segment}`
    const earlier = this.recorded.has(progressKey)
      ? await findObjectAt(job.reader(target), progressKey, PROGRESS).catch((error: unknown) => {
          if (!hasCode(error, 'DAMAGED')) throw error
        })
      : undefined
    if (earlier !== undefined && (await this.damageOf(key, earlier)) === undefined) {
      job.bytesTotal -= planned.bytes
      return earlier
    }
    const contents = await this.soundCopy(planned, key)
    // A copy with gaps is not recorded as finished, because a later attempt may find the damaged
    // objects repaired.
    if (this.gaps.length === 0)
      await job.writer(target).put(progressKey, encodeObject(PROGRESS, contents))
    return contents
  }

  /**
   * Copies a segment and reads it back, because that copy is the cluster's only one until brokers
   * download it, which they may never do for a tiered topic.
   */
  private async soundCopy(planned: PlannedSegment, key: SegmentKey): Promise<Contents> {
    for (let attempt = 1; ; attempt++) {
      const contents = await this.copy(planned, key)
      const damage = await this.damageOf(key, contents)
      if (damage === undefined) return contents
      if (attempt < COPIES_MAX) continue
      const message = `this cluster's store does not return what the restore writes: ${damage.message}`
      throw new EastGuardError('OBJECT_STORE_UNAVAILABLE', message, { retriable: false })
    }
  }

  private damageOf(key: SegmentKey, { upload }: Contents): Promise<EastGuardError | undefined> {
    const { job, target } = this.of
    return verifyUpload(job.reader(target), key, upload.id, () => job.pause()).then(
      () => undefined,
      asDamage,
    )
  }

  private async copy(
    { range, from, to, bytes }: PlannedSegment,
    key: SegmentKey,
  ): Promise<Contents> {
    const { job, target } = this.of
    const writer = new RemoteWriter({
      key,
      id: RESTORED_ID_PREFIX + toHex(this.deps.ports.random.bytes(UPLOAD_ID_BYTES)),
      expectedBytes: bytes,
      put: (name, part) => job.writer(target).put(name, part),
    })
    const digest = new EntryDigest(segmentRefOf(key))
    let endEntry = 0
    for await (const piece of this.records.read(range, from, to)) {
      const numbered = piece.entries.map((entry) => ({ ...entry, entryNumber: endEntry++ }))
      for (const entry of numbered) digest.add(entry)
      await writer.add(numbered)
      job.bytesDone += piece.bytes
    }
    return { endEntry, digest: digest.hex(), upload: await writer.finish() }
  }
}

/** Runs `work` for the planned segments that have records, within the memory limit. */
export function forEachSegment(
  { segments }: RestorePlan,
  large: PrioritySemaphore,
  work: (planned: PlannedSegment, index: number) => Promise<void>,
): Promise<void> {
  return forEachConcurrently(segments, SEGMENTS_PER_TOPIC, async (planned, index) => {
    if (planned.bytes > SMALL_BYTES_MAX) await large.run(() => work(planned, index))
    else if (planned.bytes > 0) await work(planned, index)
  })
}
