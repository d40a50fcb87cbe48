// Deletes backups without harming a restore. A restore writes its pin and then reads the manifest.
// A deletion removes the manifest and then reads the pins. So at least one of them sees the other.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { BackupJobRef, BackupJobStatus } from '../../../model/cluster/backup.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import type { WallClocks } from '../../common/wall-clocks.ts'
import {
  backupDirs,
  isUnreadable,
  REQUESTS_AT_ONCE,
  removeAll,
  unknownBackup,
} from '../format/catalog.ts'
import { ABANDONED, BACKUP_ID, backupKey, findObject, MANIFEST } from '../format/manifest.ts'
import { PINS_DIR, type Pin, readPins } from '../jobs/job-pins.ts'

/** Marks the pages of a deleted backup that stay for a restore. The collector removes them. */
export const DELETED_MARK = 'deleted'

interface Dependencies {
  readonly wallClocks: WallClocks
  readonly abandonedMs: number
}

/**
 * Deletes a backup, even a damaged one. The collector deletes its segments later, unless something
 * else needs them.
 */
export async function deleteBackup(
  { wallClocks, abandonedMs }: Dependencies,
  store: ObjectStore,
  id: string,
  statusOf: (job: BackupJobRef) => Promise<BackupJobStatus>,
): Promise<void> {
  if (!(await exists(store, id))) throw unknownBackup(store, id)
  const pins = [...(await readablePins(store))].filter(
    ([, pin]) => pin.kind === 'restore' && pin.backupId === id,
  )
  const writtenMs = new Map<string, number>()
  if (pins.length > 0)
    for await (const { key, modifiedMs } of listAll(store, PINS_DIR)) writtenMs.set(key, modifiedMs)
  const ended = new Set<string>()
  await forEachConcurrently(pins, REQUESTS_AT_ONCE, async ([key, { broker, token }]) => {
    const state = await statusOf({ broker, token }).then(
      (status) => status.state,
      (error: unknown) =>
        error instanceof EastGuardError && error.code === 'UNKNOWN_BACKUP' ? 'failed' : 'unknown',
    )
    if (state === 'running')
      throw new EastGuardError('BACKUP_IN_USE', `a restore is reading the backup ${id}`)
    if (state !== 'unknown') ended.add(key)
    // A wrong wall clock cannot lose data here, because the restore's pin keeps the backup's pages
    // even if the deletion goes ahead.
    else if (wallClocks.latest() - (writtenMs.get(key) ?? 0) < abandonedMs) {
      const message = `a restore may be reading the backup ${id}: its broker ${broker} does not answer`
      const hint = `start that broker, or try again in ${Math.ceil(abandonedMs / 60_000)} minutes`
      throw new EastGuardError('BACKUP_IN_USE', message, { hint })
    }
  })
  await removeBackups(store, [id], ended)
}

async function exists(store: ObjectReader, id: string): Promise<boolean> {
  if (!BACKUP_ID.test(id)) return false
  try {
    const manifest = await findObject(store, id, MANIFEST)
    return manifest !== undefined && manifest !== ABANDONED
  } catch (error) {
    if (isUnreadable(error)) return true
    throw error
  }
}

/** `ended` has the keys of the pins whose jobs are known to have ended. */
export async function removeBackups(
  store: ObjectStore,
  ids: readonly string[],
  ended: ReadonlySet<string> = new Set(),
): Promise<void> {
  // The manifests are removed first, so that an interruption leaves no listed backup that lacks
  // objects.
  await removeAll(
    store,
    ids.map((id) => backupKey(id, MANIFEST)),
  )
  const pins = [...(await readablePins(store))].filter(([key]) => !ended.has(key))
  const read = restoredBackups(pins.map(([, pin]) => pin))
  await forEachConcurrently(ids, REQUESTS_AT_ONCE, async (id) => {
    if (read.has(id)) await store.put(backupKey(id, { name: DELETED_MARK }), new Uint8Array(0))
    else await removePages(store, id, (await backupDirs(store, id)).get(id)?.pages ?? [])
  })
}

export function restoredBackups(pins: Iterable<Pin>): ReadonlySet<string> {
  return new Set([...pins].filter(({ kind }) => kind === 'restore').map((pin) => pin.backupId))
}

export function removePages(
  store: ObjectStore,
  id: string,
  pages: readonly string[],
): Promise<void> {
  return removeAll(
    store,
    pages.map((name) => backupKey(id, { name })),
  )
}

/** Like `readPins`, with an error that says what to do. */
export function readablePins(store: ObjectReader): Promise<ReadonlyMap<string, Pin>> {
  return readPins(store).catch((error: unknown) => {
    if (!isUnreadable(error)) throw error
    const { key } = error.detail
    const object = typeof key === 'string' ? key : `that it names below ${PINS_DIR}`
    throw new EastGuardError(error.code, `nothing is deleted, because ${error.message}`, {
      hint: `once no backup or restore is running, delete the object ${object}`,
    })
  })
}
