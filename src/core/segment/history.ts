// Rules for verified segments that a shard leader's scan, its queue and its reconcilers share.

import type { Brokers } from '../../model/cluster/condition.ts'
import type { NodeId } from '../../model/ids.ts'
import { TINY_SEGMENT_BYTES_MAX } from '../../model/limits.ts'
import type { ReplicaPolicy, SealedCandidates } from './reconciler-types.ts'
import { withoutSiblings } from './siblings.ts'

export interface SealedSegment {
  readonly replicas: readonly NodeId[]
  /** Empty until the segment is settled. */
  readonly digest: string
  readonly bytes?: number
}

/** Verified segments that are not tiny move a few at a time, and only to disks with room. */
export function isHistory({ digest, bytes = Infinity }: SealedSegment): boolean {
  return digest !== '' && bytes > TINY_SEGMENT_BYTES_MAX
}

/** New replicas are appended, so those beyond the replication factor may have nothing yet. */
export function liveCopies(
  { replicas }: SealedSegment,
  { replicationFactor }: ReplicaPolicy,
  brokers: Brokers,
): number {
  const live = replicas
    .slice(0, replicationFactor)
    .filter((node) => brokers.conditionOf(node).isAlive)
  return withoutSiblings(brokers, live).length
}

/** Whether the segment can wait for its stopped brokers beyond the repair delay. */
export function awaitsReturn(
  segment: SealedSegment,
  policy: ReplicaPolicy,
  brokers: Brokers & Pick<SealedCandidates, 'expectedBack'>,
): boolean {
  const { digest, replicas } = segment
  if (digest === '' || replicas.length > policy.replicationFactor) return false
  const stays = (node: NodeId): boolean => {
    const { isLeaving, isAlive } = brokers.conditionOf(node)
    return !isLeaving && (isAlive || brokers.expectedBack(node))
  }
  return replicas.every(stays) && liveCopies(segment, policy, brokers) >= 2
}
