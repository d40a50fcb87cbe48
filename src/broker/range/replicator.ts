// The interface through which a leader replicates entries. Implemented in ../replication.

import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { NodeId } from '../../model/ids.ts'
import type { RangeReplica } from './range-replica.ts'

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

/** The range leader, as its replicator sees it. */
export interface ReplicatedLeader {
  readonly replica: RangeReplica
  readonly followers: readonly NodeId[]
  unleasedForMs(now: number): number
  onFollowerAck(node: NodeId, end: number): void
  onFollowerFailed(node: NodeId, reason: string): void
}

export interface ReplicatorFactory {
  /** When a heartbeat last found every lease of this broker valid. */
  readonly allLeasedAtMs: number
  create(leader: ReplicatedLeader): Replicator
}
