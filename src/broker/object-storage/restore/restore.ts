// Restores a backup into this cluster. It copies and verifies every record, so the restored topics
// do not depend on the source, which it only reads.
//
//   pin ──> reserve the names ──> per topic: copy ──> offsets ──> pipeline positions ──> create ──> users
//
// A topic appears whole or not at all. Its creation token names the backup, so that a repeated
// restore skips it.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import { featureLevel } from '../../../core/metadata/features.ts'
import type { Placement, Segment, Topic } from '../../../core/metadata/types.ts'
import { type BackupGap, type RestoreJobRequest, UPLOADS } from '../../../model/cluster/backup.ts'
import { FEATURE_LEVEL_6 } from '../../../model/cluster/versions.ts'
import type { TopicId } from '../../../model/ids.ts'
import { transfersAtOnce } from '../../../model/memory-limits.ts'
import { defaultMode } from '../../../model/topic/deduplication-mode.ts'
import { checkTopicName, isInternalTopic } from '../../../model/topic/name.ts'
import { minInsyncDefault, type TopicPolicy } from '../../../model/topic/policy.ts'
import { checkPolicy } from '../../../model/topic/policy-check.ts'
import { alteredPolicy, type StoredPolicy } from '../../../model/topic/stored-policy.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { OffsetsApi } from '../../api/offsets.ts'
import type { WallClocks } from '../../common/wall-clocks.ts'
import { requireFeatureLevel } from '../../metadata/feature-level.ts'
import { refused } from '../../metadata/refused.ts'
import type { PeerCalls } from '../../rpc/peer-calls.ts'
import {
  GROUPS_AT_ONCE,
  type Groups,
  offsetsByTopic,
  resetUnlessPresent,
  restoredOffsets,
} from '../backup/groups.ts'
import { backupDirs, isUnreadable } from '../format/catalog.ts'
import { describeGaps, mergeGaps } from '../format/gaps.ts'
import type { PipelinePosition } from '../format/manifest.ts'
import { bytesOf, sealedEnd } from '../format/topic-cut.ts'
import type { Coordinators } from '../jobs/coordinators.ts'
import type { Job } from '../jobs/job.ts'
import { JobPin, type Pin, readPins } from '../jobs/job-pins.ts'
import type { StoreConnection } from '../store/store-connection.ts'
import { warnOfEarlierTopics } from './earlier-topics.ts'
import { restoreGroupConfigs } from './group-configs.ts'
import { type NewIdOf, stagePositions, withNewInputs } from './pipelines.ts'
import { SavedProgress } from './progress.ts'
import { checkRestorable, planRestore, type RestorePlan, restoredTopic } from './restore-plan.ts'
import { listOf, matches, openBackup, type SavedBackup, selectEntries } from './saved-backup.ts'
import { COPY_BYTES, type CopyJob, TopicCopy, type TopicCopyDeps } from './topic-copy.ts'
import {
  TopicNames,
  type TopicNamesDeps,
  targetsFirst,
  type Wanted,
  WITH_GAPS,
  withNames,
} from './topic-names.ts'
import { restoreUsers } from './users.ts'

const TOPICS_AT_ONCE = 8

export interface RestoreDeps extends TopicCopyDeps, TopicNamesDeps {
  readonly wallClocks: WallClocks
  readonly calls: PeerCalls
  readonly offsets: OffsetsApi
  readonly coordinators: Coordinators
  readonly connection: Pick<StoreConnection, 'verify'>
  readonly creator: {
    checkBrokers(replicas: number): void
    readonly placer: {
      placements(topicId: TopicId, ranges: number, policy: TopicPolicy): readonly Placement[]
    }
  }
}

interface Loaded {
  readonly saved: Topic
  readonly positions: readonly PipelinePosition[]
  readonly policy: StoredPolicy
}

export class Restore {
  private readonly deps: RestoreDeps
  private readonly request: RestoreJobRequest
  private readonly job: Job
  private readonly copyJob: CopyJob
  private readonly pin: JobPin
  private readonly names: TopicNames
  private readonly loaded = new Map<Wanted, Loaded>()
  /** The topics and other parts that were left out, with the reasons. */
  private readonly failures = new Map<string, Error>()
  private readonly gaps: BackupGap[] = []
  private readonly restoredGroups = new Set<string>()
  private readonly activeGroups = new Set<string>()
  private progress = new SavedProgress()
  private groups: ReadonlyMap<TopicId, Groups> = new Map()
  private newIdOf: NewIdOf = async (topicId) => topicId
  private hasBegun = false

  constructor(
    deps: RestoreDeps,
    request: RestoreJobRequest,
    stores: { readonly source: ObjectReader; readonly target: ObjectStore },
    job: Job,
  ) {
    this.deps = deps
    this.request = request
    this.job = job
    this.copyJob = {
      job,
      source: job.reader(stores.source),
      target: stores.target,
      large: new PrioritySemaphore(transfersAtOnce(deps.memory.limits, COPY_BYTES)),
      allowsGaps: request.allowGaps,
      onDamage: (error) => void (request.from === '' && deps.reportDamage(error)),
    }
    this.pin = new JobPin(deps, stores.target, job, 'restore')
    this.names = new TopicNames(deps, job)
  }

  /** A restore that fails keeps its pin and its names, so that it can be resumed. */
  async run(): Promise<void> {
    const { job, pin } = this
    try {
      await this.restoreAll()
    } catch (error) {
      await (this.hasBegun ? pin.stop() : pin.remove())
      if (job.isCancelled || !this.hasBegun) await this.names.releaseAll()
      throw error
    }
    await (this.failures.size > 0 ? pin.stop() : this.removePins())
    this.reportLosses()
  }

  private async restoreAll(): Promise<void> {
    const { deps, job, request, names } = this
    const backup = await openBackup(this.copyJob.source, request, job, () => this.pin.write())
    const others = await this.otherRestores()
    if (request.backupId === '') await this.checkNoOtherIsMeant(others)
    await warnOfEarlierTopics(this.copyJob.source, job, backup.entries, request.topics)
    const wanted = withNames(selectEntries(backup, request.topics, job.backupId), request.newName)
    if (wanted.some(({ target }) => target !== undefined))
      requireFeatureLevel(deps.metadata, { feature: 'scheduling', level: FEATURE_LEVEL_6 })
    job.topicsTotal = wanted.length
    const left = new Set(await names.acquire(wanted))
    this.newIdOf = (topicId) => names.newIdOf(topicId, backup.entries)
    await this.load(wanted)
    this.groups = offsetsByTopic(await this.groupsOf(backup))
    this.progress = await this.progressOf(backup)
    this.hasBegun = true
    await this.pin.write([...names.ids.values()])
    const earlier = wanted.filter((topic) => !left.has(topic) && !names.incomplete.has(topic))
    if (earlier.length > 0) {
      const list = listOf(earlier.map(({ name }) => name))
      job.warn(`restored from this backup earlier, and left as they are: ${list}`)
    }
    for (const topic of left) {
      const saved = this.loaded.get(topic)?.saved
      job.bytesTotal += saved === undefined ? 0 : bytesOf(saved)
    }
    job.step = 'copying'
    for (const step of targetsFirst(wanted))
      await forEachConcurrently(step, TOPICS_AT_ONCE, async (topic) => {
        if (topic.target === undefined || !this.failures.has(topic.target.name))
          await this.unlessDamaged(topic.name, () => this.restoreOne(topic, left.has(topic)))
      })
    const { topics } = request
    if (topics.length === 0 || topics.some((name) => name.includes('*')))
      for (const why of backup.damage) this.failures.set('a topic', new Error(why))
    if (topics.length > 0) return
    await this.unlessDamaged('the group configs', async () =>
      restoreGroupConfigs(deps.metadata, job, await backup.groupConfigs()),
    )
    job.step = 'restoring the users'
    const isResumed = others.some(({ backupId }) => backupId === job.backupId)
    await this.unlessDamaged('the users', async () =>
      restoreUsers(deps, job, await backup.users(), isResumed),
    )
  }

  /** The pins of the restores that are running or can be resumed. The collector reports a damaged one. */
  private async otherRestores(): Promise<readonly Pin[]> {
    const { job, copyJob } = this
    const pins = await readPins(job.reader(copyJob.target)).catch((error: unknown) => {
      if (!isUnreadable(error)) throw error
      return new Map<string, Pin>()
    })
    return [...pins.values()].filter(
      ({ token, topicIds }) => token !== job.ref.token && topicIds.length > 0,
    )
  }

  /**
   * Refuses a restore without a backup id while another backup's restore of the same topics is
   * unfinished. The repeated command would otherwise continue with a newer backup, which may lack
   * those topics.
   */
  private async checkNoOtherIsMeant(others: readonly Pin[]): Promise<void> {
    const { job, request, copyJob } = this
    const wanted = request.newName === '' ? request.topics : [request.newName]
    const isWanted = (name: string): boolean =>
      wanted.length === 0 || wanted.some((pattern) => matches(pattern, name))
    for (const { backupId, topicIds } of others) {
      if (backupId === job.backupId || !(await this.names.reservedAmong(topicIds)).some(isWanted))
        continue
      if (backupId !== UPLOADS && !(await backupDirs(copyJob.source, backupId)).has(backupId))
        continue
      const message = `the restore of ${backupId} is unfinished, and the latest backup is ${job.backupId}`
      const hint = `name the backup: eg-cli restore ${backupId} goes on with it`
      throw new EastGuardError('INVALID_ARGUMENT', message, { hint })
    }
  }

  /** Checks all topics before anything is copied. */
  private async load(wanted: readonly Wanted[]): Promise<void> {
    await forEachConcurrently(wanted, TOPICS_AT_ONCE, async (each) => {
      // A damaged page is reported when the turn of its topics comes.
      const found = await each.entry.load().catch((error: unknown) => {
        if (!hasCode(error, 'DAMAGED')) throw error
      })
      if (found === undefined) return
      const { topic: saved, positions } = found
      checkRestorable(saved, planRestore(saved))
      this.loaded.set(each, { saved, positions, policy: this.policyOf(saved) })
    })
  }

  private async groupsOf(backup: SavedBackup): Promise<Groups> {
    try {
      return await backup.groups()
    } catch (error) {
      if (!hasCode(error, 'DAMAGED')) throw error
      if (this.request.allowGaps) this.failures.set('the committed offsets', error as Error)
      else {
        const message = `nothing was restored, because the committed offsets cannot be read: ${(error as Error).message}`
        const hint = 'restore another backup, or this one without its offsets with --allow-gaps'
        throw new EastGuardError('DAMAGED', message, { hint })
      }
      return []
    }
  }

  private async progressOf(backup: SavedBackup): Promise<SavedProgress> {
    try {
      return await backup.progress()
    } catch (error) {
      if (!hasCode(error, 'DAMAGED')) throw error
      this.job.warn(
        `groups will repeat all records after their committed offsets, because their progress cannot be read: ${(error as Error).message}`,
      )
      return new SavedProgress()
    }
  }

  private policyOf(saved: Topic): StoredPolicy {
    const { replicationFactor } = this.request
    const level = featureLevel(this.deps.metadata.state)
    const policy = {
      ...(replicationFactor === 0 ? saved.policy : withReplicas(saved.policy, replicationFactor)),
      ...defaultMode(saved.policy, saved.policy, level),
    }
    checkPolicy(policy)
    try {
      this.deps.creator.checkBrokers(policy.replicationFactor)
    } catch (error) {
      const { code, message, detail } = error as EastGuardError
      const hint = 'add brokers, or restore with a lower --replication-factor'
      throw new EastGuardError(code, `topic '${saved.name}': ${message}`, { detail, hint })
    }
    return policy
  }

  private async restoreOne(wanted: Wanted, isMissing: boolean): Promise<void> {
    const { entry } = wanted
    await entry.load()
    const loaded = this.loaded.get(wanted) as Loaded
    if (isMissing) {
      if (entry.gaps.length > 0 && !this.request.allowGaps)
        throw new EastGuardError('DAMAGED', `the backup lacks ${describeGaps(entry.gaps)}`)
      const plan = planRestore(loaded.saved)
      const topicId = await this.newIdOf(entry.topicId)
      const copy = new TopicCopy(this.deps, this.copyJob, loaded.saved, topicId)
      const copies = await copy.run(plan)
      await this.restoreOffsets(loaded.saved, 'before')
      await this.create(wanted, { ...loaded, plan, copies, topicId, copy })
      for (const gap of [...entry.gaps, ...copy.gaps]) this.gaps.push(gap)
    } else await this.restoreOffsets(loaded.saved, 'after')
    this.job.topicsDone++
  }

  private async create(
    wanted: Wanted,
    {
      saved,
      positions,
      policy,
      plan,
      copies,
      topicId,
      copy,
    }: Loaded & {
      readonly plan: RestorePlan
      readonly copies: readonly Segment[]
      readonly topicId: TopicId
      readonly copy: TopicCopy
    },
  ): Promise<void> {
    const { deps, job } = this
    const { name, entry } = wanted
    const creationToken =
      entry.creationToken + (entry.gaps.length + copy.gaps.length > 0 ? WITH_GAPS : '')
    const renamed = await withNewInputs(positions, this.newIdOf)
    const created = await job.retry(async () => {
      const parts = {
        name,
        topicId,
        policy,
        creationToken,
        copies,
        nowMs: deps.wallClocks.latest(),
      }
      const chosen = deps.creator.placer.placements(topicId, saved.active.length, policy)
      const unstaged = restoredTopic(saved, plan, { ...parts, placements: chosen })
      const placements = [...chosen]
      await forEachConcurrently(unstaged.active, TOPICS_AT_ONCE, async (range, i) => {
        placements[i] = await stagePositions(deps, unstaged, range, renamed)
      })
      const topic = restoredTopic(saved, plan, { ...parts, placements })
      await deps.connection.verify()
      this.pin.check()
      const result = await deps.metadata.propose({
        kind: 'RestoreReservedTopic',
        topicId,
        topic,
        token: job.ref.token,
      })
      if (result.ok) return result.answer.topic
      // An earlier attempt, or a restore that took over the name, may have created it.
      const existing = await deps.metadata.readBarrier({ name })
      if (existing?.creationToken === creationToken) return existing
      throw refused(
        result,
        'run the restore again, under another name with --as if the topic exists',
      )
    })
    this.names.onCreated(wanted, created.topicId)
    deps.ports.log.info('restored a topic', { topic: name, backup: job.backupId })
  }

  /**
   * Restores the groups' offsets, before or after the topic is created. Before that, groups with
   * members can be restored too, because no member can have an offset in the topic yet.
   */
  private restoreOffsets(saved: Topic, when: 'before' | 'after'): Promise<void> {
    const { deps, job } = this
    const groups = this.groups.get(saved.topicId) ?? []
    return forEachConcurrently(groups, GROUPS_AT_ONCE, async (each) => {
      const group = await restoredOffsets(each, saved, this.newIdOf)
      if (group.offsets.length === 0) return
      const progress = group.offsets.map(({ partition }) =>
        this.progress.cutAt(
          group.group,
          { topicId: saved.topicId, partition },
          sealedEnd(saved, partition),
        ),
      )
      try {
        await job.retry(() =>
          when === 'before'
            ? deps.coordinators.restoreOffsets(group, progress)
            : resetUnlessPresent(deps.offsets, group),
        )
        job.groups = this.restoredGroups.add(group.group).size
      } catch (error) {
        if (!hasCode(error, 'GROUP_ACTIVE')) throw error
        this.activeGroups.add(group.group)
      }
    })
  }

  private async unlessDamaged(what: string, work: () => Promise<void>): Promise<void> {
    try {
      await work()
    } catch (error) {
      if (!hasCode(error, 'DAMAGED')) throw error
      this.failures.set(what, error as Error)
    }
  }

  /**
   * Removes this job's pin, and the pins of earlier attempts whose topics all exist now. The
   * collector removes any that remain.
   */
  private async removePins(): Promise<void> {
    const { target } = this.copyJob
    const restored = new Set(this.names.ids.values())
    await this.pin.remove()
    for (const [key, pin] of await readPins(target).catch(() => [])) {
      const isFinished =
        pin.kind === 'restore' &&
        pin.backupId === this.job.backupId &&
        pin.topicIds.every((topicId) => restored.has(topicId))
      if (isFinished && !(await this.deps.isRunning(pin)))
        await target.remove([key]).catch(() => {})
    }
  }

  private reportLosses(): void {
    const { job, failures, activeGroups } = this
    job.gaps = mergeGaps(this.gaps)
    for (const [what, { message }] of failures) job.warn(`not restored: ${what}: ${message}`)
    const [first] = failures.values()
    const done = job.topicsDone === 0 ? 'could not restore' : 'all was restored except'
    if (first !== undefined) {
      const message = `${done} ${listOf([...failures.keys()])}, because ${first.message}`
      const hint = this.request.allowGaps
        ? 'another backup may have what is missing'
        : 'restore those topics from another backup with --topic, or what is left of them with --allow-gaps; until then, or until delete-topic, clients cannot create them'
      throw new EastGuardError('DAMAGED', message, { hint })
    }
    if (job.gaps.length > 0) {
      const hint = 'readers get RECORDS_LOST there: see docs/operate/backup.md#gaps'
      throw new EastGuardError('DAMAGED', `${done} ${describeGaps(job.gaps)}`, { hint })
    }
    const incomplete = Array.from(this.names.incomplete, ({ name }) => name)
    if (incomplete.length > 0) {
      const message = `these topics were restored earlier with gaps, and still have them: ${listOf(incomplete)}`
      const hint = 'to restore one again, use another name with --as'
      throw new EastGuardError('DAMAGED', message, { hint })
    }
    if (activeGroups.size === 0) return
    const message = `the topics were restored, but not the offsets of these groups, which have members: ${listOf([...activeGroups])}`
    const hint =
      'stop the members and run the restore again; if they have committed meanwhile, use reset-offsets'
    throw new EastGuardError('GROUP_ACTIVE', message, { hint })
  }
}

/** Throws INVALID_ARGUMENT, INVALID_TOPIC_NAME or TOPIC_PROTECTED. */
export function checkRestoreRequest({ topics, newName }: RestoreJobRequest): void {
  if (newName === '') return
  if (topics.length !== 1 || topics.some((name) => name.includes('*')))
    throw new EastGuardError(
      'INVALID_ARGUMENT',
      'a restore under a new name needs exactly one topic; name that topic without a wildcard',
    )
  checkTopicName(newName)
  if (isInternalTopic(newName))
    throw new EastGuardError(
      'TOPIC_PROTECTED',
      `names like '${newName}' are reserved for system topics`,
    )
}

/**
 * The saved policy with the replication factor that the operator has chosen, which then no longer
 * rises as the cluster grows. A minimum of in-sync replicas that was only a lowered default becomes
 * the default for that factor.
 */
function withReplicas(saved: StoredPolicy, replicationFactor: number): StoredPolicy {
  if (replicationFactor === saved.replicationFactor)
    return alteredPolicy(saved, { replicationFactor, minInsyncReplicas: saved.minInsyncReplicas })
  const usual = minInsyncDefault(replicationFactor)
  const minInsyncReplicas =
    saved.loweredDefaults === 'all' ? usual : Math.min(saved.minInsyncReplicas, usual)
  return alteredPolicy(saved, { replicationFactor, minInsyncReplicas })
}
