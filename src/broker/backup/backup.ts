// Takes one backup while clients run (docs/internals/object-storage.md#backups).
//
//   committed offsets ──> each topic's end, once its open transactions are over ──> roll
//     ──> upload ──> write pages and pins ──> the metadata still has those uploads ──> manifest
//
// The offsets come first, so that they lie within the records and their transactions are included.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { isOffloaded, rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import { emptyState, putTopic } from '../../core/metadata/machine.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { TopicId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { isSystemTopic } from '../../model/topic/name.ts'
import type { ListedObject, ObjectStore } from '../../ports/object-store.ts'
import { listAll, topicDir, uploadOfKey } from '../../storage/remote/keys.ts'
import { damagedObject, isComplete } from '../../storage/remote/remote-segment.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { BrokerOptions, BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import type { TopicList } from '../listing/topic-list.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import { requestUpload, type SegmentOfRange } from '../tiering/request-upload.ts'
import { putUnlessPresent, type StoreConnection } from '../tiering/store-connection.ts'
import { CompactionPauses } from './compaction-pauses.ts'
import { saveGroups } from './groups.ts'
import type { Job } from './job.ts'
import {
  ABANDONED,
  type BackupObject,
  backupKey,
  encodeObject,
  MANIFEST,
  type Manifest,
  newBackupId,
  pinsPage,
  readObject,
  topicsPage,
  USERS,
} from './manifest.ts'
import type { RangeEnds } from './range-ends.ts'
import { cutTopic, missingSegments, uploadsOf } from './topic-cut.ts'

const TOPICS_AT_ONCE = 16
const UPLOADS_PER_TOPIC = 4
const TOPICS_PER_PAGE = 100
/** Longer than Kafka's longest transaction, and than the wait for a lost replica. */
const WAIT_MS = 20 * 60_000
/** How often a topic's segments may be replaced before they are pinned. */
const REPLACEMENTS_MAX = 20

export interface BackupDeps {
  readonly options: BrokerOptions
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly wallClocks: WallClocks
  readonly calls: PeerCalls
  readonly connection: StoreConnection
  readonly rangeEnds: RangeEnds
  readonly topicList: Pick<TopicList, 'read'>
  readonly offsets: OffsetsApi
}

interface Target {
  readonly topicId: TopicId
  /** The backup must have each partition up to here. */
  ends: readonly number[]
}

export class Backup {
  private readonly deps: BackupDeps
  private readonly store: ObjectStore
  private readonly job: Job
  private readonly startedAtMs: number
  private readonly topics: Manifest['topics'] = []
  private readonly pauses: CompactionPauses
  private pages = 0

  constructor(deps: BackupDeps, store: ObjectStore, job: Job) {
    this.deps = deps
    this.store = store
    this.job = job
    this.pauses = new CompactionPauses(deps.ports.clock, deps.calls)
    this.startedAtMs = deps.wallClocks.latest()
    job.backupId = newBackupId(this.startedAtMs, deps.ports.random)
  }

  run(scheduled: boolean): Promise<Manifest> {
    return this.take(scheduled).finally(() => this.pauses.releaseAll())
  }

  private async take(scheduled: boolean): Promise<Manifest> {
    const { deps, job } = this
    job.step = 'reading the committed offsets'
    const groupPages = await saveGroups(deps.offsets, job)
    await job.retry(() => deps.metadata.readBarrierOnAll())
    const listed = await job.retry(() => deps.topicList.read())
    const targets = listed
      .filter(({ name }) => !isSystemTopic(name))
      .map(({ topicId }): Target => ({ topicId, ends: [] }))
    job.topicsTotal = targets.length
    job.step = 'checking the earlier uploads'
    await forEachConcurrently(targets, TOPICS_AT_ONCE, (target) => this.replaceIncomplete(target))
    job.step = 'rolling the open segments'
    await forEachConcurrently(targets, TOPICS_AT_ONCE, (target) => this.seal(target))
    job.step = 'uploading'
    await forEachConcurrently(targets, TOPICS_AT_ONCE, async (target) => {
      await this.upload(target)
      this.pauses.release(target.topicId)
      job.topicsDone++
    })
    job.step = 'writing the manifest'
    for (let at = 0; at < targets.length; at += TOPICS_PER_PAGE)
      await this.pin(targets.slice(at, at + TOPICS_PER_PAGE))
    for (const [object, groups] of groupPages) await this.write(object, groups)
    const { access } = deps.metadata.state
    job.users = access.users.size
    const users = new Map([...access.users].map(([name, user]) => [name, { ...user, tokens: [] }]))
    await this.write(USERS, { ...emptyState(), access: { ...emptyState().access, users } })
    return await this.finish({
      id: job.backupId,
      clusterId: deps.options.clusterId,
      startedAtMs: this.startedAtMs,
      finishedAtMs: deps.wallClocks.latest(),
      scheduled,
      isConsistent: false,
      gaps: [],
      topics: this.topics.sort((a, b) => (a.name < b.name ? -1 : 1)),
      groups: job.groups,
      groupPages: groupPages.length,
      users: job.users,
    })
  }

  private fresh({ topicId }: Pick<Target, 'topicId'>): Promise<Topic | undefined> {
    return this.job.retry(() => this.deps.metadata.readBarrier({ topicId }))
  }

  /** Chooses the target's ends, and starts the rolls that they need. */
  private async seal(target: Target): Promise<void> {
    const { deps, job } = this
    let first: readonly number[] | undefined
    await job.retry(async () => {
      const topic = await this.fresh(target)
      if (topic === undefined) return
      const { committed, stable } = await deps.rangeEnds.of(topic)
      first ??= committed
      if (first.some((offset, partition) => (stable[partition] ?? 0) < offset))
        throw new EastGuardError('NOT_READY', `topic ${topic.name} has an open transaction`)
      // These ends include the markers of those transactions.
      target.ends = committed
      const missing = missingSegments(topic, committed)
      for (const { range, segment } of missing)
        if (segment.state === 'open') await deps.rangeEnds.roll(topic, range)
      job.bytesTotal += missing.reduce((sum, { segment }) => sum + (segment.bytes ?? 0), 0)
    }, WAIT_MS)
  }

  /** Returns the topic once the store has all that the target needs, or undefined if it was deleted. */
  private async upload(target: Target): Promise<Topic | undefined> {
    const { deps, job } = this
    const compactions = new Set<string>()
    for (;;) {
      const { topic, ready } = await job.retry(async () => {
        const found = await this.fresh(target)
        if (found !== undefined) this.pauses.pause(found)
        const missing = found === undefined ? [] : missingSegments(found, target.ends)
        const settled = missing.filter(({ segment }) => segment.digest !== '')
        if (found === undefined || missing.length === 0 || settled.length > 0)
          return { topic: found, ready: settled }
        for (const { range, segment } of missing)
          if (segment.state === 'open') await deps.rangeEnds.roll(found, range)
        const message = `a segment of topic ${found.name} is not yet sealed and verified on its replicas`
        throw new EastGuardError('NOT_READY', message)
      }, WAIT_MS)
      if (topic === undefined || ready.length === 0) return topic
      compactions.add(topic.ranges.map(({ segments }) => segments[0]?.generation).join())
      if (compactions.size > REPLACEMENTS_MAX * topic.active.length) throw replacedTooOften(topic)
      await forEachConcurrently(ready, UPLOADS_PER_TOPIC, (of) => this.uploadSegment(topic, of))
    }
  }

  /** Its replicas can change between attempts, and it can be dropped or compacted. */
  private uploadSegment(before: Topic, { range, segment }: SegmentOfRange): Promise<void> {
    const { deps, job } = this
    const key = { range: range.range, segment: storageNumber(segment) }
    return job.retry(async () => {
      const topic = await this.fresh(before)
      const now = topic && rangeByNumber(topic, key.range)
      const current = now && segmentByNumber(now, key.segment)
      if (topic === undefined || now === undefined || current === undefined) return
      if (current.upload?.id !== segment.upload?.id) return
      await requestUpload(deps, topic, { range: now, segment: current }, (bytes) => {
        job.bytesDone += bytes
        job.throwIfInterrupted()
      }).catch((error: unknown) => {
        job.throwIfInterrupted()
        const isPermanent =
          error instanceof EastGuardError && error.code === 'OBJECT_STORE_MISCONFIGURED'
        if (!(error instanceof EastGuardError) || isPermanent) throw error
        const message = `segment ${segment.segment} of topic ${topic.name} cannot be uploaded: ${error.message}`
        throw new EastGuardError(error.code, message, { hint: error.hint, retriable: true })
      })
    })
  }

  /** An earlier upload is used again only if its objects are still there. */
  private async replaceIncomplete(target: Target): Promise<void> {
    const topic = await this.fresh(target)
    const uploads = topic === undefined ? [] : uploadsOf(topic)
    if (topic === undefined || uploads.length === 0) return
    const byDir = new Map<string, ListedObject[]>(uploads.map(({ dir }) => [dir, []]))
    for await (const object of listAll(this.job.reader(this.store), topicDir(topic.topicId)))
      byDir.get(uploadOfKey(object.key)?.dir ?? '')?.push(object)
    for (const of of uploads) {
      if (isComplete(of.upload, byDir.get(of.dir) ?? [])) continue
      if (!isOffloaded(of.segment)) await this.uploadSegment(topic, of)
      else if (this.dirsOf(await this.fresh(target)).has(of.dir)) {
        const why = `objects of segment ${of.segment.segment} of topic ${topic.name} are missing`
        throw damagedObject(this.store, of.dir, why)
      }
    }
  }

  private dirsOf(topic: Topic | undefined): ReadonlySet<string> {
    return new Set(topic === undefined ? [] : uploadsOf(topic).map(({ dir }) => dir))
  }

  /**
   * The collector reads the pins after it has found an upload unused. So an upload that the metadata
   * still has after its pin was written is safe. A topic that has lost one is cut again.
   */
  private async pin(targets: readonly Target[]): Promise<void> {
    for (let attempt = 1, left = targets; left.length > 0; attempt++) {
      const state = emptyState()
      await forEachConcurrently(left, TOPICS_AT_ONCE, async (target) => {
        const topic = await this.upload(target)
        if (topic !== undefined) putTopic(state, cutTopic(topic))
      })
      const cuts = [...state.topics.values()]
      const page = this.pages++
      await this.write(
        pinsPage(page),
        cuts.flatMap((cut) => [...this.dirsOf(cut)]),
      )
      await this.write(topicsPage(page), state)
      const outdated = new Set<TopicId>()
      await forEachConcurrently(cuts, TOPICS_AT_ONCE, async (cut) => {
        const { name, topicId } = cut
        const current = this.dirsOf(await this.fresh(cut))
        const uploads = uploadsOf(cut)
        const bytes = uploads.reduce((sum, { upload }) => sum + upload.bytes, 0)
        if (uploads.every(({ dir }) => current.has(dir))) {
          this.topics.push({ name, topicId, page, bytes })
          this.pauses.release(topicId)
        } else if (attempt < REPLACEMENTS_MAX) outdated.add(topicId)
        else throw replacedTooOften(cut)
      })
      left = left.filter(({ topicId }) => outdated.has(topicId))
    }
  }

  private write<T>(object: BackupObject<T>, value: T): Promise<void> {
    const key = backupKey(this.job.backupId, object)
    return this.job.writer(this.store).put(key, encodeObject(object, value))
  }

  private async finish(manifest: Manifest): Promise<Manifest> {
    const { job, store } = this
    await job.retry(() => this.deps.connection.verify())
    const bytes = encodeObject(MANIFEST, manifest)
    if (await putUnlessPresent(job.writer(store), backupKey(manifest.id, MANIFEST), bytes))
      return manifest
    // An attempt that seemed to fail may have stored it.
    if ((await readObject(job.reader(store), manifest.id, MANIFEST)) !== ABANDONED) return manifest
    throw new EastGuardError('TIMEOUT', 'the backup stalled for so long that it was given up')
  }
}

function replacedTooOften({ name }: Topic): EastGuardError {
  const message = `retention or compaction replaces the segments of topic ${name} faster than they are backed up`
  const hint =
    'raise object_store_upload_bytes_per_second, or the max_compaction_lag_ms or retention of the topic'
  return new EastGuardError('TIMEOUT', message, { hint })
}
