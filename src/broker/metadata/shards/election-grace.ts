// Extra time before a broker with a slow event loop starts elections or steps down as leader. A
// heartbeat round takes several turns, and electing all shards again would add to the overload.
// If the leader is down, its voters take turns at once, and if only its connection has closed, from
// the end of its lease.

import { RecentPeak } from '../../../base/recent-peak.ts'
import { hasQuorum } from '../../../core/raft/members.ts'
import type { Raft } from '../../../core/raft/raft.ts'
import { CLUSTER_SHARD } from '../../../model/cluster/shards.ts'
import { LATE_TICK_MS_MIN, LATE_TICK_WINDOW_MS } from '../timings.ts'
import type { ShardStateMachine } from './shard-state-machine.ts'
import type { ShardsOptions } from './types.ts'

const LATE_FACTOR = 8
const ELECTION_TIMEOUTS_MAX = 2
/** As shares of the election time-out. The other voters may have heard the leader a little later. */
const LEASE_SKEW = 0.03
const TURN_SHARE = 0.2
const EARLY_TURN_SHARE = 0.1
const EMPTY_SHARD_TURNS = 4

export class ElectionGrace {
  private readonly lateMs = new RecentPeak(LATE_TICK_WINDOW_MS)

  /** Returns the grace period. A tick may be overdue by half a heartbeat without causing one. */
  onTick(
    nowMs: number,
    overdueMs: number,
    { heartbeatMs, electionTimeoutMs }: ShardsOptions,
  ): number {
    const lateMs = overdueMs - heartbeatMs / 2
    const peakMs = this.lateMs.record(lateMs < LATE_TICK_MS_MIN ? 0 : lateMs, nowMs)
    return Math.min(LATE_FACTOR * peakMs, ELECTION_TIMEOUTS_MAX * electionTimeoutMs)
  }
}

/** One member's grace period, given the one that this broker's own delays call for. */
export function graceOf(raft: Raft, ownMs: number, options: ShardsOptions): number {
  const { leader, role, members, id } = raft
  const { isConnected, electionTimeoutMs } = options
  if (leader !== undefined && raft.isLeaderDown) return 0
  if (isConnected === undefined || leader === undefined) return ownMs
  // A slow event loop does not explain the silence of a leader whose connection has closed.
  if (role !== 'leader') return isConnected(leader) ? ownMs : 0
  // Connected followers may only be slow, and stepping down would abandon every roll in progress.
  const isReachable = hasQuorum(members, (voter) => voter === id || isConnected(voter))
  return ownMs + (isReachable ? ELECTION_TIMEOUTS_MAX * electionTimeoutMs : 0)
}

/**
 * How long before its random time-out a follower campaigns. If the leader's connection has closed,
 * the voters take turns from the end of its lease, so all its shards are elected together.
 */
export function headStartOf(
  raft: Raft,
  shard: number,
  now: number,
  options: ShardsOptions,
): number {
  const { leader, role, leaderContactAt } = raft
  const { isConnected, electionTimeoutMs } = options
  if (role !== 'follower' || leader === undefined || raft.isLeaderDown) return 0
  if (now - leaderContactAt < electionTimeoutMs / 2 || isConnected?.(leader) !== false) return 0
  const turn = turnOf(raft, shard)
  if (turn === undefined) return 0
  const dueMs = leaderContactAt + electionTimeoutMs * (1 + LEASE_SKEW + turn * TURN_SHARE)
  // A negative result keeps a voter from campaigning before its turn.
  return raft.nextTick - dueMs
}

/** A shard that no write waits for lets the others go first. */
export function electEarlyIfDown(
  raft: Raft,
  { shard, state }: ShardStateMachine,
  now: number,
  { isDown, electionTimeoutMs }: ShardsOptions,
): void {
  if (raft.leader === undefined || isDown?.(raft.leader) !== true) return
  const turn = turnOf(raft, shard) ?? Number.POSITIVE_INFINITY
  const isEmpty = shard !== CLUSTER_SHARD && state.topics.size === 0
  raft.onLeaderDown(
    now,
    (turn + (isEmpty ? EMPTY_SHARD_TURNS : 0)) * EARLY_TURN_SHARE * electionTimeoutMs,
  )
}

/** The order differs by shard, so that the voters share a leader's shards. Undefined for a learner. */
function turnOf({ members, leader, id }: Raft, shard: number): number | undefined {
  const others = members.voters.filter((voter) => voter !== leader)
  return others.includes(id) ? (others.indexOf(id) + shard) % others.length : undefined
}
