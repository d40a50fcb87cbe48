// Extra time before a broker with a slow event loop starts elections or steps down as leader. A
// heartbeat round takes several turns, and electing all shards again would add to the overload.
// Raft leases are not extended, so safety is unaffected.

import { RecentPeak } from '../../../base/recent-peak.ts'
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
