// Finds the ranges and sealed segments of a topic that need reconciling. Runs when brokers, leases,
// the topic or its coordinator change, never periodically.

import { isOffloaded } from '../../core/metadata/lookup.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { awaitsReturn, isHistory, liveCopies } from '../../core/segment/history.ts'
import type { Brokers } from '../../model/cluster/condition.ts'
import { countServers } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import { type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import { isInternalTopic } from '../../model/topic/name.ts'
import { changedSegments, rangeChanges } from '../metadata/changed-segments.ts'
import type { Priority } from './waiting-ranges.ts'
import type { UnhealthySegment } from './waiting-segments.ts'

export interface ClusterStatus extends Brokers {
  /** The leader's lease has expired. */
  leaseExpired(leader: NodeId): boolean
  /** The broker has been down for longer than the repair delay. */
  lost(node: NodeId): boolean
  /** The broker was stopped cleanly, and will probably return. */
  expectedBack(node: NodeId): boolean
  /** The range was written recently. */
  written(range: Omit<SegmentKey, 'segment'>): boolean
  /** Whether brokers ask for the fail-over of a range that they need, so that the others can wait. */
  readonly isLazy: boolean
  /** How many servers may be given a segment. */
  readonly healthy: number
}

export interface UnhealthyRange {
  readonly range: number
  readonly priority: Priority
  /** A replica is down, or the leader's lease has expired. */
  readonly isFailover?: boolean
}

/** Given an earlier version of the topic, it examines only the ranges that have changed. */
export function findUnhealthyRanges(
  topic: Topic,
  status: ClusterStatus,
  before?: Topic,
): readonly UnhealthyRange[] {
  const unhealthy: UnhealthyRange[] = []
  const { replicationFactor, minInsyncReplicas } = topic.policy
  // Draining brokers may help to reach the minimum.
  const target = Math.max(minInsyncReplicas, Math.min(replicationFactor, status.healthy))
  const examined = before && rangeChanges(topic, before).flatMap(({ after }) => after ?? [])
  for (const { range, state, segments } of examined ?? topic.active) {
    const replicas = segments.at(-1)?.replicas ?? []
    const [leader] = replicas
    if (state !== 'active' || leader === undefined) continue
    const mustGo = (node: NodeId): boolean =>
      status.conditionOf(node).isStopping || status.conditionOf(node).isFull
    const leaderFails = status.leaseExpired(leader) || !status.conditionOf(leader).isAlive
    const isFailover = leaderFails || !replicas.every((node) => status.conditionOf(node).isAlive)
    if (isFailover || replicas.some(mustGo)) {
      const role = leaderFails || mustGo(leader) ? 'leader' : 'follower'
      const isWritten = status.written({ topicId: topic.topicId, range })
      // No broker asks for the fail-over of a leader that has only lost its lease.
      const isAskedFor = leaderFails ? status.conditionOf(leader).isAbsent : isFailover
      const mayWait = status.isLazy && isAskedFor && !isInternalTopic(topic.name)
      const lazily = leaderFails || status.healthy >= replicas.length ? 'idle' : 'dormant'
      unhealthy.push({
        range,
        priority: isWritten ? 'written' : mayWait ? lazily : role,
        isFailover,
      })
    } else if (replicas.some((node) => status.conditionOf(node).isDegraded)) {
      const isWritten = status.written({ topicId: topic.topicId, range })
      unhealthy.push({ range, priority: isWritten ? 'written' : 'follower' })
    } else if (
      replicas.some((node) => status.conditionOf(node).isLeaving) ||
      replicas.length < target
    ) {
      unhealthy.push({ range, priority: 'routine' })
    }
  }
  return unhealthy
}

/**
 * Sealed segments that need digest verification or replica reassignment. Given an earlier
 * version of the topic, it examines only those that have changed.
 */
export function findUnhealthySegments(
  topic: Topic,
  status: ClusterStatus,
  before?: Topic,
): readonly UnhealthySegment[] {
  const unhealthy: UnhealthySegment[] = []
  const target = Math.min(topic.policy.replicationFactor, status.healthy)
  const examined = changedSegments(topic, before)
  for (const { range, segment: other } of examined) {
    const { state, replicas, digest } = other
    const segment = storageNumber(other)
    if (state !== 'sealed' || isOffloaded(other)) continue
    const short = replicas.length !== topic.policy.replicationFactor && target > replicas.length
    const overReplicated =
      replicas.length > topic.policy.replicationFactor ||
      countServers(replicas, (node) => status.serverOf(node)) < replicas.length
    const remaining = replicas.filter(
      (node) => !status.conditionOf(node).isLeaving && !status.lost(node),
    )
    // A lost replica is replaced only if another broker is available.
    const moves =
      replicas.some((node) => status.conditionOf(node).isLeaving) ||
      (remaining.length < Math.min(replicas.length, target) &&
        !awaitsReturn(other, topic.policy, status))
    // Verification needs every remaining replica. A broker's return or loss triggers a rescan.
    const unsettled =
      digest === '' &&
      remaining.length >= Math.max(1, topic.policy.minInsyncReplicas) &&
      remaining.every((node) => status.conditionOf(node).isAlive)
    if (!(short || overReplicated || moves || unsettled)) continue
    const key = { topicId: topic.topicId, range: range.range, segment }
    const copies = liveCopies(other, topic.policy, status)
    if (digest === '') unhealthy.push({ key, rank: 0, bytes: 0, isLarge: false })
    else if (copies === 0) unhealthy.push({ key, rank: Infinity, bytes: 0, isLarge: false })
    else {
      // The moves of an earlier shard leader go first, or each election would add to their number.
      const rank = 2 * copies - Number(overReplicated)
      unhealthy.push({ key, rank, bytes: other.bytes ?? 0, isLarge: isHistory(other) })
    }
  }
  return unhealthy
}
