// Checks the objects in a backup's own directory. No broker can write them again.

import type { EastGuardError } from '../../base/errors.ts'
import { listAll } from '../../storage/remote/keys.ts'
import type { ObjectReader } from '../../storage/remote/remote-segment.ts'
import { isUnreadable } from '../backup/catalog.ts'
import {
  BACKUPS_DIR,
  findObject,
  MANIFEST,
  pinsPage,
  readObject,
  topicsPage,
} from '../backup/manifest.ts'

/** Returns the damage, if any. A backup that is unfinished or deleted has none. */
export async function checkBackup(
  store: ObjectReader,
  id: string,
  onObject: (bytes: number) => Promise<void>,
): Promise<EastGuardError | undefined> {
  try {
    const manifest = await findObject(store, id, MANIFEST)
    if (typeof manifest !== 'object') return undefined
    const pages = [...new Set(manifest.topics.map(({ page }) => page))]
    const names = new Set(pages.flatMap((page) => [pinsPage(page).name, topicsPage(page).name]))
    const dir = `${BACKUPS_DIR}${id}/`
    for await (const { key } of listAll(store, dir)) names.add(key.slice(dir.length))
    for (const name of names) {
      const same = (bytes: Uint8Array): Uint8Array => bytes
      await onObject((await readObject(store, id, { name, encode: same, decode: same })).length)
    }
    return undefined
  } catch (error) {
    if (!isUnreadable(error)) throw error
    const manifest = await findObject(store, id, MANIFEST).catch((cause: unknown) => {
      if (!isUnreadable(cause)) throw cause
      return cause
    })
    // A deletion removes the manifest first.
    return typeof manifest === 'object' ? error : undefined
  }
}
