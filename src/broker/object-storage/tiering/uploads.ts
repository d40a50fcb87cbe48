// Finds uploads in the metadata.

import {
  activeRange,
  openOf,
  rangeByNumber,
  segmentByNumber,
} from '../../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../../core/metadata/types.ts'
import type { NodeId } from '../../../model/ids.ts'
import { type UploadLocation, uploadLocation } from '../../../storage/remote/keys.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'
import { keyOf } from './request-upload.ts'

export interface RecordedUpload extends SegmentOfRange {
  readonly at: UploadLocation
}

export function recordedUpload(topic: Topic, of: SegmentOfRange): RecordedUpload | undefined {
  const { range, segment } = of
  const id = segment.upload?.id
  return id === undefined ? undefined : { range, segment, at: uploadLocation(keyOf(topic, of), id) }
}

export function recordedUploads(
  topic: Topic,
  ranges: readonly Range[] = topic.ranges,
): readonly RecordedUpload[] {
  return ranges.flatMap((range) =>
    range.segments.flatMap((segment) => recordedUpload(topic, { range, segment }) ?? []),
  )
}

/** The segment that has this upload, if any. */
export function segmentWith(
  topic: Topic | undefined,
  { key, id }: Pick<UploadLocation, 'key' | 'id'>,
): SegmentOfRange | undefined {
  const range = topic && rangeByNumber(topic, key.range)
  const segment = range && segmentByNumber(range, key.segment)
  return range !== undefined && segment?.upload?.id === id ? { range, segment } : undefined
}

/** The ranges that a broker leads, and their sealed ancestors. Each range has one such broker. */
export function rangesLedBy(topic: Topic, node: NodeId): readonly Range[] {
  return topic.ranges.filter(({ firstPartition }) => {
    const active = activeRange(topic, firstPartition)
    return active !== undefined && openOf(active)?.replicas[0] === node
  })
}
