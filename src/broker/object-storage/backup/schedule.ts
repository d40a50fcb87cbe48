// Takes the scheduled backups and prunes the old ones, on the leader of metadata shard 0.

import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { backoffMs } from '../../../base/timing.ts'
import type { ObjectStoreSettings } from '../../common/options.ts'
import { isPlausibleTime } from '../../common/wall-clocks.ts'
import type { Uses } from '../../rpc/service-parts.ts'
import type { BackupService } from '../backup-service.ts'
import { readablePins, removeBackups, restoredBackups } from '../deletion/deletion.ts'
import { finishedIds, isUnreadable, mapManifests } from '../format/catalog.ts'
import { markCollection } from '../store/collection-marks.ts'
import { asBrokerError, type StoreConnection } from '../store/store-connection.ts'

export interface ScheduleDeps extends Uses<'options' | 'ports' | 'wallClocks' | 'metadata'> {
  readonly settings: ObjectStoreSettings
  readonly connection: StoreConnection
  readonly backups: Pick<BackupService, 'runScheduled'>
}

interface Scheduled {
  readonly id: string
  readonly startedAtMs: number
  readonly isComplete: boolean
  readonly isConsistent: boolean
}

export class Schedule {
  private readonly deps: ScheduleDeps
  /** The scheduled backups as last listed, oldest first. */
  private known: readonly Scheduled[] = []
  /**
   * Set after a failed backup. The retries back off, because each attempt rolls all open segments.
   */
  private retry: { failures: number; error: unknown; atMs: number } | undefined

  constructor(deps: ScheduleDeps) {
    this.deps = deps
  }

  get latestMs(): number | undefined {
    return this.known.at(-1)?.startedAtMs
  }

  /**
   * Takes a backup if one is due. Rejects for as long as the latest backup has failed, has gaps or
   * is inconsistent. One that was stored is not repeated early, because its repetitions would prune
   * the older backups.
   */
  async run(): Promise<void> {
    const { options, ports, settings } = this.deps
    const { retry } = this
    if (retry !== undefined && ports.clock.monotonic() < retry.atMs) throw retry.error
    try {
      if (retry !== undefined || this.isDue()) await this.backUpAndPrune()
      this.retry = undefined
    } catch (error) {
      const failures = (retry?.failures ?? 0) + 1
      const waitMs = backoffMs(failures, options.retentionCheckMs, settings.backupIntervalMs / 2)
      this.retry = { failures, error, atMs: ports.clock.monotonic() + waitMs }
      throw error
    }
    this.checkLatest()
  }

  private async backUpAndPrune(): Promise<void> {
    const { backups, ports } = this.deps
    // Another leader may have taken the backup that seems due.
    await this.list()
    if (this.isDue()) {
      const before = this.known.at(-1)?.id
      const failure = await backups.runScheduled(toHex(ports.random.bytes(8))).then(
        () => undefined,
        (error: unknown) => ({ error }),
      )
      // A backup with gaps fails although it is stored.
      if (failure !== undefined && !isUnreadable(failure.error)) throw failure.error
      await this.list()
      if (failure !== undefined && this.known.at(-1)?.id === before) throw failure.error
    }
    await this.prune()
  }

  private isDue(): boolean {
    const { wallClocks, settings } = this.deps
    return wallClocks.latest() - (this.latestMs ?? -Infinity) >= settings.backupIntervalMs
  }

  private checkLatest(): void {
    const latest = this.known.at(-1)
    if (latest === undefined) return
    const hint = 'the last good backup is kept; the log of the backup has the cause'
    if (!latest.isComplete)
      throw new EastGuardError('DAMAGED', `the backup ${latest.id} lacks some records`, { hint })
    if (!latest.isConsistent)
      throw new EastGuardError('NOT_READY', `the backup ${latest.id} is not consistent`, { hint })
  }

  private async list(): Promise<void> {
    const { connection, options, wallClocks } = this.deps
    const store = await connection.ready()
    const all = await mapManifests(
      store,
      await finishedIds(store),
      () => {},
      ({ id, startedAtMs, gaps, isConsistent, scheduled, clusterId }) => {
        const isOurs = scheduled && clusterId === options.clusterId
        return { id, startedAtMs, isComplete: gaps.length === 0, isConsistent, isOurs }
      },
    )
    const nowMs = wallClocks.latest()
    // A backup that a wrong clock has dated ahead must not pass for the latest.
    this.known = all.filter((each) => each.isOurs && isPlausibleTime(each.startedAtMs, 0, nowMs))
  }

  private async prune(): Promise<void> {
    const { connection, metadata, ports, settings } = this.deps
    const complete = this.known.filter(({ isComplete }) => isComplete)
    const good = [complete.at(-1), complete.findLast(({ isConsistent }) => isConsistent)]
    const old = this.known.slice(0, -settings.backupsKept).filter((each) => !good.includes(each))
    if (old.length === 0 || metadata.isCollectionSuspended) return
    const store = await connection.ready()
    try {
      await markCollection(store, metadata, ports.random)
      const read = restoredBackups((await readablePins(store)).values())
      const ids = old.map(({ id }) => id).filter((id) => !read.has(id))
      if (ids.length > 0) await removeBackups(store, ids)
    } catch (error) {
      // A copy of the cluster uses the store, or a pin is damaged. The collector reports both.
      if (asBrokerError(error).code !== 'OBJECT_STORE_MISCONFIGURED' && !isUnreadable(error))
        throw error
    }
  }
}
