// Where a partition is stored, according to this broker's metadata.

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

export function partitionName({ runtime, partition }: PartitionRef): string {
  return `partition ${partition} of topic ${runtime.topic.name}`
}
