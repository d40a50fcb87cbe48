// Restores a backup into this cluster. It copies and verifies every record, so the restored topics
// do not depend on the source, which it only reads.
//
//   per topic: copy under a new id ──> RestoreTopic        then: committed offsets ──> users
//
// A topic appears whole or not at all. Its creation token names the backup, so that a repeated
// restore skips it.

import { toHex } from '../../base/bytes.ts'
import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/priority-semaphore.ts'
import type { Command } from '../../core/metadata/commands.ts'
import type { Placement, Segment, Topic } from '../../core/metadata/types.ts'
import type { AccessChange } from '../../model/access/codec.ts'
import type { RestoreRequest } from '../../model/cluster/backup.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { type MemoryLimits, transfersAtOnce } from '../../model/memory-limits.ts'
import { segmentRefOf, storageNumber } from '../../model/segment/key.ts'
import { RESTORED_ID_PREFIX, UPLOAD_ID_BYTES } from '../../model/segment/upload.ts'
import { checkTopicName, isSystemTopic } from '../../model/topic/name.ts'
import { MIB, minInsyncDefault, type TopicPolicy } from '../../model/topic/policy.ts'
import { checkPolicy } from '../../model/topic/policy-check.ts'
import { alteredPolicy, type StoredPolicy } from '../../model/topic/stored-policy.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { ObjectReader } from '../../storage/remote/remote-segment.ts'
import { RemoteWriter } from '../../storage/remote/remote-writer.ts'
import { EntryDigest } from '../../storage/segment/digest.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import type { BrokerPorts } from '../common/options.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { type StoreConnection } from '../tiering/store-connection.ts'
import { UploadDeadline } from '../tiering/upload-deadline.ts'
import { findBackup } from './catalog.ts'
import { type RestoredTopic, restoreGroups } from './groups.ts'
import type { Job } from './job.ts'
import { groupsPage, type Manifest, readObject, topicsPage, USERS } from './manifest.ts'
import { type PlannedSegment, planRestore, restoredTopic, TOPIC_BYTES_MAX } from './restore-plan.ts'
import { SavedTopic } from './saved-topic.ts'

const TOPICS_AT_ONCE = 8
const SEGMENTS_PER_TOPIC = 4
/** The memory that the copy of a large segment can need. */
const COPY_BYTES = 36 * MIB
const SMALL_BYTES_MAX = MIB

export interface RestoreDeps {
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly wallClocks: WallClocks
  readonly offsets: OffsetsApi
  readonly connection: Pick<StoreConnection, 'verify'>
  readonly abandonedMs: number
  readonly memory: { readonly limits: MemoryLimits }
  readonly creator: {
    checkBrokers(replicas: number): void
    placements(topicId: TopicId, ranges: number, policy: TopicPolicy): readonly Placement[]
  }
}

interface Wanted extends Pick<Topic, 'name' | 'policy' | 'creationToken'> {
  readonly saved: Topic
  readonly bytes: number
}

export class Restore {
  private readonly deps: RestoreDeps
  private readonly source: ObjectReader
  private readonly target: Pick<ObjectStore, 'put'>
  private readonly job: Job
  private readonly large: PrioritySemaphore
  private readonly restored = new Map<TopicId, RestoredTopic>()

  constructor(deps: RestoreDeps, source: ObjectReader, target: ObjectStore, job: Job) {
    this.deps = deps
    this.source = job.reader(source)
    this.target = job.writer(target)
    this.job = job
    this.large = new PrioritySemaphore(transfersAtOnce(deps.memory.limits, COPY_BYTES))
  }

  async run(request: RestoreRequest): Promise<void> {
    const { deps, job, source } = this
    job.step = 'reading the manifest'
    const manifest = await findBackup(source, request.backupId)
    job.backupId = manifest.id
    const wanted = await this.select(manifest, request)
    job.topicsTotal = wanted.length
    const left = await this.withoutRestored(wanted)
    job.topicsDone = wanted.length - left.length
    const done = wanted
      .filter((topic) => this.restored.has(topic.saved.topicId))
      .map(({ name }) => name)
    if (done.length > 0)
      job.warn(`restored from this backup earlier, and left as they are: ${listOf(done)}`)
    job.bytesTotal = left.reduce((sum, { bytes }) => sum + bytes, 0)
    job.step = 'copying'
    const damaged = new Map<string, EastGuardError>()
    await forEachConcurrently(left, TOPICS_AT_ONCE, async (topic) => {
      try {
        await this.restoreTopic(topic)
        job.topicsDone++
      } catch (error) {
        if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
        damaged.set(topic.saved.name, error)
      }
    })
    job.step = 'restoring the committed offsets'
    for (let page = 0; page < manifest.groupPages; page++) {
      const groups = await readObject(source, manifest.id, groupsPage(page))
      await restoreGroups(deps.offsets, job, groups, this.restored)
    }
    if (request.topic === '') await this.restoreUsers(manifest)
    const [first] = damaged.values()
    if (first === undefined) return
    const message = `all was restored except ${listOf([...damaged.keys()])}, because ${first.message}`
    const hint =
      'put the object back and run the restore again, or restore the topic from another backup with --topic'
    throw new EastGuardError('DAMAGED', message, { hint })
  }

  /** Checks all topics before anything is copied. */
  private async select(manifest: Manifest, request: RestoreRequest): Promise<readonly Wanted[]> {
    const listed = manifest.topics.filter(({ name }) => ['', name].includes(request.topic))
    if (request.topic !== '' && listed.length === 0) {
      const message = `the backup ${manifest.id} has no topic '${request.topic}'`
      throw new EastGuardError('UNKNOWN_TOPIC', message, { hint: 'check the name and the backup' })
    }
    const wanted: Wanted[] = []
    for (const page of new Set(listed.map((topic) => topic.page))) {
      const { topics } = await readObject(this.source, manifest.id, topicsPage(page))
      for (const { name, topicId, bytes } of listed.filter((topic) => topic.page === page)) {
        const saved = topics.get(topicId)
        if (saved === undefined)
          throw new EastGuardError('DAMAGED', `the backup ${manifest.id} lacks the topic '${name}'`)
        wanted.push({
          saved,
          bytes,
          name: request.newName || name,
          policy: this.policyOf(saved, request),
          creationToken: `restore ${manifest.id} ${topicId}`,
        })
      }
    }
    return wanted
  }

  private policyOf(saved: Topic, { replicationFactor }: RestoreRequest): StoredPolicy {
    const policy =
      replicationFactor === 0 ? saved.policy : withReplicas(saved.policy, replicationFactor)
    checkPolicy(policy)
    try {
      this.deps.creator.checkBrokers(policy.replicationFactor)
    } catch (error) {
      const { code, message, detail } = error as EastGuardError
      const hint = 'add brokers, or restore with a lower --replication-factor'
      throw new EastGuardError(code, `topic '${saved.name}': ${message}`, { detail, hint })
    }
    if (planRestore(saved).metadataBytes <= TOPIC_BYTES_MAX) return policy
    const message = `the topic '${saved.name}' has too many ranges and partitions to be restored`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }

  private async withoutRestored(wanted: readonly Wanted[]): Promise<readonly Wanted[]> {
    const { job, deps } = this
    const taken: string[] = []
    await forEachConcurrently(wanted, TOPICS_AT_ONCE, async ({ name, creationToken, saved }) => {
      const topic = await job.retry(() => deps.metadata.readBarrier({ name }))
      if (topic?.creationToken === creationToken)
        this.restored.set(saved.topicId, { topicId: topic.topicId, saved })
      else if (topic !== undefined) taken.push(name)
    })
    if (taken.length === 0) return wanted.filter(({ saved }) => !this.restored.has(saved.topicId))
    throw new EastGuardError(
      'TOPIC_EXISTS',
      `nothing was restored, because these topics exist: ${listOf(taken)}`,
      {
        hint: 'restore one topic at a time with --topic, under another name with --as',
      },
    )
  }

  private async restoreTopic({ saved, bytes: _bytes, ...identity }: Wanted): Promise<void> {
    const { deps, job } = this
    const { ports, creator, wallClocks } = deps
    const topicId = newTopicId(identity.name, ports.random.bytes(TOPIC_ID_RANDOM_BYTES))
    const records = new SavedTopic(this.source, saved)
    await this.large.run(() => records.loadOutcomes(() => job.pause()))
    const plan = planRestore(saved)
    const deadline = new UploadDeadline(ports.clock, deps.abandonedMs)
    const copies: Segment[] = []
    await forEachConcurrently(plan.segments, SEGMENTS_PER_TOPIC, async (planned, i) => {
      copies[i] = await this.copy(records, topicId, planned, deadline)
    })
    const { topic } = await job.retry(async () => {
      await deps.connection.verify()
      deadline.check()
      const placements = creator.placements(topicId, saved.active.length, identity.policy)
      const parts = { ...identity, topicId, copies, placements, nowMs: wallClocks.latest() }
      return await this.propose({
        kind: 'RestoreTopic',
        topicId,
        topic: restoredTopic(saved, plan, parts),
      })
    })
    this.restored.set(saved.topicId, { topicId: topic.topicId, saved })
    ports.log.info('restored a topic', { topic: topic.name, backup: job.backupId })
  }

  private async copy(
    records: SavedTopic,
    topicId: TopicId,
    { range, from, to, generation }: PlannedSegment,
    deadline: UploadDeadline,
  ): Promise<Segment> {
    const { job, deps } = this
    const sources = range.segments.slice(from, to)
    const segment = { ...(sources[0] as Segment), ...(generation !== undefined && { generation }) }
    const expectedBytes = sources.reduce((sum, { upload }) => sum + (upload?.bytes ?? 0), 0)
    if (expectedBytes === 0) return segment
    const key = { topicId, range: range.range, segment: storageNumber(segment) }
    const copy = async (): Promise<Segment> => {
      const writer = new RemoteWriter({
        key,
        id: RESTORED_ID_PREFIX + toHex(deps.ports.random.bytes(UPLOAD_ID_BYTES)),
        expectedBytes,
        put: (name, bytes) => deadline.extendBy(() => this.target.put(name, bytes)),
      })
      const digest = new EntryDigest(segmentRefOf(key))
      let endEntry = 0
      for await (const { entries, bytes } of records.read(range, from, to)) {
        const numbered = entries.map((entry) => ({ ...entry, entryNumber: endEntry++ }))
        for (const entry of numbered) digest.add(entry)
        await writer.add(numbered)
        job.bytesDone += bytes
        await job.pause()
      }
      const upload = await writer.finish()
      return { ...segment, endEntry, digest: digest.hex(), bytes: upload.bytes, upload }
    }
    return await (expectedBytes > SMALL_BYTES_MAX ? this.large.run(copy) : copy())
  }

  /** A user that exists stays as it is, so that revoked grants do not return. */
  private async restoreUsers({ id }: Manifest): Promise<void> {
    const { deps, job } = this
    job.step = 'restoring the users'
    const { users } = (await readObject(this.source, id, USERS)).access
    for (const { name: user, credentials, grants, quota } of users.values()) {
      const alter = (change: AccessChange): Promise<unknown> =>
        job.retry(() =>
          this.propose({ kind: 'AlterAccess', change, timeMs: deps.wallClocks.latest() }),
        )
      const existing = deps.metadata.state.access.users.get(user)
      if (existing !== undefined) {
        const lacksGrants =
          existing.grants.length < grants.length ? ', with fewer grants than in the backup' : ''
        job.warn(`the user '${user}' exists, and was left as it is${lacksGrants}`)
        continue
      }
      await alter({ kind: 'createUser', user, credentials })
      await alter({ kind: 'setQuota', user, quota })
      if (grants.length > 0) await alter({ kind: 'grant', user, grants })
      job.users++
    }
  }

  private async propose<C extends Command>(command: C) {
    const result = await this.deps.metadata.propose(command)
    if (result.ok) return result.answer
    throw new EastGuardError(result.code, result.message, { detail: result.detail })
  }
}

function listOf(names: readonly string[]): string {
  return names.toSorted().slice(0, 5).join(', ') + (names.length > 5 ? ' and others' : '')
}

/** Throws INVALID_ARGUMENT, INVALID_TOPIC_NAME or TOPIC_PROTECTED. */
export function checkRestoreRequest({ topic, newName }: RestoreRequest): void {
  if (newName === '') return
  if (topic === '')
    throw new EastGuardError('INVALID_ARGUMENT', 'a new name needs one topic to restore')
  checkTopicName(newName)
  if (isSystemTopic(newName))
    throw new EastGuardError(
      'TOPIC_PROTECTED',
      `names like '${newName}' are reserved for system topics`,
    )
}

/** A chosen replication factor no longer rises, and a minimum that was only lowered follows it. */
function withReplicas(saved: StoredPolicy, replicationFactor: number): StoredPolicy {
  if (replicationFactor === saved.replicationFactor)
    return alteredPolicy(saved, { replicationFactor, minInsyncReplicas: saved.minInsyncReplicas })
  const usual = minInsyncDefault(replicationFactor)
  const minInsyncReplicas =
    saved.loweredDefaults === 'all' ? usual : Math.min(saved.minInsyncReplicas, usual)
  return alteredPolicy(saved, { replicationFactor, minInsyncReplicas })
}
