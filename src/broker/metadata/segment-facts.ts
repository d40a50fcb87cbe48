// Segment metadata for repair: used to report lost records and to rebuild a lost range state.

import { endOffsetsOf } from '../../core/metadata/lookup.ts'
import type { MetadataView } from '../../core/metadata/types.ts'
import { RangeState } from '../../core/producers/range-state.ts'
import type { NodeId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'
import type { SegmentFacts } from '../../storage/repair/types.ts'

/** Segments whose only replica is on `node`. Others can be restored from a peer. */
export function segmentFacts(state: MetadataView, node: NodeId): readonly SegmentFacts[] {
  const found: SegmentFacts[] = []
  for (const topic of state.topics.values()) {
    for (const range of topic.ranges) {
      for (const [at, segment] of range.segments.entries()) {
        if (segment.replicas.length > 1 || !segment.replicas.includes(node)) continue
        found.push({
          key: { topicId: topic.topicId, range: range.range, segment: storageNumber(segment) },
          topicName: topic.name,
          firstPartition: range.firstPartition,
          firstOffsets: segment.firstOffsets,
          endEntry: segment.endEntry,
          endOffsets: endOffsetsOf(topic, range, at),
          token: segment.token,
        })
      }
    }
  }
  return found
}

/** The range state at the start of a segment, with no producer state. */
export function freshState({ firstPartition, firstOffsets }: SegmentFacts): Uint8Array {
  return new RangeState(firstPartition, firstOffsets, Number.MAX_SAFE_INTEGER).encode()
}
