// Segment file paths: topics/<name>-<topic id>/range-<n>/<20-digit segment>, followed by
//
//   .log             the entries
//   .index           (partition, offset or timestamp) -> position; can be rebuilt
//   .cut             redo file of a truncation in progress (truncation.ts)
//   .<token>.state   the range state at the start of the segment
//   .<token>.tail    the segment's last entries, for replicas that lack them
//
// The topic id identifies a directory, and the name only helps operators. A name that would make
// the directory's name too long for a file system is cut short and ends in `+`.

import { type TopicId, topicId } from '../../model/ids.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import { NAME_BYTES_MAX } from '../../ports/disk.ts'

export const TOPICS_DIR = 'topics'
/** The temporary name of a topic whose metadata is unavailable. It is not a valid topic name. */
export const UNNAMED = '+unnamed'

/** `name` may also be the one that `parseTopicDir` returns. Topic names are ASCII. */
export function topicDir(name: string, id: TopicId): string {
  const room = NAME_BYTES_MAX - id.length - 1
  return `${TOPICS_DIR}/${name.length <= room ? name : `${name.slice(0, room - 1)}+`}-${id}`
}

export function rangeDir(name: string, key: SegmentKey): string {
  return `${topicDir(name, key.topicId)}/range-${key.range}`
}

/** The path without its extension. */
export function segmentBase(name: string, key: SegmentKey): string {
  return `${rangeDir(name, key)}/${String(key.segment).padStart(20, '0')}`
}

/** Parses a topic directory name. Undefined if it has another form. */
export function parseTopicDir(dir: string): { name: string; id: TopicId } | undefined {
  const match = /^(.{1,249})-([0-9a-f]{32})$/.exec(dir)
  if (match === null) return undefined
  return { name: match[1] as string, id: topicId(match[2] as string) }
}

export function parseRangeDir(dir: string): number | undefined {
  const match = /^range-(0|[1-9]\d{0,9})$/.exec(dir)
  return match === null ? undefined : Number(match[1])
}

/** Segment number and extension ("log", "index", "<token>.state") of a file in a range directory. */
export function parseSegmentFile(file: string): { segment: number; extension: string } | undefined {
  const match = /^(\d{20})\.(.+)$/.exec(file)
  if (match === null) return undefined
  const segment = Number(match[1])
  return Number.isSafeInteger(segment) ? { segment, extension: match[2] as string } : undefined
}
