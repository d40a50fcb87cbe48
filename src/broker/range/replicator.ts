// The interface through which a leader replicates entries. Implemented in ../replication.

import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { RangeLeader } from './leader.ts'

/** Replicates one range that this broker leads. */
export interface Replicator {
  /** Switches to a new open segment; undefined if that segment is fenced. */
  open(segment: SegmentLeader | undefined): void
  /** An entry was appended to the log. */
  onAppended(): void
  /** The high watermark has moved. */
  onCommitted(): void
  close(): void
}

export interface ReplicatorFactory {
  create(leader: RangeLeader): Replicator
}
