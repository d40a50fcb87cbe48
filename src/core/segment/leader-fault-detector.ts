// Fault attribution: detects that a leader reporting failed followers is itself at fault, so that
// another replica leads the successor (docs/internals/replication.md). This is assumed when
// either:
//
//   - it reports at least half of the replica set, and not all of those are dead
//   - two consecutive segments failed under it, the second soon after opening

import type { NodeId } from '../../model/ids.ts'
import type { OpenSegment } from './open-segment.ts'
import type { Candidates } from './reconciler-types.ts'
import { SHORT_LIVED_SEGMENT_MS } from './timings.ts'

const FAILED_SUCCESSORS = 2

export class LeaderFaultDetector {
  private leader: NodeId | undefined
  private count = 0

  onSegmentEnded({ leader, reportedEnd, openedMs }: OpenSegment, nowMs: number): void {
    if (reportedEnd === undefined || reportedEnd.end.failed.length === 0) {
      this.leader = undefined
      return
    }
    const shortLived = openedMs !== undefined && nowMs - openedMs < SHORT_LIVED_SEGMENT_MS
    this.count = shortLived && this.leader === leader ? this.count + 1 : 1
    this.leader = leader
  }

  isLeaderAtFault({ leader, reportedEnd, replicas }: OpenSegment, candidates: Candidates): boolean {
    // The failure of a degraded follower is already explained.
    const failed =
      reportedEnd?.end.failed.filter(({ node }) => !candidates.conditionOf(node).isDegraded) ?? []
    if (failed.length === 0) return false
    const anyAlive = failed.some(({ node }) => candidates.conditionOf(node).isAlive)
    if (anyAlive && failed.length * 2 >= replicas.length) return true
    return this.leader === leader && this.count >= FAILED_SUCCESSORS
  }
}
