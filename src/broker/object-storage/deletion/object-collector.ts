// Deletes the objects that nothing needs. Each pass goes in this order, on which the jobs rely:
//
//   list the uploads ──> read barrier per topic ──> list the backups and the restores' records
//     ──> read the jobs' pins ──> read the backups' pins ──> unused for long enough ──> delete
//
// An upload's wait starts in the first pass that finds nothing that needs it.

import type { TopicId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { ObjectStoreSettings } from '../../common/options.ts'
import { Pacer } from '../../listing/sorted.ts'
import type { MetadataLog } from '../../metadata/types.ts'
import { type BackupDir, backupDirs, removeAll } from '../format/catalog.ts'
import {
  ABANDONED,
  BACKUP_ID,
  BACKUPS_DIR,
  backupKey,
  encodeObject,
  findObject,
  MANIFEST,
} from '../format/manifest.ts'
import { DELETED, removeDescriptions } from '../format/uploaded-topics.ts'
import type { Pin } from '../jobs/job-pins.ts'
import { putUnlessPresent } from '../store/store-connection.ts'
import { collectorTimings } from '../timings.ts'
import { BackupReferences, withAdvice } from './backup-references.ts'
import { DELETED_MARK, readablePins, removePages } from './deletion.ts'
import type { SpareUpload, SpareUploads } from './spare-uploads.ts'
import { type Candidate, surveyUploads } from './upload-survey.ts'
import { Waits } from './waits.ts'

const RESTORES_DIR = 'restores/'
/** The mark of an abandoned backup fits in this size, and every real manifest is larger. */
const ABANDONED_BYTES_MAX = 64
/**
 * How long one pass may spend on spare uploads, for each of which the replicas must verify their
 * copies (spare-uploads.ts).
 */
const FORGET_MS = 10 * 60_000
const STEPS_PER_CANDIDATE = 4

interface Dependencies {
  readonly clock: Clock
  readonly metadata: MetadataLog
  readonly spareUploads: SpareUploads
  readonly settings: Pick<ObjectStoreSettings, 'deleteDelayMs' | 'abandonedMs'>
}

export class ObjectCollector {
  readonly waits: Waits
  private readonly deps: Dependencies
  private readonly references = new BackupReferences()

  constructor(deps: Dependencies) {
    this.deps = deps
    this.waits = new Waits(deps.clock)
  }

  /** Returns the number of uploads that it has deleted. */
  async collect(store: ObjectStore): Promise<number> {
    const { clock, metadata, settings, spareUploads } = this.deps
    const { waits } = this
    await waits.beginPass(store)
    const { candidates, deleted } = await surveyUploads(store, metadata)
    const backups = await backupDirs(store)
    if (metadata.isCollectionSuspended) return 0
    const { pins, restoring } = await this.tidyJobs(store)
    await this.tidyBackups(store, backups, pins)
    // A topic's `deleted` mark overrides descriptions that arrive late. It is removed after
    // `abandonedMs`, when no such write can still be under way.
    for (const topicId of deleted) {
      if (waits.hasWaited(`deleted ${topicId}`, 0, settings.abandonedMs))
        await removeDescriptions(store, topicId, [DELETED])
    }
    const isBackingUp = hasBackup(pins)
    for (const [dir, { topicId, spare }] of candidates)
      if (spare === undefined ? restoring.has(topicId) : isBackingUp) candidates.delete(dir)
    await this.references.exclude(store, backups, candidates)
    const { dirs, keys, spare } = await this.dueOf(candidates)
    waits.endPass()
    if (metadata.isCollectionSuspended) return 0
    await removeAll(store, keys)
    for (const dir of dirs) waits.end(dir)
    await waits.save(store)
    await spareUploads.forget(spare, clock.monotonic() + FORGET_MS, async () => {
      if (hasBackup([...(await readablePins(store)).values()])) return false
      return !(await hasLaterBackup(store, backups))
    })
    return dirs.length
  }

  /**
   * Removes expired job pins, and the restore progress records that no pin names. The result still
   * includes them, so their uploads are kept during this pass.
   */
  private async tidyJobs(
    store: ObjectStore,
  ): Promise<{ pins: readonly Pin[]; restoring: ReadonlySet<string> }> {
    const { backupPinMs, restorePinMs } = collectorTimings(this.deps.settings)
    const records: string[] = []
    for await (const { key } of listAll(store, RESTORES_DIR)) records.push(key)
    const byKey = await readablePins(store)
    const pins = [...byKey.values()]
    const named = new Set<string>(pins.flatMap(({ topicIds }): readonly TopicId[] => topicIds))
    const topicOf = (key: string): string => key.split('/')[1] ?? ''
    const old = [...byKey].filter(([key, { kind, version }]) =>
      this.waits.hasWaited(key, version, kind === 'backup' ? backupPinMs : restorePinMs),
    )
    const unnamed = records.filter((key) => !named.has(topicOf(key)))
    await removeAll(store, [...unnamed, ...old.map(([key]) => key)])
    return { pins, restoring: new Set([...named, ...records.map(topicOf)]) }
  }

  /** Removes the pages of deleted and abandoned backups that no job uses. */
  private async tidyBackups(
    store: ObjectStore,
    backups: ReadonlyMap<string, BackupDir>,
    pins: readonly Pin[],
  ): Promise<void> {
    const pinned = new Set(pins.map(({ backupId }) => backupId))
    for (const [id, dir] of backups) {
      if (pinned.has(id) || dir.pages.length === 0) continue
      const isOver = await this.isOver(store, id, dir).catch((error: unknown) => {
        throw withAdvice(id, dir, error)
      })
      if (isOver) await removePages(store, id, dir.pages)
    }
  }

  private async isOver(store: ObjectStore, id: string, dir: BackupDir): Promise<boolean> {
    const { pages, manifestBytes } = dir
    if (manifestBytes === undefined) {
      if (pages.includes(DELETED_MARK)) return true
      if (!this.waits.hasWaited(id, pages.length, this.deps.settings.abandonedMs)) return false
      // The manifest is looked for first, because some servers ignore the condition of the write
      // and would overwrite it.
      if ((await findObject(store, id, MANIFEST)) === undefined)
        await putUnlessPresent(store, backupKey(id, MANIFEST), encodeObject(MANIFEST, ABANDONED))
    } else if (manifestBytes > ABANDONED_BYTES_MAX) return false
    return (await findObject(store, id, MANIFEST)) === ABANDONED
  }

  private async dueOf(unused: ReadonlyMap<string, Candidate>) {
    const { clock, settings } = this.deps
    const { deleteDelayMs } = settings
    const { unrecordedUploadMs } = collectorTimings(settings)
    const due = { dirs: [] as string[], keys: [] as string[], spare: [] as SpareUpload[] }
    const pacer = new Pacer(clock)
    for (const [dir, candidate] of unused) {
      if (pacer.isDue(STEPS_PER_CANDIDATE)) await pacer.pause()
      if (candidate.spare !== undefined) {
        if (this.waits.hasWaited(`spare ${dir}`, 0, deleteDelayMs)) due.spare.push(candidate.spare)
        continue
      }
      const waitMs = candidate.mayBeRecorded ? unrecordedUploadMs : deleteDelayMs
      if (!this.waits.hasWaited(dir, candidate.progress, waitMs)) continue
      due.dirs.push(dir)
      due.keys.push(...candidate.keys)
    }
    return due
  }
}

/**
 * Whether a backup has begun since `known` was listed. Only later ids are listed, so a wrong clock
 * can hide a new backup. That loses no data, because its pins keep the objects of an upload that
 * the metadata has forgotten.
 */
async function hasLaterBackup(
  store: ObjectStore,
  known: ReadonlyMap<string, BackupDir>,
): Promise<boolean> {
  const [lastId, dir] = [...known].at(-1) ?? []
  const after = lastId && backupKey(lastId, { name: dir?.pages.at(-1) ?? MANIFEST.name })
  const { objects } = await store.list(BACKUPS_DIR, after)
  const ids = objects.map(({ key }) => key.split('/')[1] ?? '')
  return ids.some((id) => BACKUP_ID.test(id) && !known.has(id))
}

function hasBackup(pins: readonly Pin[]): boolean {
  return pins.some(({ kind }) => kind === 'backup')
}
