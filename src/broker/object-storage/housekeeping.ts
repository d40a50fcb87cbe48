// The periodic work on the object store. Every broker checks that the store is this cluster's, and
// describes the tiered topics of the shards that it leads. The leader of metadata shard 0 also takes
// the scheduled backups and deletes unused objects. Two brokers that both believe they lead only
// repeat work.

import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { Schedule, type ScheduleDeps } from './backup/schedule.ts'
import { ObjectCollector } from './deletion/object-collector.ts'
import { SpareUploads, type SpareUploadsDeps } from './deletion/spare-uploads.ts'
import type { RecurringWork } from './jobs/runner.ts'
import { RecurringJob } from './jobs/runner.ts'
import { markCollection } from './store/collection-marks.ts'
import { TopicDescriber } from './tiering/topic-describer.ts'
import {
  CONNECT_RETRY_MS,
  housekeepingTimings,
  TRANSFER_RETRY_MS_MAX,
  VERIFY_STORE_MS,
} from './timings.ts'

export type HousekeepingTask = 'connect' | 'collect' | 'describe' | 'backup'

type Dependencies = ScheduleDeps & SpareUploadsDeps

export class Housekeeping {
  private readonly jobs = new Map<HousekeepingTask, RecurringJob>()
  private readonly deps: Dependencies
  private readonly describer: TopicDescriber
  private readonly spareUploads: SpareUploads
  /** The collector and the schedule exist only while this broker leads shard 0. */
  private collector: ObjectCollector | undefined
  private schedule: Schedule | undefined
  private nextPassMs = -Infinity
  private verifiedMs = -Infinity

  constructor(deps: Dependencies) {
    this.deps = deps
    this.describer = new TopicDescriber(deps)
    this.spareUploads = new SpareUploads(deps)
  }

  get latestScheduledBackupMs(): number | undefined {
    return this.leads ? this.schedule?.latestMs : undefined
  }

  failingMs(task: HousekeepingTask): number {
    return this.jobs.get(task)?.failingMs ?? 0
  }

  start(): void {
    const { options, settings } = this.deps
    const { collectMs, saveWaitsMs, describeMs, backupCheckMs } = housekeepingTimings(
      settings,
      options.retentionCheckMs,
    )
    this.add('connect', {
      intervalMs: CONNECT_RETRY_MS,
      run: () => this.connect(),
      // During a rolling upgrade the store is simply not used yet.
      isExpected: ({ code }) => code === 'UNSUPPORTED_VERSION',
    }).start(0)
    this.add('collect', {
      intervalMs: saveWaitsMs,
      retryMsMax: collectMs,
      run: () => this.collect(collectMs),
    }).start()
    this.add('describe', {
      intervalMs: describeMs,
      retryMsMax: TRANSFER_RETRY_MS_MAX,
      run: () => this.describer.run(),
    }).start()
    if (backupCheckMs > 0)
      this.add('backup', { intervalMs: backupCheckMs, run: () => this.backUpIfDue() }).start()
  }

  onTopicChanged(topicId: TopicId): void {
    this.describer.onTopicChanged(topicId)
  }

  private get leads(): boolean {
    const { options } = this.deps
    return options.shards()[CLUSTER_SHARD]?.leader === options.nodeId
  }

  private add(task: HousekeepingTask, work: Omit<RecurringWork, 'onFailure'>): RecurringJob {
    const { scope, connection, ports } = this.deps
    const job = new RecurringJob(scope, {
      ...work,
      onFailure: ({ message: why, hint }, isFirst) => {
        // The connection has logged its own conflict.
        if (isFirst && why !== connection.conflict?.message)
          ports.log.warn(FAILED[task], { why, hint })
      },
    })
    this.jobs.set(task, job)
    return job
  }

  private async connect(): Promise<void> {
    const { connection, ports } = this.deps
    const nowMs = ports.clock.monotonic()
    if (connection.conflict === undefined && nowMs - this.verifiedMs < VERIFY_STORE_MS) return
    await connection.verify()
    this.verifiedMs = nowMs
  }

  /**
   * Runs a pass of the collector if one is due, as it is at once on a new leader of shard 0.
   * Between passes, it saves how long the objects have been unused.
   */
  private async collect(passMs: number): Promise<void> {
    const { connection, metadata, ports, settings } = this.deps
    const { clock } = ports
    if (!this.leads || metadata.isCollectionSuspended) {
      this.collector = undefined
      this.nextPassMs = -Infinity
      return
    }
    const { spareUploads } = this
    const collector =
      this.collector ?? new ObjectCollector({ clock, metadata, settings, spareUploads })
    this.collector = collector
    if (clock.monotonic() < this.nextPassMs) {
      if (collector.waits.needsSaving) await collector.waits.save(await connection.verify())
      return
    }
    const store = await connection.verify()
    await markCollection(store, metadata, ports.random)
    const segments = await collector.collect(store)
    this.nextPassMs = clock.monotonic() + passMs
    if (segments > 0) ports.log.info('deleted unused segments from the object store', { segments })
  }

  private async backUpIfDue(): Promise<void> {
    this.schedule = this.leads ? (this.schedule ?? new Schedule(this.deps)) : undefined
    await this.schedule?.run()
  }
}

const FAILED: Readonly<Record<HousekeepingTask, string>> = {
  connect: 'the object store cannot be used yet; the broker keeps trying',
  collect: 'unused objects could not be deleted from the object store',
  describe: 'the descriptions of tiered topics could not be written to the object store',
  backup: 'a scheduled backup failed and will be tried again',
}
