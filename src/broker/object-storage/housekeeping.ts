// The periodic work on the object store. Every broker checks that the store is this cluster's, and
// describes the tiered topics of the shards that it leads. The leader of metadata shard 0 also takes
// the scheduled backups and deletes unused objects. Two brokers that both believe they lead only
// repeat work.

import { backoffMs, TIMER_MS_MAX } from '../../base/timing.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Timer } from '../../ports/clock.ts'
import { Schedule, type ScheduleDeps } from './backup/schedule.ts'
import { ObjectCollector } from './deletion/object-collector.ts'
import { SpareUploads, type SpareUploadsDeps } from './deletion/spare-uploads.ts'
import { markCollection } from './store/collection-marks.ts'
import { asBrokerError } from './store/store-connection.ts'
import { TopicDescriber } from './tiering/topic-describer.ts'

const CONNECT_RETRY_MS = 2000
const VERIFY_MS = 60_000
const INTERVAL_MS_MAX = 3_600_000
/** A restart loses at most this much of the collector's waiting. */
const SAVE_MS_MAX = 60_000
const SAVES_PER_PASS = 8
const DESCRIBE_MS_MAX = 5000
const DESCRIBE_RETRY_MS_MAX = 30_000

export type HousekeepingTask = 'connect' | 'collect' | 'describe' | 'backup'

type Dependencies = ScheduleDeps & SpareUploadsDeps

export class Housekeeping {
  /** Since when each task has been failing. */
  private readonly failures = new Map<HousekeepingTask, number>()
  private readonly deps: Dependencies
  private readonly describer: TopicDescriber
  private readonly spareUploads: SpareUploads
  /** These two exist only on the leader. */
  private collector: ObjectCollector | undefined
  private schedule: Schedule | undefined
  private nextPassMs = -Infinity
  private readonly timers = new Map<HousekeepingTask, Timer>()
  private verifiedMs = -Infinity
  private stopped = false

  constructor(deps: Dependencies) {
    this.deps = deps
    this.describer = new TopicDescriber(deps)
    this.spareUploads = new SpareUploads(deps)
  }

  get latestScheduledBackupMs(): number | undefined {
    return this.leads ? this.schedule?.latestMs : undefined
  }

  failingMs(task: HousekeepingTask): number {
    const nowMs = this.deps.ports.clock.monotonic()
    return nowMs - (this.failures.get(task) ?? nowMs)
  }

  start(): void {
    const { options, settings } = this.deps
    const { retentionCheckMs } = options
    this.repeat('connect', 0, CONNECT_RETRY_MS, () => this.connect())
    const passMs = Math.max(retentionCheckMs, Math.min(INTERVAL_MS_MAX, settings.deleteDelayMs / 2))
    const saveMs = Math.min(SAVE_MS_MAX, Math.max(retentionCheckMs, passMs / SAVES_PER_PASS))
    this.repeat('collect', saveMs, saveMs, () => this.collect(passMs), passMs)
    const describeMs = Math.min(retentionCheckMs, DESCRIBE_MS_MAX)
    const describe = (): Promise<void> => this.describer.run()
    this.repeat('describe', describeMs, describeMs, describe, DESCRIBE_RETRY_MS_MAX)
    const checkMs = Math.min(retentionCheckMs, settings.backupIntervalMs / 4)
    if (checkMs > 0) this.repeat('backup', checkMs, checkMs, () => this.backUpIfDue())
  }

  onTopicChanged(topicId: TopicId): void {
    this.describer.onTopicChanged(topicId)
  }

  stop(): void {
    this.stopped = true
    this.spareUploads.stop()
    for (const timer of this.timers.values()) timer.cancel()
  }

  private get leads(): boolean {
    const { options } = this.deps
    return options.shards()[CLUSTER_SHARD]?.leader === options.nodeId
  }

  /** After failures the pause grows to `retryMsMax`. */
  private repeat(
    task: HousekeepingTask,
    firstMs: number,
    everyMs: number,
    work: () => Promise<unknown>,
    retryMsMax: number = everyMs,
  ): void {
    let failures = 0
    const runAfter = (ms: number): void => {
      const timer = this.deps.ports.clock.after(Math.min(ms, TIMER_MS_MAX), () => void run())
      this.timers.set(task, timer)
    }
    const run = async (): Promise<void> => {
      try {
        await work()
        failures = 0
        this.failures.delete(task)
      } catch (error) {
        failures++
        this.onFailure(task, error)
      }
      if (!this.stopped) runAfter(failures > 0 ? backoffMs(failures, everyMs, retryMsMax) : everyMs)
    }
    runAfter(firstMs)
  }

  private onFailure(task: HousekeepingTask, thrown: unknown): void {
    const { clock, log } = this.deps.ports
    const { code, message: why, hint } = asBrokerError(thrown)
    // During a rolling upgrade the store is simply not used yet.
    if (this.stopped || (code === 'UNSUPPORTED_VERSION' && task === 'connect')) return
    const before = this.failures.get(task)
    this.failures.set(task, before ?? clock.monotonic())
    // The connection has logged its own conflict.
    if (before === undefined && why !== this.deps.connection.conflict?.message)
      log.warn(FAILED[task], { why, hint })
  }

  private async connect(): Promise<void> {
    const { connection, ports } = this.deps
    const nowMs = ports.clock.monotonic()
    if (connection.conflict === undefined && nowMs - this.verifiedMs < VERIFY_MS) return
    await connection.verify()
    this.verifiedMs = nowMs
  }

  /** A new leader makes a pass at once. Between passes it saves how long it has waited. */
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
