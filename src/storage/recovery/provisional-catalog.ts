// The catalog as the log store sees it. At start-up it fetches the metadata of every topic on disk,
// but some metadata shards may be unavailable.
//
// Recovery normally discards data that the metadata does not list. For a topic of an unavailable
// shard it must keep everything, so each segment found in a file, the WAL, the inventory or the
// damage list is treated as open and replicated: nothing is truncated, removed or committed.
//
// A topic that is only in the WAL or the staging log has no known name. Its directory gets a
// temporary name and is renamed by the next start that knows the topic.

import type { TopicId } from '../../model/ids.ts'
import { keyText, parseKeyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import type { LoadedInventory } from '../inventory/check.ts'
import { parseTopicDir, TOPICS_DIR, topicDir, UNNAMED } from '../segment/paths.ts'
import type { Catalog, CatalogSegment, UnavailableTopics } from '../types.ts'
import type { LogRecovery } from '../wal/types.ts'
import { readDamage } from './damage-file.ts'
import { listIfExists, listSegments, listTopics } from './on-disk.ts'
import { placedEntries } from './wal-contents.ts'

export class ProvisionalCatalog implements Catalog {
  private readonly catalog: Catalog
  /** Directory names of the topics that were unavailable at start-up. */
  private readonly names = new Map<TopicId, string>()
  private readonly found = new Map<string, SegmentKey>()

  constructor(catalog: Catalog) {
    this.catalog = catalog
  }

  get unavailable(): UnavailableTopics | undefined {
    return this.catalog.unavailable
  }

  /** Must finish before segments are recovered. `staged` are the topics in the staged log. */
  async load(
    disk: Disk,
    wal: LogRecovery,
    inventory: LoadedInventory,
    staged: Iterable<TopicId>,
  ): Promise<void> {
    const { unavailable } = this.catalog
    const withDirs = await listTopics(disk)
    const keys = unavailable?.hasAny() ? await keysOnDisk(disk, wal, inventory) : []
    const withoutDirs = [...keys.map(({ topicId }) => topicId), ...staged]
    await unavailable?.loadRecovered([...withDirs, ...withoutDirs])
    // Such damage may affect segments that left no trace here, which only the metadata can list.
    if (wal.lost.length > 0 || inventory.fault !== undefined) await unavailable?.waitForAll()
    for (const [topicId, name] of await renameTopicDirs(disk, this.catalog)) {
      if (this.isUnavailable(topicId)) this.names.set(topicId, name)
    }
    for (const topicId of withoutDirs) {
      if (this.isUnavailable(topicId) && !this.names.has(topicId)) this.names.set(topicId, UNNAMED)
    }
    for (const key of keys) this.add(key)
    if (this.names.size === 0) return
    for (const { key } of (await listSegments(disk)).values()) this.add(key)
  }

  private add(key: SegmentKey): void {
    if (!this.isUnavailable(key.topicId)) return
    this.found.set(keyText(key), key)
    if (!this.names.has(key.topicId)) this.names.set(key.topicId, UNNAMED)
  }

  private isUnavailable(topicId: TopicId): boolean {
    return this.catalog.unavailable?.has(topicId) === true
  }

  /** The name in the topic's directory, given the name that the metadata has or had. */
  directoryName(topicId: TopicId, name: string | undefined): string | undefined {
    return this.names.get(topicId) ?? name
  }

  topicName(topicId: TopicId): string | undefined {
    const name = this.catalog.topicName(topicId)
    const deleted = name === undefined && !this.isUnavailable(topicId)
    return deleted ? undefined : this.directoryName(topicId, name)
  }

  *segments(): Generator<CatalogSegment> {
    yield* this.catalog.segments()
    for (const key of this.found.values()) {
      if (this.isUnavailable(key.topicId)) yield { key, hasOtherReplicas: true }
    }
  }
}

/** The segments that the WAL, the inventory or the damage list names. */
async function keysOnDisk(
  disk: Disk,
  wal: LogRecovery,
  inventory: LoadedInventory,
): Promise<readonly SegmentKey[]> {
  const texts = [...Object.keys(inventory.segments), ...(await readDamage(disk)).keys()]
  const keys = new Map(texts.map((text) => [text, parseKeyText(text)]))
  for await (const { key } of placedEntries(wal)) keys.set(keyText(key), key)
  return [...keys.values()]
}

/**
 * Replaces temporary directory names that the catalog can resolve, and shortens those that a release
 * before 0.4.0 made on a file system with longer names. Returns the topic name of each directory.
 */
export async function renameTopicDirs(
  disk: Disk,
  catalog: Catalog,
): Promise<ReadonlyMap<TopicId, string>> {
  const names = new Map<TopicId, string>()
  for (const entry of await listIfExists(disk, TOPICS_DIR)) {
    const dir = parseTopicDir(entry.name)
    if (dir === undefined) continue
    const name = dir.name === UNNAMED ? (catalog.topicName(dir.id) ?? UNNAMED) : dir.name
    names.set(dir.id, name)
    const path = `${TOPICS_DIR}/${entry.name}`
    if (path === topicDir(name, dir.id)) continue
    await disk.rename(path, topicDir(name, dir.id))
    await disk.syncDir(TOPICS_DIR)
  }
  return names
}
