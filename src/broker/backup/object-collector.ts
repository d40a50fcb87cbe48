// Deletes the objects that neither the metadata nor a backup needs. Each pass goes in this order,
// on which a backup's pins rely:
//
//   list the uploads ──> read barrier per topic ──> unused for long enough ──> read the pins ──> delete
//
// The waiting is kept in memory, so after a restart or on another broker it only starts again.

import { isObsolete } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { shardOfTopic } from '../../model/cluster/shards.ts'
import type { TopicId } from '../../model/ids.ts'
import { RESTORED_ID_PREFIX } from '../../model/segment/upload.ts'
import type { Clock } from '../../ports/clock.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import {
  listAll,
  SEGMENTS_DIR,
  type UploadLocation,
  uploadOfKey,
} from '../../storage/remote/keys.ts'
import type { ObjectStoreSettings } from '../common/options.ts'
import type { MetadataLog } from '../metadata/types.ts'
import { isReferenced } from '../tiering/damaged-uploads.ts'
import { putUnlessPresent } from '../tiering/store-connection.ts'
import { backupDirs, removeAll, removePages } from './catalog.ts'
import {
  ABANDONED,
  backupKey,
  encodeObject,
  findObject,
  MANIFEST,
  pinsPage,
  readObject,
} from './manifest.ts'

interface Dependencies {
  readonly clock: Clock
  readonly metadata: MetadataLog
  readonly settings: Pick<ObjectStoreSettings, 'deleteDelayMs' | 'abandonedMs'>
}

interface ListedUpload extends UploadLocation {
  objects: number
}

/** Since when something has been unused, with this many objects. */
interface Unused {
  readonly sinceMs: number
  readonly objects: number
}

export class ObjectCollector {
  private readonly deps: Dependencies
  /** By upload directory, and by the id of a backup without a manifest. */
  private unused = new Map<string, Unused>()
  private next = new Map<string, Unused>()

  constructor(deps: Dependencies) {
    this.deps = deps
  }

  /** Returns the number of uploads that it has deleted. */
  async collect(store: ObjectStore): Promise<number> {
    this.next = new Map()
    const due = new Set<string>()
    const { metadata } = this.deps
    const silent = new Set<number>()
    for await (const [topicId, uploads] of uploadsByTopic(store)) {
      // A topic whose shard does not answer keeps its objects.
      const shard = shardOfTopic(topicId, metadata.state.cluster?.shards ?? 1)
      if (silent.has(shard)) continue
      const topic = await metadata.readBarrier({ topicId }).catch(() => 'unknown' as const)
      if (topic === 'unknown') silent.add(shard)
      else for (const dir of this.dueOf(topic, uploads)) due.add(dir)
    }
    for (const [id, names] of await backupDirs(store)) await this.applyPins(store, id, names, due)
    this.unused = this.next
    if (metadata.isCollectionSuspended) return 0
    for (const dir of due) {
      const keys: string[] = []
      for await (const { key } of listAll(store, dir)) keys.push(key)
      await removeAll(store, keys)
    }
    return due.size
  }

  private dueOf(topic: Topic | undefined, uploads: readonly ListedUpload[]): readonly string[] {
    const { deleteDelayMs, abandonedMs } = this.deps.settings
    const total = uploads.reduce((sum, { objects }) => sum + objects, 0)
    const isDue = ({ key, id, dir, objects }: ListedUpload): boolean => {
      if (isReferenced(topic, { key, uploadId: id })) return false
      // A restore records all uploads of its topic at once, so each waits while any of them grows.
      const mayBeRestored = topic === undefined && id.startsWith(RESTORED_ID_PREFIX)
      const mayBeRecorded = topic === undefined ? mayBeRestored : !isObsolete(topic, key)
      const waitMs = mayBeRecorded ? Math.max(deleteDelayMs, abandonedMs) : deleteDelayMs
      return this.unusedMs(dir, mayBeRestored ? total : objects) >= waitMs
    }
    return uploads.filter(isDue).map(({ dir }) => dir)
  }

  private unusedMs(name: string, objects: number): number {
    const nowMs = this.deps.clock.monotonic()
    const known = this.unused.get(name)
    const unused = known?.objects === objects ? known : { sinceMs: nowMs, objects }
    this.next.set(name, unused)
    return nowMs - unused.sinceMs
  }

  /** Removes from `due` what the backup needs. Rejects if that is not known, so that nothing goes. */
  private async applyPins(
    store: ObjectStore,
    id: string,
    names: readonly string[],
    due: Set<string>,
  ): Promise<void> {
    const isFinished = names.includes(MANIFEST.name)
    if (!isFinished && this.unusedMs(id, names.length) >= this.deps.settings.abandonedMs)
      await putUnlessPresent(store, backupKey(id, MANIFEST), encodeObject(MANIFEST, ABANDONED))
    if (isFinished && names.length === 1) return
    const manifest = await findObject(store, id, MANIFEST)
    if (manifest === ABANDONED) return await removePages(store, id, names)
    if (due.size === 0) return
    const pages =
      manifest?.topics.map(({ page }) => page) ??
      names.filter((name) => name.endsWith('.pins')).map((name) => Number.parseInt(name, 10))
    const read = manifest === undefined ? findObject : readObject
    for (const page of new Set(pages))
      for (const dir of (await read(store, id, pinsPage(page))) ?? []) due.delete(dir)
  }
}

async function* uploadsByTopic(
  store: ObjectStore,
): AsyncGenerator<readonly [TopicId, readonly ListedUpload[]]> {
  let uploads: ListedUpload[] = []
  for await (const { key } of listAll(store, SEGMENTS_DIR)) {
    const found = uploadOfKey(key)
    if (found === undefined) continue
    const last = uploads.at(-1)
    if (last?.dir === found.dir) {
      last.objects++
      continue
    }
    if (last !== undefined && last.key.topicId !== found.key.topicId) {
      yield [last.key.topicId, uploads]
      uploads = []
    }
    uploads.push({ objects: 1, ...found })
  }
  const topicId = uploads[0]?.key.topicId
  if (topicId !== undefined) yield [topicId, uploads]
}
