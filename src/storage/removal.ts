// Finds the paths to delete when segments or topics are dropped.

import type { TopicId } from '../model/ids.ts'
import type { SegmentKey } from '../model/segment/key.ts'
import type { Disk } from '../ports/disk.ts'
import { logPathOf } from './pack/pack.ts'
import type { PackedDisk } from './pack/packed-disk.ts'
import { listIfExists } from './recovery/on-disk.ts'
import { parseSegmentFile, parseTopicDir, rangeDir, TOPICS_DIR } from './segment/paths.ts'
import type { Catalog } from './types.ts'

/** Removes those of the segments that are packed, with one rewrite of each pack. */
export async function removeFromPacks(
  disk: PackedDisk,
  catalog: Catalog,
  keys: readonly SegmentKey[],
): Promise<void> {
  const removals = keys.map(async (key) => {
    const topicName = catalog.topicName(key.topicId)
    if (topicName !== undefined) await disk.removePacked(logPathOf({ topicName, key }))
  })
  await Promise.all(removals)
}

/** Yields the segments' files, one directory at a time. */
export async function* filesOfSegments(
  disk: Disk,
  catalog: Catalog,
  keys: readonly SegmentKey[],
): AsyncGenerator<readonly string[]> {
  const byDir = new Map<string, Set<number>>()
  for (const key of keys) {
    const name = catalog.topicName(key.topicId)
    if (name === undefined) continue
    const dir = rangeDir(name, key)
    const numbers = byDir.get(dir) ?? new Set()
    byDir.set(dir, numbers.add(key.segment))
  }
  for (const [dir, numbers] of byDir) {
    const files = (await listIfExists(disk, dir)).filter((file) => {
      const part = parseSegmentFile(file.name)
      return part !== undefined && numbers.has(part.segment)
    })
    yield files.map((file) => `${dir}/${file.name}`)
  }
}

/** Finds a topic's directories by id alone. */
export async function dirsOfTopic(disk: Disk, topicId: TopicId): Promise<readonly string[]> {
  const dirs = await listIfExists(disk, TOPICS_DIR)
  const own = dirs.filter((dir) => parseTopicDir(dir.name)?.id === topicId)
  return own.map((dir) => `${TOPICS_DIR}/${dir.name}`)
}
