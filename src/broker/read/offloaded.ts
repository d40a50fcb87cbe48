// How readers reach the segments that only the object store can supply. See object-storage/tiering/.

import type { SegmentOfPartition } from '../../core/metadata/lookup.ts'
import type { Segment, Topic } from '../../core/metadata/types.ts'
import type { SegmentLog } from '../../storage/types.ts'

/**
 * A segment in the object store. Its reads have a memory budget of their own. They reject with
 * DAMAGED, with NOT_READY and `detail.isOffloaded` while the store does not answer, or with
 * NOT_REPLICA if the segment is gone.
 */
export interface OffloadedSegment extends Pick<SegmentLog, 'read' | 'readByTime'> {
  readonly isOffloaded: true
}

export interface Position {
  readonly offset: number
  readonly maxBytes: number
}

export interface OffloadedReads {
  /** Whether the segment is uploaded, and no other live broker has it. */
  serves(segment: Segment): boolean
  /** For one partition of an uploaded segment. */
  open(topic: Topic, located: SegmentOfPartition): OffloadedSegment
  /** Starts to load what a read will soon ask for, if there is room. */
  prefetch(topic: Topic, located: SegmentOfPartition, partition: number, at: Position): void
}
