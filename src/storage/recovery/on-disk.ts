// Lists the segment files under topics/<name>-<id>/range-<n>/. Unrecognised files are ignored.

import type { TopicId } from '../../model/ids.ts'
import { keyText, type SegmentKey } from '../../model/segment/key.ts'
import { type DirEntry, type Disk, DiskError } from '../../ports/disk.ts'
import { parseRangeDir, parseSegmentFile, parseTopicDir, TOPICS_DIR } from '../segment/paths.ts'

const CONCURRENT_LISTINGS = 16

export interface SegmentOnDisk {
  readonly key: SegmentKey
  /** Taken from the directory name. */
  readonly topicName: string
  /** Whether the segment has a .salvage file (segment/salvage.ts). */
  readonly salvaged: boolean
  /** Whether it has a .cut file (segment/truncation.ts). */
  readonly isTruncating: boolean
}

/** Files of a segment that hold its entries; range states and tails do not count. */
export const DATA_EXTENSIONS: readonly string[] = ['log', 'index', 'cut', 'salvage']

/** Every topic that has a directory, whatever is in it. */
export async function listTopics(disk: Disk): Promise<readonly TopicId[]> {
  const ids: TopicId[] = []
  for (const { name, kind } of await listIfExists(disk, TOPICS_DIR)) {
    const parsed = kind === 'directory' ? parseTopicDir(name) : undefined
    if (parsed !== undefined) ids.push(parsed.id)
  }
  return ids
}

export async function listSegments(disk: Disk): Promise<ReadonlyMap<string, SegmentOnDisk>> {
  const found = new Map<string, SegmentOnDisk>()
  for await (const { key, topicName, extension } of segmentFiles(disk)) {
    if (!DATA_EXTENSIONS.includes(extension)) continue
    const text = keyText(key)
    const salvaged = extension === 'salvage' || found.get(text)?.salvaged === true
    const isTruncating = extension === 'cut' || found.get(text)?.isTruncating === true
    found.set(text, { key, topicName, salvaged, isTruncating })
  }
  return found
}

export interface SegmentFileOnDisk {
  readonly key: SegmentKey
  /** Taken from the directory name. */
  readonly topicName: string
  readonly extension: string
}

/** Yields every file in a range directory whose name starts with a segment number. */
export async function* segmentFiles(
  disk: Disk,
  onRangeDir?: (topicId: TopicId, range: number) => void,
): AsyncGenerator<SegmentFileOnDisk> {
  const topics = (await listIfExists(disk, TOPICS_DIR)).filter(({ kind }) => kind === 'directory')
  for (let at = 0; at < topics.length; at += CONCURRENT_LISTINGS) {
    const names = topics.slice(at, at + CONCURRENT_LISTINGS).map(({ name }) => name)
    for (const files of await Promise.all(
      names.map((name) => filesOfTopic(disk, name, onRangeDir)),
    ))
      yield* files
  }
}

async function filesOfTopic(
  disk: Disk,
  topicDir: string,
  onRangeDir?: (topicId: TopicId, range: number) => void,
): Promise<readonly SegmentFileOnDisk[]> {
  const parsed = parseTopicDir(topicDir)
  if (parsed === undefined) return []
  const found: SegmentFileOnDisk[] = []
  for (const dir of await listIfExists(disk, `${TOPICS_DIR}/${topicDir}`)) {
    const range = dir.kind === 'directory' ? parseRangeDir(dir.name) : undefined
    if (range === undefined) continue
    onRangeDir?.(parsed.id, range)
    for (const file of await listIfExists(disk, `${TOPICS_DIR}/${topicDir}/${dir.name}`)) {
      const part = parseSegmentFile(file.name)
      if (part === undefined) continue
      const key = { topicId: parsed.id, range, segment: part.segment }
      found.push({ key, topicName: parsed.name, extension: part.extension })
    }
  }
  return found
}

export async function listIfExists(disk: Disk, path: string): Promise<readonly DirEntry[]> {
  try {
    return await disk.list(path)
  } catch (error) {
    if (error instanceof DiskError && error.fault === 'not-found') return []
    throw error
  }
}
