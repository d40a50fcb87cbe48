// Where a partition is stored, according to this broker's metadata.

import { isOffloaded } from '../../core/metadata/lookup.ts'
import { type Segment } from '../../core/metadata/types.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import type { NodeId } from '../../model/ids.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'

export interface PartitionRef {
  readonly runtime: TopicRuntime
  readonly partition: number
}

/** The replicas of the open segment, leader first. Throws like `TopicRuntime.use`. */
export function openReplicas({ runtime, partition }: PartitionRef): readonly NodeId[] {
  runtime.use()
  return runtime.openSegment(partition)?.replicas ?? []
}

export function idOf({ runtime, partition }: PartitionRef): TopicPartition {
  return { topicId: runtime.topic.topicId, partition }
}

export function partitionName({ runtime, partition }: PartitionRef): string {
  return `partition ${partition} of topic ${runtime.topic.name}`
}

/** The brokers to ask for a segment's records. Every broker can read an offloaded one. */
export function readersOf(ref: PartitionRef, segment: Segment | undefined): readonly NodeId[] {
  const open = openReplicas(ref)
  if (segment === undefined || isOffloaded(segment)) return open
  return segment.upload === undefined ? segment.replicas : [...segment.replicas, ...open]
}
