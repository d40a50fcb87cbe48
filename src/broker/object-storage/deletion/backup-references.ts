// Finds out which uploads the backups need. A finished backup never changes, so it is read only once
// for each upload. The newest are read first, because they stay longest.

import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { ObjectReader } from '../../../storage/remote/remote-segment.ts'
import { type BackupDir, isUnreadable, REQUESTS_AT_ONCE } from '../format/catalog.ts'
import { ABANDONED, findObject, MANIFEST, pinsPage, readObject } from '../format/manifest.ts'

export class BackupReferences {
  /**
   * For the upload directories of the last call to `exclude`, the id of a finished backup that
   * needs each.
   */
  private neededBy = new Map<string, string>()
  /** None of these backups needs any of these uploads. */
  private unrelated = { ids: new Set<string>(), dirs: new Set<string>() }

  /**
   * Removes the upload directories that a backup needs from `unused`. Rejects if a backup cannot be
   * read, so that nothing is deleted.
   */
  async exclude(
    store: ObjectReader,
    backups: ReadonlyMap<string, BackupDir>,
    unused: Map<string, { readonly topicId: TopicId }>,
  ): Promise<void> {
    const { neededBy, unrelated } = this
    const [all, added] = [new TopicCounts(), new TopicCounts()]
    const count = (dir: string, topicId: TopicId, change: number): void => {
      all.add(topicId, change)
      if (!unrelated.dirs.has(dir)) added.add(topicId, change)
    }
    for (const [dir, { topicId }] of unused) count(dir, topicId, 1)
    const isFinished = (id: string): boolean => backups.get(id)?.manifestBytes !== undefined
    this.neededBy = new Map()
    const keep = (dir: string, id: string): void => {
      const topicId = unused.get(dir)?.topicId
      if (topicId === undefined) return
      unused.delete(dir)
      count(dir, topicId, -1)
      if (isFinished(id)) this.neededBy.set(dir, id)
    }
    for (const [dir, id] of neededBy) if (isFinished(id)) keep(dir, id)
    const read = async ([id, listed]: readonly [string, BackupDir]): Promise<void> => {
      const wanted = unrelated.ids.has(id) ? added : all
      if (wanted.size === 0) return
      try {
        for await (const dirs of pinsOf(store, id, listed, (topicId) => wanted.has(topicId)))
          for (const dir of dirs) keep(dir, id)
      } catch (error) {
        throw withAdvice(id, listed, error)
      }
    }
    const newestFirst = [...backups].reverse()
    await forEachConcurrently(newestFirst.slice(0, 1), 1, read)
    await forEachConcurrently(newestFirst.slice(1), REQUESTS_AT_ONCE, read)
    this.unrelated = {
      ids: new Set([...backups.keys()].filter(isFinished)),
      dirs: new Set(unused.keys()),
    }
  }
}

/** Has only the topics whose count is above zero. */
class TopicCounts extends Map<TopicId, number> {
  add(topicId: TopicId, change: number): void {
    const count = (this.get(topicId) ?? 0) + change
    if (count > 0) this.set(topicId, count)
    else this.delete(topicId)
  }
}

/**
 * Yields the upload directories that a backup pins, a page at a time. If the backup has a manifest,
 * only the pages of the topics that `matters` accepts are read.
 */
async function* pinsOf(
  store: ObjectReader,
  id: string,
  { pages, manifestBytes }: BackupDir,
  matters: (topicId: TopicId) => boolean,
): AsyncGenerator<readonly string[]> {
  if (pages.length === 0) return
  const manifest = manifestBytes === undefined ? undefined : await findObject(store, id, MANIFEST)
  if (manifest === ABANDONED) return
  const numbers =
    manifest?.topics.filter(({ topicId }) => matters(topicId)).map(({ page }) => page) ??
    pages.filter((name) => name.endsWith('.pins')).map((name) => Number.parseInt(name, 10))
  for (const page of new Set(numbers)) {
    const dirs = await findObject(store, id, pinsPage(page))
    if (dirs !== undefined) yield dirs
    // A missing page is damage, unless the backup has just been deleted.
    else if (manifest !== undefined && (await findObject(store, id, MANIFEST)) !== undefined)
      yield await readObject(store, id, pinsPage(page))
  }
}

/** Adds what to do to the error about a damaged object of a backup. */
export function withAdvice(id: string, { manifestBytes }: BackupDir, error: unknown): unknown {
  if (!isUnreadable(error)) return error
  const hint =
    manifestBytes === undefined
      ? `the backup ${id} is unfinished or deleted; its objects go once no job uses them`
      : `put the object back, or give the backup up with eg-cli delete-backup ${id}`
  return new EastGuardError(error.code, `nothing is deleted, because ${error.message}`, { hint })
}
