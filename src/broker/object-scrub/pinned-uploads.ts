// The uploads that finished backups need. A backup whose own objects are damaged is left out.

import { type UploadLocation, uploadOfDir } from '../../storage/remote/keys.ts'
import type { ObjectReader } from '../../storage/remote/remote-segment.ts'
import { finishedIds, isUnreadable } from '../backup/catalog.ts'
import { findObject, MANIFEST, pinsPage } from '../backup/manifest.ts'

/** Those of the directories that some backup needs. */
export async function pinnedAmong(
  store: ObjectReader,
  dirs: ReadonlySet<string>,
): Promise<ReadonlySet<string>> {
  const pinned = new Set<string>()
  for await (const page of pinPages(store)) {
    for (const dir of page) if (dirs.has(dir)) pinned.add(dir)
    if (pinned.size === dirs.size) break
  }
  return pinned
}

/** The first `limit` uploads whose directories follow `after`, in order. */
export async function pinnedAfter(
  store: ObjectReader,
  after: string,
  limit: number,
): Promise<readonly UploadLocation[]> {
  let dirs = new Set<string>()
  const first = (): string[] => [...dirs].sort().slice(0, limit)
  for await (const page of pinPages(store)) {
    for (const dir of page) if (dir > after) dirs.add(dir)
    if (dirs.size > 2 * limit) dirs = new Set(first())
  }
  return first().flatMap((dir) => uploadOfDir(dir) ?? [])
}

/** Newest backup first. */
async function* pinPages(store: ObjectReader): AsyncGenerator<readonly string[]> {
  for (const id of (await finishedIds(store)).toReversed()) {
    const manifest = await findObject(store, id, MANIFEST).catch(unlessDamaged)
    if (typeof manifest !== 'object') continue
    for (const page of new Set(manifest.topics.map((topic) => topic.page)))
      yield (await findObject(store, id, pinsPage(page)).catch(unlessDamaged)) ?? []
  }
}

function unlessDamaged(error: unknown): undefined {
  if (!isUnreadable(error)) throw error
}
