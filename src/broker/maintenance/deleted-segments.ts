// Finds the sealed segments that delete-records has left without readable records.

import { rangeByNumber } from '../../core/metadata/lookup.ts'
import type { Range, Topic } from '../../core/metadata/types.ts'

/** For each range with such segments, the number of the first segment to keep. */
export function deletedSegments(topic: Topic): Map<number, number> {
  const below = new Map<number, number>()
  let hadRecords = false
  for (const range of topic.ranges) {
    const startOf = (i: number): number => topic.logStartOffsets[range.firstPartition + i] ?? 0
    for (const [index, { segment, state, firstOffsets }] of range.segments.entries()) {
      if (state === 'open') break
      const ends = range.segments[index + 1]?.firstOffsets
      const endOf = (i: number): number =>
        ends?.[i] ?? childStart(topic, range, range.firstPartition + i)
      if (firstOffsets.some((_, i) => endOf(i) > startOf(i))) break
      hadRecords ||= firstOffsets.some((first, i) => first < endOf(i))
      below.set(range.range, segment + 1)
    }
  }
  // Segments that were always empty are dropped only along with deleted ones.
  return hadRecords ? below : new Map()
}

function childStart(topic: Topic, { children }: Range, partition: number): number {
  for (const number of children) {
    const child = rangeByNumber(topic, number)
    const start = child?.segments[0]?.firstOffsets[partition - child.firstPartition]
    if (start !== undefined) return start
  }
  return Number.POSITIVE_INFINITY
}
