// Finds the ranges and sealed segments of a topic that need reconciling. Runs when brokers, leases,
// the topic or its coordinator change, never periodically.

import type { Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { storageNumber } from '../../model/segment/key.ts'

export interface ClusterStatus {
  alive(node: NodeId): boolean
  /** The broker is draining or removed. */
  leaving(node: NodeId): boolean
  /** The broker is shutting down. */
  stopping(node: NodeId): boolean
  /** The broker's disk is full. */
  full(node: NodeId): boolean
  /** The leader's lease has expired. */
  lapsed(leader: NodeId): boolean
  /** The broker has been down for longer than the repair delay. */
  lost(node: NodeId): boolean
  /** How many brokers may be given a segment. */
  readonly healthy: number
}

export interface UnhealthyRange {
  readonly range: number
  /** Producers may already be blocked. */
  readonly urgent: boolean
}

export function findUnhealthyRanges(topic: Topic, facts: ClusterStatus): readonly UnhealthyRange[] {
  const unhealthy: UnhealthyRange[] = []
  const wanted = Math.min(topic.policy.replicationFactor, facts.healthy)
  for (const { range, segments } of topic.active) {
    const replicas = segments.at(-1)?.replicas ?? []
    const [leader] = replicas
    if (leader === undefined) continue
    const urgent =
      facts.lapsed(leader) ||
      !facts.alive(leader) ||
      replicas.some((node) => facts.stopping(node) || facts.full(node))
    const lost = replicas.some((node) => {
      return !facts.alive(node) || facts.leaving(node)
    })
    if (urgent || lost || replicas.length < wanted) unhealthy.push({ range, urgent })
  }
  return unhealthy
}

/** Sealed segments that need digest verification or replica reassignment. */
export function findUnhealthySegments(
  topic: Topic,
  facts: ClusterStatus,
): readonly { readonly range: number; readonly segment: number }[] {
  const unhealthy: { range: number; segment: number }[] = []
  const wanted = Math.min(topic.policy.replicationFactor, facts.healthy)
  for (const { range, segments } of topic.ranges) {
    for (const one of segments) {
      const { state, replicas, digest } = one
      const segment = storageNumber(one)
      if (state !== 'sealed') continue
      const short = replicas.length !== topic.policy.replicationFactor && wanted > replicas.length
      const many = replicas.length > topic.policy.replicationFactor
      const staying = replicas.filter((node) => !facts.leaving(node) && !facts.lost(node))
      // A lost replica is replaced only if another broker is available.
      const moves =
        replicas.some((node) => facts.leaving(node)) ||
        staying.length < Math.min(replicas.length, wanted)
      // Verification needs every remaining replica. A broker's return or loss triggers a rescan.
      const unsettled =
        digest === '' &&
        staying.length >= Math.max(1, topic.policy.minInsyncReplicas) &&
        staying.every((node) => facts.alive(node))
      if (short || many || moves || unsettled) unhealthy.push({ range, segment })
    }
  }
  return unhealthy
}
