// The commands that compaction.ts applies.

import type { NodeId, TopicId } from '../../model/ids.ts'
import type { CleanerCheckpoint, CompactionJob } from '../../model/topic/compaction.ts'

export interface BeginCompaction extends Omit<CompactionJob, 'generation'> {
  readonly kind: 'BeginCompaction'
  readonly topicId: TopicId
}

export interface AbortCompaction {
  readonly kind: 'AbortCompaction'
  readonly topicId: TopicId
  readonly generation: number
}

export interface CompactedSegment {
  readonly segment: number
  readonly generation: number
  readonly replicas: readonly NodeId[]
  readonly firstOffsets: readonly number[]
  readonly openedAtMs: number
  readonly endEntry: number
  readonly digest: string
  readonly bytes: number
}

/** Replaces a range's oldest segments. A range that is left without segments is removed. */
export interface Replacement {
  readonly range: number
  /** Segment numbers. */
  readonly inputs: readonly number[]
  readonly outputs: readonly CompactedSegment[]
}

export interface CommitCompaction {
  readonly kind: 'CommitCompaction'
  readonly topicId: TopicId
  readonly generation: number
  readonly replacements: readonly Replacement[]
  /** One for each of the job's partitions. */
  readonly checkpoints: readonly CleanerCheckpoint[]
  /** Refuses outputs on a broker that has left the topic's replica sets. Level 2. */
  readonly checkReplicas?: true
}
