// Asks the shard log to mark the open segments that get batches at acks=1. Until its leader has
// applied the mark, such a batch is answered at the commit, because the successor of an unmarked
// segment may open while this broker still holds its lease.
//
// No request waits for a mark, so a broker proposes only a few at a time and leaves the shard logs
// to the rolls.

import { EastGuardError } from '../../base/errors.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import type { Scope } from '../../base/scope.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import { FEATURE_LEVEL_6 } from '../../model/cluster/versions.ts'
import { clusterLevel } from '../metadata/feature-level.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { RangeReplica } from './range-replica.ts'
import { MARK_RETRY_MS } from './timings.ts'

export const MARKS_IN_FLIGHT_MAX = 16

interface MarkingLeader {
  readonly replica: Pick<RangeReplica, 'open' | 'key' | 'status'>
  readonly segment: Pick<SegmentLeader, 'mayAppend'> | undefined
}

export class LeaderAckMarks {
  private readonly scope: Scope
  private readonly metadata: Pick<MetadataLog, 'propose' | 'state'>
  private readonly slots = new PrioritySemaphore(MARKS_IN_FLIGHT_MAX)
  /** The leaders whose proposal is queued or in flight. */
  private readonly asking = new Set<MarkingLeader>()

  constructor(scope: Scope, metadata: Pick<MetadataLog, 'propose' | 'state'>) {
    this.scope = scope
    this.metadata = metadata
  }

  /** Call it for each batch at acks=1. The next batch repeats a proposal that has failed. */
  request(leader: MarkingLeader): void {
    if (!needsMark(leader) || this.asking.has(leader)) return
    if (clusterLevel(this.metadata) < FEATURE_LEVEL_6) return
    this.asking.add(leader)
    void this.slots.run(() => this.propose(leader)).finally(() => this.asking.delete(leader))
  }

  private async propose(leader: MarkingLeader): Promise<void> {
    if (!needsMark(leader) || this.scope.stopped) return
    const { key, open } = leader.replica
    try {
      await this.metadata.propose({ kind: 'MarkLeaderAcks', ...key, attempt: open.attempt })
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      await this.scope.sleep(MARK_RETRY_MS)
    }
  }
}

/** A sole replica commits at its own sync, and a segment that is rolling takes no more batches. */
function needsMark({ replica, segment }: MarkingLeader): boolean {
  const { leaderAcks, replicas } = replica.open
  if (leaderAcks === true || replicas.length === 1) return false
  return replica.status === 'live' && segment?.mayAppend === true
}
