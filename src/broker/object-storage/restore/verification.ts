// Reads a backup as a restore would, and stores nothing.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError, messageOf } from '../../../base/errors.ts'
import { hasCode } from '../../../base/has-code.ts'
import { PrioritySemaphore } from '../../../base/limits/priority-semaphore.ts'
import type { BackupGap, RestoreJobRequest } from '../../../model/cluster/backup.ts'
import { transfersAtOnce } from '../../../model/memory-limits.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { describeGaps, mergeGaps } from '../format/gaps.ts'
import { bytesOf } from '../format/topic-cut.ts'
import type { Job } from '../jobs/job.ts'
import { JobPin } from '../jobs/job-pins.ts'
import { checkRestorable, planRestore } from './restore-plan.ts'
import { openBackup, type SavedEntry, selectEntries } from './saved-backup.ts'
import { SavedTopic } from './saved-topic.ts'
import { COPY_BYTES, forEachSegment, type TopicCopyDeps } from './topic-copy.ts'

const TOPICS_AT_ONCE = 8

export class Verification {
  private readonly deps: TopicCopyDeps
  private readonly source: ObjectReader
  private readonly job: Job
  private readonly pin: JobPin
  private readonly large: PrioritySemaphore
  private readonly gaps: BackupGap[] = []
  private readonly damage = new Set<string>()
  private readonly objects = new Map<string, EastGuardError>()

  constructor(deps: TopicCopyDeps, source: ObjectReader, own: ObjectStore, job: Job) {
    this.deps = deps
    this.source = job.reader(source)
    this.job = job
    this.pin = new JobPin(deps, own, job, 'restore')
    this.large = new PrioritySemaphore(transfersAtOnce(deps.memory.limits, COPY_BYTES))
  }

  /** Rejects with DAMAGED if a restore would not return everything. */
  async run(request: RestoreJobRequest): Promise<void> {
    const { job, damage } = this
    try {
      await this.read(request)
    } finally {
      // On a broker that is stopping, the other pins can belong to the attempt that takes over.
      await (job.scope.stopped ? this.pin.remove() : this.pin.removeWithEarlier())
    }
    if (request.from === '')
      for (const error of this.objects.values()) await this.deps.reportDamage(error)
    for (const message of damage) job.warn(message)
    job.gaps = mergeGaps(this.gaps)
    const [first] = damage
    if (first === undefined && job.gaps.length === 0) return
    const reasons = [job.gaps.length > 0 ? `it lacks ${describeGaps(job.gaps)}` : [], first ?? []]
    const message = `the backup ${job.backupId} cannot be restored in full: ${reasons.flat().join('; ')}`
    throw new EastGuardError('DAMAGED', message, {
      hint: 'take a new backup, and verify an earlier one: see docs/operate/backup.md#gaps',
    })
  }

  private async read(request: RestoreJobRequest): Promise<void> {
    const { job } = this
    const backup = await openBackup(this.source, request, job, () =>
      // A failed pin is only a warning, so that a backup can be verified even if the store is full.
      this.pin
        .write()
        .catch((error: unknown) => job.warn(`the backup was not pinned: ${messageOf(error)}`)),
    )
    const entries = selectEntries(backup, request.topics, job.backupId)
    for (const message of backup.damage) this.damage.add(message)
    job.topicsTotal = entries.length
    await forEachConcurrently(entries, TOPICS_AT_ONCE, async (entry) => {
      const saved = await this.unlessDamaged(entry.load())
      job.bytesTotal += saved === undefined ? 0 : bytesOf(saved.topic)
    })
    job.groups = (await this.unlessDamaged(backup.groups()))?.length ?? 0
    await this.unlessDamaged(backup.progress())
    await this.unlessDamaged(backup.groupConfigs())
    job.users = (await this.unlessDamaged(backup.users()))?.length ?? 0
    job.step = 'reading'
    await forEachConcurrently(entries, TOPICS_AT_ONCE, async (entry) => {
      await this.unlessDamaged(this.readTopic(entry))
      job.topicsDone++
    })
  }

  private async readTopic(entry: SavedEntry): Promise<void> {
    const { job, deps, large } = this
    const { topic } = await entry.load()
    const plan = planRestore(topic)
    checkRestorable(topic, plan)
    for (const gap of entry.gaps) this.gaps.push(gap)
    const records = new SavedTopic(this.source, topic, {
      onRead: (bytes) => job.pace(deps.budget, bytes),
      warn: (text) => job.warn(text),
      onDamage: (gap, error) => {
        this.gaps.push(gap)
        this.damage.add(error.message)
        this.objects.set(error.message, error)
      },
    })
    await large.run(() => records.loadOutcomes())
    await forEachSegment(plan, large, async ({ range, from, to }) => {
      for await (const { bytes } of records.read(range, from, to)) job.bytesDone += bytes
    })
  }

  private unlessDamaged<T>(work: Promise<T>): Promise<T | undefined> {
    return work.catch((error: unknown) => {
      if (!hasCode(error, 'DAMAGED')) throw error
      this.damage.add((error as Error).message)
      return undefined
    })
  }
}
