// Leader epochs. A partition's current epoch is the number of its open segment, and a record has the
// number of the segment that it was written to. A compacted segment replaces several, and its records
// have the last of their numbers: librdkafka stops committing when it sees an epoch fall.

import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { contains } from './topics.ts'

export interface EpochSpan {
  readonly epoch: number
  /** Infinity for the open segment. */
  readonly endOffset: number
}

interface Boundary {
  readonly segment: SegmentView
  readonly startOffset: number
}

/** The epoch of the segment that contains the offset. Undefined if retention has dropped it. */
export function epochAt(
  topic: TopicView,
  partition: number,
  offset: number,
): EpochSpan | undefined {
  const { last, next } = bisect(topic, partition, ({ startOffset }) => startOffset <= offset)
  if (last === undefined) return undefined
  const { segment, generation } = last.segment
  if (next === undefined) return { epoch: segment, endOffset: Infinity }
  const epoch = generation === undefined ? segment : next.segment.segment - 1
  return { epoch, endOffset: next.startOffset }
}

/** The offset at which later epochs begin. Undefined if there is no later one. */
export function endOfEpoch(topic: TopicView, partition: number, epoch: number): number | undefined {
  return bisect(topic, partition, ({ segment }) => segment.segment <= epoch).next?.startOffset
}

/** Undefined if retention has dropped it. */
export function segmentOfEpoch(
  topic: TopicView,
  partition: number,
  epoch: number,
): SegmentView | undefined {
  return bisect(topic, partition, ({ segment }) => segment.segment <= epoch).last?.segment
}

/** The partition's last segment that `isBefore`, and the one after it, across splits and merges. */
function bisect(
  { ranges }: TopicView,
  partition: number,
  isBefore: (boundary: Boundary) => boolean,
): { last: Boundary | undefined; next: Boundary | undefined } {
  let next: Boundary | undefined
  for (const range of ranges.filter((each) => contains(each, partition)).reverse()) {
    let last: Boundary | undefined
    for (let low = 0, high = range.segments.length; low < high; ) {
      const middle = (low + high) >>> 1
      const segment = range.segments[middle] as SegmentView
      const startOffset = segment.firstOffsets[partition - range.firstPartition] ?? 0
      const boundary = { segment, startOffset }
      if (isBefore(boundary)) [last, low] = [boundary, middle + 1]
      else [next, high] = [boundary, middle]
    }
    if (last !== undefined) return { last, next }
  }
  return { last: undefined, next }
}
