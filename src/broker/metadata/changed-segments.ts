// Diffs two versions of a topic. Metadata is immutable and structurally shared, so unchanged ranges
// and segments are skipped by identity.

import { rangeByNumber, segmentByNumber } from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import { storageNumber } from '../../model/segment/key.ts'

interface SegmentOfRange {
  readonly range: Range
  readonly segment: Segment
}

/** Yields new and modified segments; all of them if `before` is undefined. */
export function* changedSegments(
  topic: Topic,
  before: Topic | undefined,
): Generator<SegmentOfRange> {
  for (const range of topic.ranges) {
    const old = before === undefined ? undefined : rangeByNumber(before, range.range)
    if (old === range) continue
    for (const segment of range.segments) {
      if (old !== undefined && segmentByNumber(old, storageNumber(segment)) === segment) continue
      yield { range, segment }
    }
  }
}
