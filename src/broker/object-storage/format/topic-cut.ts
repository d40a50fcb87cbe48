// Which segments of a topic a backup needs, and the topic as the backup stores it.

import { assert } from '../../../base/assert.ts'
import { activeOf, activeRange, needsUpload, openOf } from '../../../core/metadata/lookup.ts'
import { savedPolicy } from '../../../core/metadata/pending-removals.ts'
import { lastSegment, lostSegment, openSegment } from '../../../core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import type { BackupGap } from '../../../model/cluster/backup.ts'
import { isBoundary } from '../../../model/segment/boundary.ts'
import { LOST_SEALED, OFFSET_GAP } from '../../../model/segment/lost.ts'
import { uploadDir } from '../../../storage/remote/keys.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import type { TopicEnds } from '../backup/range-ends.ts'
import { keyOf } from '../tiering/request-upload.ts'

const EMPTY_DIGEST = 'empty'

/** Where a partition's sealed segments end. */
export function sealedEnd(topic: Topic, partition: number): number {
  const range = activeRange(topic, partition)
  return (range && lastSegment(range).firstOffsets[partition - range.firstPartition]) ?? 0
}

/**
 * The segments without an upload that hold offsets below `ends`, including open ones. Compacted
 * segments and those of sealed ranges count whatever their offsets, because a topic can be cut only
 * after them.
 */
export function missingSegments(topic: Topic, ends: readonly number[]): readonly SegmentOfRange[] {
  return topic.ranges.flatMap((range) => {
    const isNeeded = ({ firstOffsets, generation }: Segment): boolean =>
      range.state === 'sealed' ||
      generation !== undefined ||
      firstOffsets.some((offset, i) => offset < (ends[range.firstPartition + i] ?? 0))
    return range.segments
      .filter((segment) => !isInStore(segment) && isNeeded(segment))
      .map((segment) => ({ range, segment }))
  })
}

function isInStore(segment: Segment): boolean {
  return segment.state === 'sealed' && !needsUpload(segment)
}

/**
 * The topic as a backup stores it. Each active range ends at the first segment that the store
 * lacks, which becomes an empty open segment. The topic must have no `missingSegments`.
 */
export function cutTopic(topic: Topic): Topic {
  const logStartOffsets = [...topic.logStartOffsets]
  const ranges = topic.ranges.map((range): Range => {
    const end = range.segments.findIndex((segment) => !isInStore(segment))
    const kept = (end < 0 ? range.segments : range.segments.slice(0, end)).map(withoutReplicas)
    const next = range.segments[end]
    if (next === undefined) return { ...range, segments: kept }
    assert(range.state === 'active', 'a topic is cut only in its active ranges')
    for (const [i, offset] of next.firstOffsets.entries()) {
      const partition = range.firstPartition + i
      logStartOffsets[partition] = Math.min(offset, logStartOffsets[partition] ?? 0)
    }
    const placement = { replicas: lastSegment(range).replicas, token: '', stateDigest: '' }
    const open = openSegment(next.segment, next.firstOffsets, placement, next.openedAtMs)
    return { ...range, segments: [...kept, open] }
  })
  const compaction = topic.compaction && { compaction: { ...topic.compaction, jobs: [] } }
  const { deletion: _deletion, policyChange: _change, segmentsAtUndo: _segments, ...saved } = topic
  const policy = savedPolicy(topic)
  return { ...saved, ...compaction, policy, ranges, active: activeOf(ranges), logStartOffsets }
}

/**
 * A backup does not wait for an empty segment to be verified, so such a segment may need a
 * substitute digest.
 */
function withoutReplicas(segment: Segment): Segment {
  const digest = segment.digest === '' ? EMPTY_DIGEST : segment.digest
  return { ...segment, digest, replicas: [], token: '', stateDigest: '', tail: undefined }
}

export interface UploadedSegment extends SegmentOfRange {
  readonly upload: NonNullable<Segment['upload']>
  readonly dir: string
}

export function uploadsOf(topic: Topic): readonly UploadedSegment[] {
  return topic.ranges.flatMap((range) =>
    range.segments.flatMap((segment) => {
      const { upload } = segment
      if (upload === undefined) return []
      return { range, segment, upload, dir: uploadDir(keyOf(topic, { range, segment }), upload.id) }
    }),
  )
}

/** The size of the topic's uploads. */
export function bytesOf(topic: Topic): number {
  return uploadsOf(topic).reduce((sum, { upload }) => sum + upload.bytes, 0)
}

/**
 * Makes the result of `cutTopic` end exactly at `ends`. A segment's upload may then hold more than the
 * segment. Records that were deleted after the cut count again, if their segments are still whole.
 */
export function trimTopic(
  topic: Topic,
  { ends, logStarts }: Pick<TopicEnds, 'ends' | 'logStarts'>,
): Topic {
  const oldest: number[] = []
  const ranges = topic.ranges.map((range): Range => {
    const endAt = (i: number): number => ends[range.firstPartition + i] ?? 0
    const segments = range.segments.map((segment): Segment => {
      const firstOffsets = segment.firstOffsets.map((offset, i) => Math.min(offset, endAt(i)))
      if (segment.state === 'open' || firstOffsets.some((offset, i) => offset < endAt(i)))
        return { ...segment, firstOffsets }
      const { upload: _upload, ...empty } = segment
      return { ...empty, firstOffsets, endEntry: 0, bytes: 0, digest: EMPTY_DIGEST }
    })
    // Parents come before their children.
    for (const [i, offset] of segments[0]?.firstOffsets.entries() ?? [])
      oldest[range.firstPartition + i] ??= offset
    // Nothing before the end of a boundary segment can be read.
    if (isBoundary(range.segments[0] ?? {}))
      for (const [i, offset] of segments[1]?.firstOffsets.entries() ?? [])
        oldest[range.firstPartition + i] = offset
    return { ...range, segments }
  })
  const logStartOffsets = topic.logStartOffsets.map((current, partition) => {
    // Compaction removes the records below the log start from its outputs.
    const start = topic.compaction === undefined ? (logStarts[partition] ?? 0) : current
    return Math.min(Math.max(start, oldest[partition] ?? 0), ends[partition] ?? 0)
  })
  return { ...topic, ranges, active: activeOf(ranges), logStartOffsets }
}

/**
 * Says why a trimmed topic no longer has its contents from the moment of the cut, or returns
 * undefined if it does. `unread` are the groups' committed offsets at that moment.
 */
export function crossingOf(
  { name, compaction, logStartOffsets }: Topic,
  stable: readonly number[],
  unread: readonly { readonly partition: number; readonly offset: number }[],
): string | undefined {
  // Compaction beyond the cut may have kept only a key's later value, or a record of a transaction
  // that committed later.
  if (compaction?.checkpoints.some(({ cleanOffset }, at) => cleanOffset > (stable[at] ?? 0)))
    return `topic ${name} was compacted during the upload`
  if (unread.some(({ partition, offset }) => offset < (logStartOffsets[partition] ?? 0)))
    return `records of topic ${name} that a group had not read were removed during the upload`
  return undefined
}

/**
 * Adds a lost segment for the offsets below `ends` that the topic lacks, so that a restored topic
 * never uses them again. If a partition's leader has not answered, its end is unknown, and
 * OFFSET_GAP offsets are skipped.
 */
export function withLostEnds(
  topic: Topic,
  { ends, unanswered }: Pick<TopicEnds, 'ends' | 'unanswered'>,
): { readonly topic: Topic; readonly gaps: readonly BackupGap[] } {
  const unknown = new Set(unanswered)
  const gaps: BackupGap[] = []
  const ranges = topic.ranges.map((range): Range => {
    const open = openOf(range)
    const before = gaps.length
    const firstOffsets = (open?.firstOffsets ?? []).map((from, i) => {
      const partition = range.firstPartition + i
      const to = unknown.has(partition) ? from + OFFSET_GAP : Math.max(from, ends[partition] ?? 0)
      if (to > from)
        gaps.push({ topic: topic.name, partition, from, to: unknown.has(partition) ? -1 : to })
      return to
    })
    if (open === undefined || gaps.length === before) return range
    const next = openSegment(open.segment + 1, firstOffsets, open, open.openedAtMs)
    return {
      ...range,
      segments: [...range.segments.slice(0, -1), lostSegment(open, LOST_SEALED), next],
    }
  })
  return { topic: { ...topic, ranges, active: activeOf(ranges) }, gaps }
}
