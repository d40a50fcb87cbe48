// Extra time before a broker with a slow event loop starts elections or steps down as leader. A
// heartbeat round takes several turns, and electing all shards again would add to the overload.
// Raft leases are not extended, so safety is unaffected.

import { RecentPeak } from '../../../base/recent-peak.ts'
import { hasQuorum } from '../../../core/raft/members.ts'
import type { Raft } from '../../../core/raft/raft.ts'
import type { ShardsOptions } from './types.ts'

const WINDOW_MS = 2000
/** Smaller delays are timer jitter. */
const LATE_MS_MIN = 25
const LATE_FACTOR = 8
const ELECTION_TIMEOUTS_MAX = 2

export class ElectionGrace {
  private readonly lateMs = new RecentPeak(WINDOW_MS)

  /** Returns the grace period. A tick may be overdue by half a heartbeat without causing one. */
  onTick(
    nowMs: number,
    overdueMs: number,
    { heartbeatMs, electionTimeoutMs }: ShardsOptions,
  ): number {
    const lateMs = overdueMs - heartbeatMs / 2
    const peakMs = this.lateMs.record(lateMs < LATE_MS_MIN ? 0 : lateMs, nowMs)
    return Math.min(LATE_FACTOR * peakMs, ELECTION_TIMEOUTS_MAX * electionTimeoutMs)
  }
}

/** One member's grace period, given the one that this broker's own delays call for. */
export function graceOf(raft: Raft, ownMs: number, options: ShardsOptions): number {
  const { leader, role, members, id } = raft
  const { isConnected, electionTimeoutMs } = options
  if (isConnected === undefined || leader === undefined) return ownMs
  // A slow event loop does not explain the silence of a leader whose connection has closed.
  if (role !== 'leader') return isConnected(leader) ? ownMs : 0
  // Connected followers may only be slow, and stepping down would abandon every roll in progress.
  const isReachable = hasQuorum(members, (voter) => voter === id || isConnected(voter))
  return ownMs + (isReachable ? ELECTION_TIMEOUTS_MAX * electionTimeoutMs : 0)
}
