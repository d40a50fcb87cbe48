// The offsets that a backup or a restore lacks, and their description.

import { endOffsetsOf } from '../../../core/metadata/lookup.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { type BackupGap, describeGap } from '../../../model/cluster/backup.ts'
import type { SegmentOfRange } from '../../metadata/changed-segments.ts'

const NAMED_MAX = 3

/** All offsets of a sealed segment that readers could get. */
export function gapsOfSegment(topic: Topic, { range, segment }: SegmentOfRange): BackupGap[] {
  const ends = endOffsetsOf(topic, range, range.segments.indexOf(segment)) ?? []
  return segment.firstOffsets.flatMap((first, i) => {
    const partition = range.firstPartition + i
    const from = Math.max(first, topic.logStartOffsets[partition] ?? 0)
    const to = ends[i] ?? from
    return from < to ? { topic: topic.name, partition, from, to } : []
  })
}

/** Sorted, with adjacent and overlapping gaps joined. */
export function mergeGaps(gaps: readonly BackupGap[]): readonly BackupGap[] {
  const sorted = gaps.toSorted(
    (a, b) =>
      Number(a.topic > b.topic) - Number(a.topic < b.topic) ||
      a.partition - b.partition ||
      a.from - b.from,
  )
  const merged: BackupGap[] = []
  for (const gap of sorted) {
    const last = merged.at(-1)
    if (last?.topic !== gap.topic || last.partition !== gap.partition) merged.push(gap)
    else if (last.to >= 0 && last.to < gap.from) merged.push(gap)
    else if (last.to >= 0 && (gap.to < 0 || gap.to > last.to))
      merged[merged.length - 1] = { ...last, to: gap.to }
  }
  return merged
}

export function describeGaps(gaps: readonly BackupGap[]): string {
  const more = gaps.length > NAMED_MAX ? `, and ${gaps.length - NAMED_MAX} more gaps` : ''
  return gaps.slice(0, NAMED_MAX).map(describeGap).join(', ') + more
}
