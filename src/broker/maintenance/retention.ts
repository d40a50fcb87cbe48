// Retention by age and size, in whole sealed segments. DropSegments commits first and raises the
// log start offsets; the files are deleted afterwards. Age counts from the opening of the
// successor, so no file is read. Size counts one copy of each segment, as recorded in the metadata
// once the segment is settled and as stored locally before that.

import { rangeByNumber } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { hasRetention } from '../../model/policy.ts'
import type { RangeContext } from '../range/context.ts'
import { deletedSegments } from './deleted-segments.ts'

interface Drop {
  readonly range: number
  readonly belowSegment: number
}

/** Selects the segments to drop. `now` must come from WallClocks. */
export function dropsOf(
  topic: Topic,
  now: number,
  bytesOf: (range: number, segment: number) => number,
): readonly Drop[] {
  const below = deletedSegments(topic)
  if (hasRetention(topic.policy)) {
    dropOld(topic, now, below)
    dropLarge(topic, bytesOf, below)
  }
  return [...below].map(([range, belowSegment]) => ({ range, belowSegment }))
}

function dropOld(topic: Topic, now: number, below: Map<number, number>): void {
  const { retentionMs } = topic.policy
  if (retentionMs < 0) return
  for (const range of topic.ranges) {
    for (const [index, segment] of range.segments.entries()) {
      const sealedAt = sealedAtMs(topic, range, index)
      if (sealedAt === undefined || now - sealedAt < retentionMs) break
      below.set(range.range, Math.max(below.get(range.range) ?? 0, segment.segment + 1))
    }
  }
}

/** Undefined while the segment is open. */
export function sealedAtMs(topic: Topic, range: Range, index: number): number | undefined {
  const segment = range.segments[index] as Segment
  if (segment.state === 'open') return undefined
  const successor = range.segments[index + 1]
  if (successor !== undefined) return successor.openedAtMs
  for (const child of range.children) {
    const opened = rangeByNumber(topic, child)?.segments[0]?.openedAtMs
    if (opened !== undefined) return opened
  }
  return segment.openedAtMs
}

/** Drops the oldest sealed segments until the topic is within its size limit. */
function dropLarge(
  topic: Topic,
  bytesOf: (range: number, segment: number) => number,
  below: Map<number, number>,
): void {
  const { retentionBytes } = topic.policy
  if (retentionBytes < 0) return
  const sealed: { range: number; segment: number; openedAtMs: number; bytes: number }[] = []
  let total = 0
  for (const { range, segments } of topic.ranges) {
    for (const { segment, state, openedAtMs, bytes: settled } of segments) {
      if (segment < (below.get(range) ?? 0)) continue
      const bytes = settled ?? bytesOf(range, segment)
      total += bytes
      if (state === 'sealed') sealed.push({ range, segment, openedAtMs, bytes })
    }
  }
  sealed.sort((a, b) => a.openedAtMs - b.openedAtMs || a.range - b.range || a.segment - b.segment)
  for (const { range, segment, bytes } of sealed) {
    if (total <= retentionBytes) return
    total -= bytes
    below.set(range, segment + 1)
  }
}

/**
 * Applies retention to the ranges that this broker leads. Returns the number of dropped segments.
 */
export async function applyRetention(
  { store, metadata }: Pick<RangeContext, 'store' | 'metadata'>,
  topic: Topic,
  nodeId: NodeId,
  now: number,
): Promise<number> {
  const { topicId } = topic
  const bytesOf = (range: number, segment: number): number =>
    store.find({ topicId, range, segment })?.bytes ?? 0
  let dropped = 0
  for (const { range, belowSegment } of dropsOf(topic, now, bytesOf)) {
    if (!leadsRange(topic, range, nodeId)) continue
    const result = await metadata.propose({ kind: 'DropSegments', topicId, range, belowSegment })
    // The topic was changed or deleted meanwhile. The next pass uses the new metadata.
    if (!result.ok) continue
    dropped += result.answer.dropped.length
  }
  return dropped
}

/**
 * A sealed range has no leader and blocks the retention of its descendants, so any of the topic's
 * leaders may drop it. Duplicate drops have no effect.
 */
function leadsRange(topic: Topic, number: number, nodeId: NodeId): boolean {
  const range = rangeByNumber(topic, number)
  const ranges = range?.state === 'active' ? [range] : topic.active
  return ranges.some(({ segments }) => segments.at(-1)?.replicas[0] === nodeId)
}
