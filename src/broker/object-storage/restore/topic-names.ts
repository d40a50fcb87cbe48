// Gives the topics of a restore their names and ids in this cluster, and reserves them
// (core/metadata/reservations.ts).

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { deletionFault } from '../../../core/metadata/pending-removals.ts'
import type { BackupJobRef } from '../../../model/cluster/backup.ts'
import { newTopicId, TOPIC_ID_RANDOM_BYTES } from '../../../model/cluster/shards.ts'
import type { TopicId } from '../../../model/ids.ts'
import { isLogOf, scheduleLogId, scheduleLogName } from '../../../model/schedule/log.ts'
import { isScheduleLog } from '../../../model/topic/name.ts'
import type { NamedTopic } from '../../../model/topic/summary.ts'
import type { BrokerPorts } from '../../common/options.ts'
import { refused } from '../../metadata/refused.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import type { Job } from '../jobs/job.ts'
import { listOf, NAMED_MAX, type SavedEntry } from './saved-backup.ts'

const TOPICS_AT_ONCE = 16
/** The suffix of the creation token of a topic that was restored with gaps. */
export const WITH_GAPS = ' with gaps'
const POLL_MS = 1000

export interface TopicNamesDeps {
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  /** False if the job has ended, or its broker is down. */
  isRunning(job: BackupJobRef): Promise<boolean>
}

export interface Wanted {
  readonly entry: SavedEntry
  /** The name that the topic gets in this cluster. */
  readonly name: string
  /** Set for a schedule log. */
  readonly target?: Wanted
}

/** For the result of `selectEntries`. `newName` is empty, or there is only one topic. */
export function withNames(entries: readonly SavedEntry[], newName: string): readonly Wanted[] {
  const wanted: Wanted[] = []
  for (const entry of entries) {
    const target = isScheduleLog(entry.name) ? wanted.at(-1) : undefined
    if (target === undefined) wanted.push({ entry, name: newName || entry.name })
    else wanted.push({ entry, name: scheduleLogName(target.name), target })
  }
  return wanted
}

/** A schedule log's id derives from its target's, and a log without a target is deleted. */
export function targetsFirst(wanted: readonly Wanted[]): readonly [Wanted[], Wanted[]] {
  return [
    wanted.filter(({ target }) => target === undefined),
    wanted.filter(({ target }) => target !== undefined),
  ]
}

export class TopicNames {
  /** Maps the id of each wanted topic in the backup to its id in this cluster. */
  readonly ids: Map<TopicId, TopicId> = new Map()
  /** The wanted topics that an earlier attempt has restored with gaps. */
  readonly incomplete: Set<Wanted> = new Set()
  private readonly deps: TopicNamesDeps
  private readonly job: Job
  private readonly held = new Map<string, TopicId>()
  private readonly others = new Map<TopicId, Promise<TopicId>>()

  constructor(deps: TopicNamesDeps, job: Job) {
    this.deps = deps
    this.job = job
  }

  /**
   * Returns the topics that do not exist yet, each with an id in `ids`. It waits for a running restore
   * of one of them. Rejects with TOPIC_EXISTS if a name belongs to another topic.
   */
  async acquire<W extends Wanted>(wanted: readonly W[]): Promise<readonly W[]> {
    const { job } = this
    for (;;) {
      job.step = 'reserving the topics'
      const { left, holders } = await this.survey(wanted)
      const running = await this.firstRunning(holders)
      if (running === undefined && (await this.reserveAll(left, holders))) return left
      // All names are released before the wait, because two restores that each kept some would wait
      // for each other.
      await this.releaseAll()
      job.step = 'waiting for another restore of these topics'
      do await job.pause(POLL_MS * (0.5 + this.deps.ports.random.float()))
      while (running !== undefined && (await this.deps.isRunning(running)))
    }
  }

  /** The names of the topics among `topicIds` that are still reserved. */
  async reservedAmong(topicIds: readonly TopicId[]): Promise<readonly string[]> {
    const { metadata } = this.deps
    const names: string[] = []
    await forEachConcurrently(topicIds, TOPICS_AT_ONCE, async (topicId) => {
      await this.job.retry(() => metadata.readBarrier({ topicId }))
      const name = metadata.reservation({ topicId })?.name
      if (name !== undefined) names.push(name)
    })
    return names
  }

  /** The topic has been created, which has ended its reservation. */
  onCreated({ entry, name }: Wanted, topicId: TopicId): void {
    this.held.delete(name)
    this.ids.set(entry.topicId, topicId)
  }

  /** Frees the names of the topics that were not created. Their ids stay for a later attempt. */
  async releaseAll(): Promise<void> {
    const { token } = this.job.ref
    await forEachConcurrently([...this.held], TOPICS_AT_ONCE, async ([name, topicId]) => {
      await this.deps.metadata
        .propose({ kind: 'ReleaseTopic', topicId, name, token })
        .catch(() => {})
    })
    this.held.clear()
  }

  /**
   * The id that a topic of the backup has here. One that is missing gets the id that a later restore
   * from the same backup will use.
   */
  newIdOf(savedId: TopicId, entries: readonly SavedEntry[]): Promise<TopicId> {
    const wanted = this.ids.get(savedId)
    if (wanted !== undefined) return Promise.resolve(wanted)
    const entry = this.others.has(savedId)
      ? undefined
      : entries.find(({ topicId, name }) => topicId === savedId && !isScheduleLog(name))
    if (entry !== undefined)
      this.others.set(
        savedId,
        this.job.retry(() => this.idOfOther(entry)),
      )
    return this.others.get(savedId) ?? Promise.resolve(savedId)
  }

  private async idOfOther({ name, topicId, creationToken }: SavedEntry): Promise<TopicId> {
    const { metadata } = this.deps
    for (;;) {
      const topic = await metadata.readBarrier({ name })
      if (topic !== undefined)
        return topic.creationToken.replace(WITH_GAPS, '') === creationToken
          ? topic.topicId
          : topicId
      const reservation = { name, topicId: this.randomId(name), creationToken }
      const result = await metadata.propose({ kind: 'ReserveTopic', ...reservation, replaces: '' })
      if (result.ok) return result.answer.topicId
      if (result.code === 'TOPIC_EXISTS') continue
      this.job.warn(
        `another restore holds the topic ${name}, so pipelines between it and these topics can repeat outputs`,
      )
      return topicId
    }
  }

  private async survey<W extends Wanted>(wanted: readonly W[]) {
    const { metadata } = this.deps
    const taken: string[] = []
    const missing = new Set<W>()
    const holders = new Map<string, BackupJobRef>()
    await forEachConcurrently(wanted, TOPICS_AT_ONCE, async (each) => {
      const { name, entry } = each
      const topic = await this.job.retry(() => metadata.readBarrier({ name }))
      const deleted = deletionFault(topic, 'TOPIC_DELETED')
      if (deleted !== undefined)
        throw refused(
          deleted,
          'nothing was restored; an undo loses no record, and --as restores under another name',
        )
      const { holder, creationToken = entry.creationToken } = metadata.reservation({ name }) ?? {}
      if (creationToken !== entry.creationToken)
        this.job.warn(
          `an earlier restore expected ${name} from another backup; pipelines from it to the topics of that restore can repeat outputs`,
        )
      if (topic === undefined) missing.add(each)
      else if (topic.creationToken.replace(WITH_GAPS, '') === entry.creationToken)
        this.ids.set(entry.topicId, topic.topicId)
      else taken.push(name)
      if (topic?.creationToken.endsWith(WITH_GAPS)) this.incomplete.add(each)
      if (holder !== undefined && holder.token !== this.job.ref.token) holders.set(name, holder)
    })
    if (taken.length === 0) return { left: wanted.filter((each) => missing.has(each)), holders }
    if (taken.length > NAMED_MAX)
      for (const name of taken.sort()) this.job.warn(`the topic ${name} exists`)
    const message = `nothing was restored, because these topics exist: ${listOf(taken)}`
    const hint =
      'name the other topics with --topic, or restore one under another name with --as; if a client has just created them, stop it, save their records with consume, and delete them'
    throw new EastGuardError('TOPIC_EXISTS', message, { hint })
  }

  private async firstRunning(
    holders: ReadonlyMap<string, BackupJobRef>,
  ): Promise<BackupJobRef | undefined> {
    for (const holder of new Map(Array.from(holders.values(), (job) => [job.token, job])).values())
      if (await this.deps.isRunning(holder)) return holder
    return undefined
  }

  /** Returns false if a topic was created or reserved since the survey. */
  private async reserveAll(
    left: readonly Wanted[],
    ended: ReadonlyMap<string, BackupJobRef>,
  ): Promise<boolean> {
    const { job, deps } = this
    let isComplete = true
    const reserve = async ({ name, entry, target }: Wanted): Promise<void> => {
      const topicId = target === undefined ? this.randomId(name) : this.logIdOf(target)
      this.ids.set(entry.topicId, topicId)
      if (!isComplete) return
      const { creationToken } = entry
      const command = {
        name,
        topicId,
        creationToken,
        holder: job.ref,
        replaces: ended.get(name)?.token ?? '',
      }
      this.held.set(name, topicId)
      const result = await job.retry(() =>
        deps.metadata.propose({ kind: 'ReserveTopic', ...command }),
      )
      if (result.ok) this.ids.set(entry.topicId, result.answer.topicId)
      else if (result.code === 'TOPIC_EXISTS' || result.code === 'METADATA_CONFLICT')
        isComplete = false
      else throw refused(result)
      if (result.ok && target !== undefined) this.checkBound(result.answer.topicId, name, target)
    }
    // The first name is reserved alone, so that only one of two restores of the same topics goes on
    // to the others.
    const [targets, logs] = targetsFirst(left)
    for (const step of [targets.slice(0, 1), targets.slice(1), logs])
      await forEachConcurrently(step, TOPICS_AT_ONCE, reserve)
    return isComplete
  }

  private logIdOf(target: Wanted): TopicId {
    const random = this.deps.ports.random.bytes(TOPIC_ID_RANDOM_BYTES)
    return scheduleLogId(this.restored(target), random)
  }

  /** An earlier attempt may have reserved the id for a target that has been purged since. */
  private checkBound(topicId: TopicId, name: string, target: Wanted): void {
    if (isLogOf({ name, topicId }, this.restored(target))) return
    const message = `an unfinished restore of this backup has reserved ${name} for an earlier topic`
    throw new EastGuardError('TOPIC_EXISTS', message, { hint: 'restore it with --as' })
  }

  private restored({ name, entry }: Wanted): NamedTopic {
    return { name, topicId: this.ids.get(entry.topicId) as TopicId }
  }

  private randomId(name: string): TopicId {
    return newTopicId(name, this.deps.ports.random.bytes(TOPIC_ID_RANDOM_BYTES))
  }
}
