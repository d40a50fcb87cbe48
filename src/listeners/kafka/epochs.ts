// Leader epochs. Each segment has one (`leaderEpochOf`). A partition's current epoch is that of its
// open segment, and a record has that of the segment that it was written to. A compacted segment
// replaces several, and its records have the last of their epochs: librdkafka stops committing when
// it sees an epoch fall.

import { countWhere } from '../../base/collections/binary-search.ts'
import { leaderEpochOf, type SegmentView, type TopicView } from '../../model/topic/metadata.ts'
import { openSegment, rangesOf } from './topics.ts'

export interface EpochSpan {
  readonly epoch: number
  /** Infinity for the open segment. */
  readonly endOffset: number
}

interface Boundary {
  readonly segment: SegmentView
  readonly epoch: number
  readonly startOffset: number
}

/** Undefined if there is no such partition. */
export function currentEpoch(topic: TopicView, partition: number): number | undefined {
  const open = openSegment(topic, partition)
  return open && leaderEpochOf(topic, open)
}

/** The epoch of the segment that contains the offset. Undefined if retention has dropped it. */
export function epochAt(
  topic: TopicView,
  partition: number,
  offset: number,
): EpochSpan | undefined {
  const { last, next } = bisect(topic, partition, ({ startOffset }) => startOffset <= offset)
  if (last === undefined) return undefined
  if (next === undefined) return { epoch: last.epoch, endOffset: Infinity }
  const epoch = last.segment.generation === undefined ? last.epoch : next.epoch - 1
  return { epoch, endOffset: next.startOffset }
}

/** The offset at which later epochs begin. Undefined if there is no later one. */
export function endOfEpoch(topic: TopicView, partition: number, epoch: number): number | undefined {
  return bisect(topic, partition, (each) => each.epoch <= epoch).next?.startOffset
}

/** Undefined if retention has dropped it. */
export function segmentOfEpoch(
  topic: TopicView,
  partition: number,
  epoch: number,
): SegmentView | undefined {
  return bisect(topic, partition, (each) => each.epoch <= epoch).last?.segment
}

/** The partition's last segment that `isBefore`, and the one after it, across splits and merges. */
function bisect(
  topic: TopicView,
  partition: number,
  isBefore: (boundary: Boundary) => boolean,
): { last: Boundary | undefined; next: Boundary | undefined } {
  let next: Boundary | undefined
  for (const range of rangesOf(topic, partition).reverse()) {
    const { segments, firstPartition } = range
    const boundaryAt = (index: number): Boundary => {
      const segment = segments[index] as SegmentView
      const startOffset = segment.firstOffsets[partition - firstPartition] ?? 0
      return { segment, epoch: leaderEpochOf(topic, segment), startOffset }
    }
    const count = countWhere(segments.length, (index) => isBefore(boundaryAt(index)))
    if (count < segments.length) next = boundaryAt(count)
    if (count > 0) return { last: boundaryAt(count - 1), next }
  }
  return { last: undefined, next }
}
