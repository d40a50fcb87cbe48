// The periodic work on the object store. Every broker checks that the store is this cluster's. The
// leader of metadata shard 0 also takes the scheduled backups and deletes unused objects. Two
// brokers that both believe they lead only repeat work.

import { toHex } from '../../base/bytes.ts'
import { backoffMs, TIMER_MS_MAX } from '../../base/timing.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { Timer } from '../../ports/clock.ts'
import type { BrokerOptions, BrokerPorts, ObjectStoreSettings } from '../common/options.ts'
import { isPlausibleTime, type WallClocks } from '../common/wall-clocks.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { asBrokerError, type StoreConnection } from '../tiering/store-connection.ts'
import type { BackupService } from './backup-service.ts'
import { deleteBackup, listBackups } from './catalog.ts'
import { markCollection } from './collection-marks.ts'
import { ObjectCollector } from './object-collector.ts'

const CONNECT_RETRY_MS = 2000
const VERIFY_MS = 60_000
const INTERVAL_MS_MAX = 3_600_000

export type HousekeepingTask = 'connect' | 'collect' | 'backup'

interface Dependencies {
  readonly options: BrokerOptions
  readonly settings: ObjectStoreSettings
  readonly ports: BrokerPorts
  readonly metadata: MetadataLog
  readonly wallClocks: WallClocks
  readonly connection: StoreConnection
  readonly backups: BackupService
}

export class Housekeeping {
  /** Since when each task has been failing. */
  private readonly failures = new Map<HousekeepingTask, number>()
  /** When the latest scheduled backup started. Known only to the leader. */
  private lastBackupMs: number | undefined
  /** After a failed backup. Attempts grow rarer, because each rolls all open segments. */
  private retry: { failures: number; error: unknown; atMs: number } | undefined
  private readonly deps: Dependencies
  private collector: ObjectCollector | undefined
  private readonly timers = new Map<HousekeepingTask, Timer>()
  private verifiedMs = -Infinity
  private stopped = false

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  get latestScheduledBackupMs(): number | undefined {
    return this.leads ? this.lastBackupMs : undefined
  }

  failingMs(task: HousekeepingTask): number {
    const nowMs = this.deps.ports.clock.monotonic()
    return nowMs - (this.failures.get(task) ?? nowMs)
  }

  start(): void {
    const { options, settings } = this.deps
    const { retentionCheckMs } = options
    const bounded = (ms: number): number =>
      Math.max(retentionCheckMs, Math.min(INTERVAL_MS_MAX, ms))
    this.repeat('connect', 0, CONNECT_RETRY_MS, () => this.connect())
    const collectMs = bounded(settings.deleteDelayMs / 2)
    this.repeat('collect', collectMs, collectMs, () => this.collect())
    const checkMs = Math.min(retentionCheckMs, settings.backupIntervalMs / 4)
    if (checkMs > 0) this.repeat('backup', checkMs, checkMs, () => this.backUpIfDue())
  }

  stop(): void {
    this.stopped = true
    for (const timer of this.timers.values()) timer.cancel()
  }

  private get leads(): boolean {
    const { options } = this.deps
    return options.shards()[CLUSTER_SHARD]?.leader === options.nodeId
  }

  private repeat(
    task: HousekeepingTask,
    afterMs: number,
    everyMs: number,
    work: () => Promise<unknown>,
  ): void {
    const run = async (): Promise<void> => {
      await work().then(
        () => this.failures.delete(task),
        (error: unknown) => this.onFailure(task, error),
      )
      if (!this.stopped) this.repeat(task, everyMs, everyMs, work)
    }
    const timer = this.deps.ports.clock.after(Math.min(afterMs, TIMER_MS_MAX), () => void run())
    this.timers.set(task, timer)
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

  private async collect(): Promise<void> {
    const { connection, metadata, ports, settings } = this.deps
    if (!this.leads || metadata.isCollectionSuspended) {
      this.collector = undefined
      return
    }
    this.collector ??= new ObjectCollector({ clock: ports.clock, metadata, settings })
    const store = await connection.verify()
    await markCollection(store, metadata, ports.random)
    const segments = await this.collector.collect(store)
    if (segments > 0) ports.log.info('deleted unused segments from the object store', { segments })
  }

  private async backUpIfDue(): Promise<void> {
    const { backups, ports, options, settings } = this.deps
    if (!this.leads) this.retry = undefined
    if (!this.leads || !this.isDue()) return
    const { retry } = this
    if (retry !== undefined && ports.clock.monotonic() < retry.atMs) throw retry.error
    // Another leader may have taken one.
    await this.prune()
    this.retry = undefined
    if (!this.isDue()) return
    try {
      await backups.runScheduled(toHex(ports.random.bytes(8)))
    } catch (error) {
      const failures = (retry?.failures ?? 0) + 1
      const waitMs = backoffMs(failures, options.retentionCheckMs, settings.backupIntervalMs / 2)
      this.retry = { failures, error, atMs: ports.clock.monotonic() + waitMs }
      throw error
    }
    await this.prune()
  }

  private isDue(): boolean {
    const { wallClocks, settings } = this.deps
    return wallClocks.latest() - (this.lastBackupMs ?? -Infinity) >= settings.backupIntervalMs
  }

  /** Deletes the oldest scheduled backups, and notes the latest. */
  private async prune(): Promise<void> {
    const { connection, metadata, options, ports, settings, wallClocks } = this.deps
    const store = await connection.ready()
    const nowMs = wallClocks.latest()
    // A backup that a wrong clock has dated ahead must not pass for the latest.
    const scheduled = (await listBackups(store, () => {})).filter(
      (backup) =>
        backup.scheduled &&
        backup.clusterId === options.clusterId &&
        isPlausibleTime(backup.startedAtMs, 0, nowMs),
    )
    this.lastBackupMs = scheduled.at(-1)?.startedAtMs
    const old = scheduled.slice(0, -settings.backupsKept)
    if (old.length === 0 || metadata.isCollectionSuspended) return
    try {
      await markCollection(store, metadata, ports.random)
    } catch (error) {
      // A copy of the cluster takes backups here too. The collector reports that.
      if (asBrokerError(error).code === 'OBJECT_STORE_MISCONFIGURED') return
      throw error
    }
    for (const { id } of old) await deleteBackup(store, id)
  }
}

const FAILED: Readonly<Record<HousekeepingTask, string>> = {
  connect: 'the object store cannot be used yet; the broker keeps trying',
  collect: 'unused objects could not be deleted from the object store',
  backup: 'a scheduled backup failed and will be tried again',
}
