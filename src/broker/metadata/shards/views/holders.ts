// The brokers that hold a topic: the replicas of its segments and the holders of their tails.

import { getOrAdd } from '../../../../base/collections/maps.ts'
import type { Topic } from '../../../../core/metadata/types.ts'
import type { NodeId } from '../../../../model/ids.ts'
import { changedSegments } from '../../changed-segments.ts'

const known = new WeakMap<Topic, ReadonlySet<NodeId>>()

/** Cached, because every new subscription to a shard asks about the same topics. */
export function isHeldBy(topic: Topic, node: NodeId): boolean {
  const holders = getOrAdd(known, topic, () => holdersOfChanges(topic, undefined))
  return holders.has(node)
}

/** Includes every broker that holds `topic` and did not hold `before`. */
export function holdersOfChanges(topic: Topic, before: Topic | undefined): ReadonlySet<NodeId> {
  const holders = new Set<NodeId>()
  for (const { segment } of changedSegments(topic, before)) {
    for (const node of segment.replicas) holders.add(node)
    for (const node of segment.tail?.holders ?? []) holders.add(node)
  }
  return holders
}
