// Lists and finds the backups in an object store.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { BackupSummary } from '../../../model/cluster/backup.ts'
import type { ObjectStore } from '../../../ports/object-store.ts'
import { listAll } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import {
  ABANDONED,
  BACKUP_ID,
  BACKUPS_DIR,
  findObject,
  MANIFEST,
  type Manifest,
} from './manifest.ts'

export const REQUESTS_AT_ONCE = 16
const REMOVED_AT_ONCE = 1000

export interface BackupDir {
  /** The names of all objects but the manifest. */
  readonly pages: string[]
  /** Undefined if there is no manifest. */
  manifestBytes: number | undefined
}

type OnDamaged = (id: string, error: EastGuardError) => void

/**
 * Lists the objects of the backup `only`, or of all backups, oldest first. Unfinished backups are
 * included.
 */
export async function backupDirs(
  store: ObjectReader,
  only?: string,
): Promise<ReadonlyMap<string, BackupDir>> {
  const dirs = new Map<string, BackupDir>()
  const listed = listAll(store, only === undefined ? BACKUPS_DIR : `${BACKUPS_DIR}${only}/`)
  for await (const { key, bytes } of listed) {
    const [id = '', name = ''] = key.slice(BACKUPS_DIR.length).split('/')
    if (!BACKUP_ID.test(id)) continue
    const dir = dirs.get(id) ?? { pages: [], manifestBytes: undefined }
    if (name === MANIFEST.name) dir.manifestBytes = bytes
    else dir.pages.push(name)
    dirs.set(id, dir)
  }
  return dirs
}

/** Oldest first. `onDamaged` is told of a backup whose manifest cannot be read, and may throw. */
export async function listBackups(
  store: ObjectReader,
  onDamaged: OnDamaged,
): Promise<readonly BackupSummary[]> {
  return await mapManifests(store, await finishedIds(store), onDamaged, summaryOf)
}

export async function finishedIds(store: ObjectReader): Promise<readonly string[]> {
  return [...(await backupDirs(store))]
    .filter(([, { pages, manifestBytes }]) => manifestBytes !== undefined && pages.length > 0)
    .map(([id]) => id)
}

/** Oldest first. Only what `map` returns is kept, because manifests can be large. */
export async function mapManifests<T extends Pick<Manifest, 'id' | 'startedAtMs'>>(
  store: ObjectReader,
  ids: readonly string[],
  onDamaged: OnDamaged,
  map: (manifest: Manifest) => T,
): Promise<readonly T[]> {
  const found: T[] = []
  await forEachConcurrently(ids, REQUESTS_AT_ONCE, async (id) => {
    try {
      const manifest = await findObject(store, id, MANIFEST)
      if (typeof manifest === 'object') found.push(map(manifest))
    } catch (error) {
      if (!isUnreadable(error)) throw error
      onDamaged(id, error)
    }
  })
  return found.sort((a, b) => a.startedAtMs - b.startedAtMs || (a.id < b.id ? -1 : 1))
}

function summaryOf({ topics, groupPages: _pages, gaps, ...fields }: Manifest): BackupSummary {
  const bytes = topics.reduce((sum, topic) => sum + topic.bytes, 0)
  return { ...fields, topics: topics.length, bytes, gaps: gaps.length }
}

/** An empty id means the latest. An older backup never stands in for a damaged one. */
export async function findBackup(store: ObjectReader, id: string): Promise<Manifest> {
  if (id === '') return await findLatest(store)
  const manifest = BACKUP_ID.test(id) ? await findObject(store, id, MANIFEST) : undefined
  if (manifest === undefined || manifest === ABANDONED) throw unknownBackup(store, id)
  return manifest
}

/**
 * A backup's id has its start time in whole seconds, so only the manifests of the latest second are
 * read and compared.
 */
async function findLatest(store: ObjectReader): Promise<Manifest> {
  const ids = await finishedIds(store)
  const secondOf = (id: string): string => id.slice(0, id.indexOf('-'))
  const fail: OnDamaged = (id, { code, message, detail }) => {
    const hint = 'give the id of an earlier backup from list-backups'
    throw new EastGuardError(code, `the latest backup, ${id}, cannot be read: ${message}`, {
      detail,
      hint,
    })
  }
  for (const second of new Set(ids.map(secondOf).reverse())) {
    const same = ids.filter((id) => secondOf(id) === second)
    const latest = (await mapManifests(store, same, fail, (manifest) => manifest)).at(-1)
    if (latest !== undefined) return latest
  }
  throw new EastGuardError('UNKNOWN_BACKUP', `there is no backup in ${store.url}`, {
    hint: 'to restore on a new cluster, give the object_store_url of the old one with --from',
  })
}

export async function removeAll(store: ObjectStore, keys: readonly string[]): Promise<void> {
  for (let at = 0; at < keys.length; at += REMOVED_AT_ONCE)
    await store.remove(keys.slice(at, at + REMOVED_AT_ONCE))
}

export function unknownBackup({ url }: ObjectReader, id: string): EastGuardError {
  return new EastGuardError('UNKNOWN_BACKUP', `there is no backup '${id}' in ${url}`)
}

/**
 * Whether reading the object again would fail again. UNSUPPORTED_VERSION counts too, because a
 * flipped bit can look like a later format.
 */
export function isUnreadable(error: unknown): error is EastGuardError {
  return error instanceof EastGuardError && ['DAMAGED', 'UNSUPPORTED_VERSION'].includes(error.code)
}
