// Which segments of a topic a backup needs, and the topic as the backup stores it.

import { activeOf, needsUpload } from '../../core/metadata/lookup.ts'
import { lastSegment, openSegment } from '../../core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { uploadDir } from '../../storage/remote/keys.ts'
import { keyOf, type SegmentOfRange } from '../tiering/request-upload.ts'

/**
 * The segments without an upload that hold offsets below `ends`, open ones included. A topic can
 * only be cut in its active ranges and after its compacted segments, so those before count too.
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

/** Without `missingSegments`. In each active range, the first segment that the store lacks is open and empty. */
export function cutTopic(topic: Topic): Topic {
  const logStartOffsets = [...topic.logStartOffsets]
  const ranges = topic.ranges.map((range): Range => {
    const end = range.segments.findIndex((segment) => !isInStore(segment))
    const kept = (end < 0 ? range.segments : range.segments.slice(0, end)).map(withoutReplicas)
    const next = range.segments[end]
    if (next === undefined) return { ...range, segments: kept }
    for (const [i, offset] of next.firstOffsets.entries()) {
      const partition = range.firstPartition + i
      logStartOffsets[partition] = Math.min(offset, logStartOffsets[partition] ?? 0)
    }
    const placement = { replicas: lastSegment(range).replicas, token: '', stateDigest: '' }
    const open = openSegment(next.segment, next.firstOffsets, placement, next.openedAtMs)
    return { ...range, segments: [...kept, open] }
  })
  const compaction = topic.compaction && { compaction: { ...topic.compaction, jobs: [] } }
  return { ...topic, ...compaction, ranges, active: activeOf(ranges), logStartOffsets }
}

/** An empty segment is not waited for, and may not be settled. */
function withoutReplicas(segment: Segment): Segment {
  const digest = segment.digest === '' ? 'empty' : segment.digest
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
