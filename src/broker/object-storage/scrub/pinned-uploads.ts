// The uploads that finished backups need. A backup whose own objects are damaged is left out.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import type { TopicId } from '../../../model/ids.ts'
import { topicDir, type UploadLocation, uploadOfDir } from '../../../storage/remote/keys.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { finishedIds, isUnreadable, REQUESTS_AT_ONCE } from '../format/catalog.ts'
import { findObject, MANIFEST, pinsPage } from '../format/manifest.ts'

interface Search {
  isDone(): boolean
  /** Whether the topic's uploads can still change the result. */
  matters(topicId: TopicId): boolean
  onPage(dirs: readonly string[]): void
}

/** Those of the directories that some backup needs. */
export async function pinnedAmong(
  store: ObjectReader,
  dirs: ReadonlySet<string>,
): Promise<ReadonlySet<string>> {
  const pinned = new Set<string>()
  const topicIds = new Set(Array.from(dirs, (dir) => uploadOfDir(dir)?.key.topicId))
  await searchPins(store, {
    isDone: () => pinned.size === dirs.size,
    matters: (topicId) => topicIds.has(topicId),
    onPage(page) {
      for (const dir of page) if (dirs.has(dir)) pinned.add(dir)
    },
  })
  return pinned
}

/** The first `limit` uploads whose directories follow `after`, in order. */
export async function pinnedAfter(
  store: ObjectReader,
  after: string,
  limit: number,
): Promise<readonly UploadLocation[]> {
  let first: readonly string[] = []
  const isEarlyEnough = (dir: string): boolean => {
    const last = first[limit - 1]
    return last === undefined || dir < last
  }
  await searchPins(store, {
    isDone: () => false,
    matters(topicId) {
      const dir = topicDir(topicId)
      return (dir > after || after.startsWith(dir)) && isEarlyEnough(dir)
    },
    onPage(page) {
      const found = page.filter((dir) => dir > after && isEarlyEnough(dir))
      if (found.length > 0) first = [...new Set([...first, ...found])].sort().slice(0, limit)
    },
  })
  return first.flatMap((dir) => uploadOfDir(dir) ?? [])
}

/** Reads the newest backup first and alone, because it often ends or narrows the search. */
async function searchPins(store: ObjectReader, search: Search): Promise<void> {
  const read = async (id: string): Promise<void> => {
    if (search.isDone()) return
    const manifest = await findObject(store, id, MANIFEST).catch(unlessDamaged)
    if (typeof manifest !== 'object') return
    const pages = new Set<number>()
    const topics = manifest.topics.toSorted((a, b) => (a.topicId < b.topicId ? -1 : 1))
    for (const { topicId, page } of topics) {
      if (pages.has(page) || search.isDone() || !search.matters(topicId)) continue
      pages.add(page)
      search.onPage((await findObject(store, id, pinsPage(page)).catch(unlessDamaged)) ?? [])
    }
  }
  const newestFirst = (await finishedIds(store)).toReversed()
  await forEachConcurrently(newestFirst.slice(0, 1), 1, read)
  await forEachConcurrently(newestFirst.slice(1), REQUESTS_AT_ONCE, read)
}

function unlessDamaged(error: unknown): undefined {
  if (!isUnreadable(error)) throw error
}
