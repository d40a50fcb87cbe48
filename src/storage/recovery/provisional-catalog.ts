// The catalog as the log store sees it while some metadata shards are unavailable at start-up.
//
// Recovery normally discards data that the metadata does not list. For a topic of an unavailable
// shard it must keep everything, so each segment found in a file, the WAL, the inventory or the
// damage list is treated as open and replicated: nothing is truncated, removed or committed.
//
// A topic whose entries are only in the WAL has no known name. Its directory gets a temporary name
// and is renamed by the next start that knows the topic.

import type { TopicId } from '../../model/ids.ts'
import { keyText, parseKeyText, type SegmentKey } from '../../model/segment/key.ts'
import type { Disk } from '../../ports/disk.ts'
import type { LoadedInventory } from '../inventory/check.ts'
import { parseTopicDir, TOPICS_DIR, topicDir, UNNAMED } from '../segment/paths.ts'
import type { Catalog, CatalogSegment } from '../types.ts'
import type { LogRecovery } from '../wal/types.ts'
import { readDamage } from './damage-file.ts'
import { listIfExists, listSegments } from './on-disk.ts'
import { placedEntries } from './wal-contents.ts'

export class ProvisionalCatalog implements Catalog {
  private readonly catalog: Catalog
  /** Directory names of the topics that were unavailable at start-up. */
  private readonly names = new Map<TopicId, string>()
  private readonly found = new Map<string, SegmentKey>()

  constructor(catalog: Catalog) {
    this.catalog = catalog
  }

  /** Must finish before segments are recovered. */
  async load(disk: Disk, wal: LogRecovery, inventory: LoadedInventory): Promise<void> {
    const { unavailable } = this.catalog
    // Such damage may affect segments that left no trace here, which only the metadata can list.
    if (wal.lost.length > 0 || inventory.fault !== undefined) await unavailable?.waitForAll()
    for (const [topicId, name] of await renameUnnamedTopics(disk, this.catalog)) {
      if (this.isUnavailable(topicId)) this.names.set(topicId, name)
    }
    if (unavailable === undefined) return
    for (const { key } of (await listSegments(disk)).values()) this.add(key)
    for await (const { key } of placedEntries(wal)) this.add(key)
    for (const text of Object.keys(inventory.segments)) this.add(parseKeyText(text))
    for (const text of (await readDamage(disk)).keys()) this.add(parseKeyText(text))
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

/** Replaces temporary directory names that the catalog can resolve. Returns all directory names. */
export async function renameUnnamedTopics(
  disk: Disk,
  catalog: Catalog,
): Promise<ReadonlyMap<TopicId, string>> {
  const names = new Map<TopicId, string>()
  for (const entry of await listIfExists(disk, TOPICS_DIR)) {
    const dir = parseTopicDir(entry.name)
    if (dir === undefined) continue
    const name = dir.name === UNNAMED ? (catalog.topicName(dir.id) ?? UNNAMED) : dir.name
    names.set(dir.id, name)
    if (name === dir.name) continue
    await disk.rename(topicDir(UNNAMED, dir.id), topicDir(name, dir.id))
    await disk.syncDir(TOPICS_DIR)
  }
  return names
}
