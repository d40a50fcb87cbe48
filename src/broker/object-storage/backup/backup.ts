// Takes one backup while clients run (docs/internals/storage.md#backups).
//
//   upload the sealed segments ──> cut ──> roll ──> per page of topics: upload the rest, write the page
//     and its pins, check that the metadata still has those uploads ──> manifest
//
// Most of the data is stored before the cut, so that compaction and retention wait only briefly.

import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { backoffMs } from '../../../base/timing.ts'
import { compactionGeneration } from '../../../core/metadata/compaction.ts'
import { listGroupConfigs } from '../../../core/metadata/group-configs.ts'
import { emptyState, putTopic } from '../../../core/metadata/machine.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import type { BackupGap } from '../../../model/cluster/backup.ts'
import type { TopicId } from '../../../model/ids.ts'
import { isScheduleLog } from '../../../model/topic/name.ts'
import { isCompacted } from '../../../model/topic/policy.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { BrokerOptions } from '../../common/options.ts'
import type { WallClocks } from '../../common/wall-clocks.ts'
import { PAUSE_COMPACTION, PAUSE_RETENTION } from '../../maintenance/topic-pauses.ts'
import { describeGaps, mergeGaps } from '../format/gaps.ts'
import {
  type BackupObject,
  backupKey,
  encodeObject,
  groupsPage,
  type Manifest,
  newBackupId,
  pinsPage,
  positionsPage,
  progressPage,
  SAVED_GROUP_CONFIGS,
  topicsPage,
  USERS,
  VERIFIED,
} from '../format/manifest.ts'
import {
  bytesOf,
  crossingOf,
  cutTopic,
  sealedEnd,
  trimTopic,
  uploadsOf,
  withLostEnds,
} from '../format/topic-cut.ts'
import type { Job } from '../jobs/job.ts'
import { JobPin } from '../jobs/job-pins.ts'
import type { StoreConnection } from '../store/store-connection.ts'
import { type Cut, CutChooser, type CutDeps, FailedCut, savedPositions } from './cut.ts'
import { offsetsByTopic, pagesOfGroups } from './groups.ts'
import { Pauses } from './pauses.ts'
import { type StoredBackup, storeOnce } from './rivals.ts'
import {
  REPLACEMENTS_MAX,
  replacedTooOften,
  type Target,
  TopicUploads,
  type TopicUploadsDeps,
} from './topic-uploads.ts'

const TOPICS_AT_ONCE = 16
const TOPICS_PER_PAGE = 100
const RIVAL_PAUSE_MS_MAX = 5000
const CUTS_MAX = 5
const CUT_RETRY_MS_MIN = 500
const CUT_RETRY_MS_MAX = 4000

export interface BackupDeps extends CutDeps, TopicUploadsDeps {
  readonly options: BrokerOptions
  readonly wallClocks: WallClocks
  readonly connection: StoreConnection
  readonly abandonedMs: number
}

/** One cut, and the topics that are stored for it so far. */
interface Attempt {
  readonly cut: Cut
  /** By topic, the committed offsets that have records left below the cut. */
  readonly unread: ReadonlyMap<TopicId, readonly { partition: number; offset: number }[]>
  readonly topics: Manifest['topics']
  readonly gaps: BackupGap[]
}

/** Rejects with DAMAGED if the backup was stored with gaps. */
export async function takeBackup(
  deps: BackupDeps,
  store: ObjectStore,
  job: Job,
  scheduled: boolean,
): Promise<void> {
  for (;;) {
    const stored = await new Backup(deps, store, job).run(scheduled)
    if (stored !== undefined) return report(job, stored)
    // The collector has abandoned an attempt that stalled, or two backups of one token have finished
    // at the same moment and abandoned each other (rivals.ts). A random pause keeps that from recurring.
    await job.pause(RIVAL_PAUSE_MS_MAX * deps.ports.random.float())
    job.warnings = []
  }
}

function report(job: Job, { manifest, warnings }: StoredBackup): void {
  job.backupId = manifest.id
  job.topicsDone = manifest.topics.length
  job.topicsTotal = manifest.topics.length
  job.groups = manifest.groups
  job.users = manifest.users
  job.isConsistent = manifest.isConsistent
  job.gaps = manifest.gaps
  job.warnings = [...warnings]
  if (job.gaps.length === 0) return
  const message = `the backup ${job.backupId} was stored without ${describeGaps(job.gaps)}`
  const hint =
    'run eg-cli scrub, repair those topics and take another backup: see docs/operate/backup.md#gaps'
  throw new EastGuardError('DAMAGED', message, { hint })
}

class Backup {
  private readonly deps: BackupDeps
  private readonly store: ObjectStore
  private readonly job: Job
  private readonly startedAtMs: number
  private readonly chooser: CutChooser
  private readonly uploads: TopicUploads
  private readonly compaction: Pauses
  private readonly retention: Pauses
  private pages = 0

  constructor(deps: BackupDeps, store: ObjectStore, job: Job) {
    this.deps = deps
    this.store = store
    this.job = job
    this.chooser = new CutChooser(deps, job)
    this.uploads = new TopicUploads(deps, store, job)
    const { calls } = deps
    this.compaction = new Pauses(job.scope, (node, topicIds, timeoutMs) =>
      calls.call(node, PAUSE_COMPACTION, { backupId: job.backupId, topicIds }, timeoutMs),
    )
    this.retention = new Pauses(job.scope, (node, topicIds, timeoutMs) =>
      calls.call(node, PAUSE_RETENTION, { backupId: job.backupId, topicIds }, timeoutMs),
    )
    this.startedAtMs = deps.wallClocks.latest()
    job.backupId = newBackupId(this.startedAtMs, deps.ports.random)
  }

  /** Returns undefined if the backup was marked as abandoned before it could finish. */
  async run(scheduled: boolean): Promise<StoredBackup | undefined> {
    const { job } = this
    const pin = new JobPin(this.deps, this.store, job, 'backup')
    try {
      await pin.write()
      await this.uploadSealed()
      return await this.finish(await this.storeAnyCut(), scheduled)
    } finally {
      this.compaction.releaseAll()
      this.retention.releaseAll()
      await pin.remove()
    }
  }

  private async uploadSealed(): Promise<void> {
    const { job, uploads } = this
    job.step = 'uploading the sealed segments'
    await uploads.loadVerified()
    const listed = await job.retry(() => this.chooser.list())
    job.topicsTotal = listed.length
    await forEachConcurrently(listed, TOPICS_AT_ONCE, async ({ topicId }) => {
      const topic = await uploads.fresh({ topicId })
      const ends = topic?.logStartOffsets.map((_, partition) => sealedEnd(topic, partition)) ?? []
      await uploads.complete({ topicId, ends, onTopic: (each) => this.pauseCompaction([each]) })
      this.compaction.release(topicId)
    })
  }

  private async storeAnyCut(): Promise<Attempt> {
    const { job, chooser } = this
    let why = ''
    for (let failures = 0; failures < CUTS_MAX; failures++) {
      job.step = 'choosing the moment of the backup'
      if (failures > 0) await job.pause(backoffMs(failures, CUT_RETRY_MS_MIN, CUT_RETRY_MS_MAX))
      const listed = await job.retry(() => chooser.list())
      this.pauseCompaction(listed)
      try {
        return await this.storeCut(await chooser.consistent(listed), listed)
      } catch (error) {
        if (!(error instanceof FailedCut)) throw error
        why = error.message
        this.retention.releaseAll()
        if (error.isFinal) break
        this.deps.ports.log.info('a backup could not use its cut', { backup: job.backupId, why })
      }
    }
    job.warn(
      `the backup is inconsistent, so it can have parts of transactions, and pipelines can repeat outputs: ${why}`,
    )
    job.step = 'reading the offsets'
    return await this.storeCut(await chooser.inconsistent())
  }

  /** Rejects with FailedCut if compaction or retention has removed records that the cut needs. */
  private async storeCut(cut: Cut, listed: readonly TopicSummary[] = []): Promise<Attempt> {
    const { job } = this
    const unread = new Map(
      Array.from(offsetsByTopic(cut.isConsistent ? cut.groups : []), ([topicId, groups]) => {
        const { ends = [], logStarts = [] } = cut.topics.get(topicId) ?? {}
        const offsets = groups
          .flatMap((group) => group.offsets)
          .filter(
            ({ partition: at, offset }) =>
              offset >= (logStarts[at] ?? 0) && offset < (ends[at] ?? 0),
          )
        return [topicId, offsets]
      }),
    )
    const pauseRetention = (topics: readonly TopicSummary[]): void =>
      this.retention.pause(topics.filter(({ topicId }) => (unread.get(topicId)?.length ?? 0) > 0))
    // Retention is paused before any topic is rolled, because with many topics, several retention
    // checks can run before a topic's turn comes.
    pauseRetention(listed)
    const attempt = { cut, unread, topics: [], gaps: [] }
    const targets = Array.from(
      cut.topics,
      ([topicId, { ends }]): Target => ({
        topicId,
        ends,
        onTopic: (topic) => {
          this.pauseCompaction([topic])
          pauseRetention([topic])
        },
      }),
    )
    job.topicsTotal = targets.length
    job.topicsDone = 0
    job.step = 'rolling the open segments'
    await forEachConcurrently(targets, TOPICS_AT_ONCE, (target) => this.uploads.roll(target))
    job.step = 'uploading'
    for (let at = 0; at < targets.length; at += TOPICS_PER_PAGE)
      await this.storeTopics(attempt, targets.slice(at, at + TOPICS_PER_PAGE))
    return attempt
  }

  private pauseCompaction(topics: readonly TopicSummary[]): void {
    this.compaction.pause(topics.filter(({ policy }) => isCompacted(policy)))
  }

  /**
   * The collector reads the pins after it has found an upload unused. So an upload that the metadata
   * still has after its pin was written is safe. A topic that has lost one is stored again.
   */
  private async storeTopics(attempt: Attempt, targets: readonly Target[]): Promise<void> {
    for (let round = 1, left = targets; left.length > 0; round++) {
      const saved: { topic: Topic; gaps: readonly BackupGap[] }[] = []
      await forEachConcurrently(left, TOPICS_AT_ONCE, async (target) => {
        const topic = await this.uploads.complete(target)
        if (topic !== undefined) saved.push(this.savedForm(attempt, topic))
        else
          this.job.warn(
            `the topic ${attempt.cut.topics.get(target.topicId)?.name} was deleted before it was stored, and is left out`,
          )
      })
      const page = await this.writePage(
        attempt.cut,
        saved.map(({ topic }) => topic),
      )
      const outdated = new Set<TopicId>()
      await forEachConcurrently(saved, TOPICS_AT_ONCE, async ({ topic, gaps }) => {
        const { name, topicId } = topic
        const current = new Set(dirsOf(await this.uploads.fresh(topic)))
        if (dirsOf(topic).every((dir) => current.has(dir))) {
          attempt.topics.push({ name, topicId, page, bytes: bytesOf(topic) })
          for (const gap of gaps) attempt.gaps.push(gap)
          this.compaction.release(topicId)
          this.retention.release(topicId)
          this.job.topicsDone++
        } else if (round < REPLACEMENTS_MAX) outdated.add(topicId)
        else throw replacedTooOften(topic)
      })
      left = left.filter(({ topicId }) => outdated.has(topicId))
    }
  }

  private savedForm({ cut, unread }: Attempt, current: Topic) {
    const found = cut.topics.get(current.topicId)
    assert(found !== undefined, 'a backup stores only the topics of its cut')
    if (current.policyChange !== undefined)
      this.job.warn(
        `the policy of ${current.name} can still be undone, so after a restore, check its retention and cleanup policy`,
      )
    let topic = cutTopic(current)
    if (cut.isConsistent) {
      const { name, topicId } = topic
      const { generation = 0 } = cut.cursors.get(topicId) ?? {}
      if (isScheduleLog(name) && compactionGeneration(topic) !== generation)
        throw new FailedCut(`the schedule log ${name} was compacted during the upload`)
      topic = trimTopic(topic, found)
      const crossing = crossingOf(topic, found.stable, unread.get(topicId) ?? [])
      if (crossing !== undefined) throw new FailedCut(crossing)
    }
    const ended = withLostEnds(topic, found)
    for (const gap of ended.gaps.slice(0, 1))
      if (found.why !== undefined) this.job.warn(`topic ${gap.topic} has no leader: ${found.why}`)
    return { topic: ended.topic, gaps: [...this.uploads.gapsOf(topic), ...ended.gaps] }
  }

  private async writePage(cut: Cut, topics: readonly Topic[]): Promise<number> {
    const page = this.pages++
    const state = emptyState()
    for (const topic of topics) putTopic(state, topic)
    await this.write(pinsPage(page), topics.flatMap(dirsOf))
    await this.write(topicsPage(page), state)
    if (cut.isConsistent || topics.some(({ name }) => isScheduleLog(name)))
      await this.write(
        positionsPage(page),
        topics.map((topic) => ({ topicId: topic.topicId, positions: savedPositions(cut, topic) })),
      )
    return page
  }

  private write<T>(object: BackupObject<T>, value: T): Promise<void> {
    const key = backupKey(this.job.backupId, object)
    return this.job.writer(this.store).put(key, encodeObject(object, value))
  }

  private async finish(
    { cut, topics, gaps }: Attempt,
    scheduled: boolean,
  ): Promise<StoredBackup | undefined> {
    const { deps, job } = this
    job.step = 'writing the manifest'
    assert(
      new Set(topics.map(({ topicId }) => topicId)).size === topics.length,
      'a manifest names a topic once',
    )
    const groupPages = pagesOfGroups(cut.groups)
    for (const [page, groups] of groupPages.entries()) await this.write(groupsPage(page), groups)
    for (const [page, groups] of cut.progress.entries())
      await this.write(progressPage(page), groups)
    const groupConfigs = listGroupConfigs(deps.metadata.state)
    if (groupConfigs.length > 0) await this.write(SAVED_GROUP_CONFIGS, groupConfigs)
    const { access } = deps.metadata.state
    const users = new Map([...access.users].map(([name, user]) => [name, { ...user, tokens: [] }]))
    await this.write(USERS, { ...emptyState(), access: { ...emptyState().access, users } })
    await this.write(VERIFIED, [...this.uploads.verified])
    const manifest = {
      id: job.backupId,
      clusterId: deps.options.clusterId,
      startedAtMs: this.startedAtMs,
      finishedAtMs: deps.wallClocks.latest(),
      scheduled,
      isConsistent: cut.isConsistent,
      gaps: mergeGaps(gaps),
      topics: topics.sort((a, b) => (a.name < b.name ? -1 : 1)),
      groups: cut.groups.length,
      groupPages: groupPages.length,
      ...(cut.progress.length > 0 && { progressPages: cut.progress.length }),
      ...(groupConfigs.length > 0 && { hasGroupConfigs: true }),
      users: users.size,
    }
    await job.retry(() => deps.connection.verify())
    return await storeOnce(this.store, job, manifest)
  }
}

function dirsOf(topic: Topic | undefined): readonly string[] {
  return topic === undefined ? [] : uploadsOf(topic).map(({ dir }) => dir)
}
