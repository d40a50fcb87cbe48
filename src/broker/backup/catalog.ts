// Lists, finds and deletes the backups in an object store.

import { EastGuardError } from '../../base/errors.ts'
import type { BackupSummary } from '../../model/cluster/backup.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import { listAll } from '../../storage/remote/keys.ts'
import type { ObjectReader } from '../../storage/remote/remote-segment.ts'
import {
  ABANDONED,
  BACKUP_ID,
  BACKUPS_DIR,
  backupKey,
  findObject,
  MANIFEST,
  type Manifest,
} from './manifest.ts'

const REMOVED_AT_ONCE = 1000

/** The names of each backup's objects, oldest backup first. Unfinished ones are included. */
export async function backupDirs(store: ObjectReader): Promise<ReadonlyMap<string, string[]>> {
  const dirs = new Map<string, string[]>()
  for await (const { key } of listAll(store, BACKUPS_DIR)) {
    const [id = '', name = ''] = key.slice(BACKUPS_DIR.length).split('/')
    if (!BACKUP_ID.test(id)) continue
    const names = dirs.get(id) ?? []
    names.push(name)
    dirs.set(id, names)
  }
  return dirs
}

/** Oldest first. `onDamaged` is told of a backup whose manifest cannot be read, and may throw. */
export async function listBackups(
  store: ObjectReader,
  onDamaged: (id: string, error: EastGuardError) => void,
): Promise<readonly BackupSummary[]> {
  const summaries: BackupSummary[] = []
  for (const [id, names] of await backupDirs(store)) {
    if (!names.includes(MANIFEST.name) || names.length === 1) continue
    try {
      const manifest = await findObject(store, id, MANIFEST)
      if (typeof manifest === 'object') summaries.push(summaryOf(manifest))
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'DAMAGED') throw error
      onDamaged(id, error)
    }
  }
  return summaries.sort((a, b) => a.startedAtMs - b.startedAtMs)
}

function summaryOf({
  topics,
  groupPages: _pages,
  gaps: _gaps,
  isConsistent: _is,
  ...fields
}: Manifest): BackupSummary {
  const bytes = topics.reduce((sum, topic) => sum + topic.bytes, 0)
  return { ...fields, topics: topics.length, bytes }
}

/** An empty id means the latest. An older backup never stands in for a damaged one. */
export async function findBackup(store: ObjectReader, id: string): Promise<Manifest> {
  const damaged = new Map<string, EastGuardError>()
  const latest = async (): Promise<string> =>
    (await listBackups(store, (each, error) => damaged.set(each, error))).at(-1)?.id ?? ''
  const wanted = id === '' ? await latest() : id
  for (const [each, error] of damaged) if (each > wanted) throw error
  if (wanted === '') {
    throw new EastGuardError('UNKNOWN_BACKUP', `there is no backup in ${store.url}`, {
      hint: 'to restore on a new cluster, give the object_store_url of the old one with --from',
    })
  }
  const manifest = BACKUP_ID.test(wanted) ? await findObject(store, wanted, MANIFEST) : undefined
  if (manifest === undefined || manifest === ABANDONED) throw unknownBackup(store, wanted)
  return manifest
}

/** Also deletes a damaged backup. Its segments go later, unless something else needs them. */
export async function deleteBackup(store: ObjectStore, id: string): Promise<void> {
  const names = (await backupDirs(store)).get(id) ?? []
  const manifest = names.includes(MANIFEST.name)
    ? await findObject(store, id, MANIFEST).catch((error: unknown) => {
        if (error instanceof EastGuardError && error.code === 'DAMAGED') return 'damaged'
        throw error
      })
    : undefined
  if (manifest === undefined || manifest === ABANDONED) throw unknownBackup(store, id)
  // First, so that an interruption leaves no backup that lacks objects.
  await store.remove([backupKey(id, MANIFEST)])
  await removePages(store, id, names)
}

/** Removes all but the manifest. */
export function removePages(
  store: ObjectStore,
  id: string,
  names: readonly string[],
): Promise<void> {
  const pages = names.filter((name) => name !== MANIFEST.name)
  return removeAll(
    store,
    pages.map((name) => backupKey(id, { name })),
  )
}

export async function removeAll(store: ObjectStore, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += REMOVED_AT_ONCE)
    await store.remove(keys.slice(at, at + REMOVED_AT_ONCE))
}

function unknownBackup({ url }: ObjectReader, id: string): EastGuardError {
  return new EastGuardError('UNKNOWN_BACKUP', `there is no backup '${id}' in ${url}`)
}
