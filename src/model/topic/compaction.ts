// Compaction values shared by the metadata, brokers and clients.

import type { NodeId } from '../ids.ts'

/** How far a partition has been compacted. */
export interface CleanerCheckpoint {
  /** Below this offset, each key occurs once. */
  readonly cleanOffset: number
  /** Tombstones below this offset have had no older value since `tombstoneTimeMs`. 0: none. */
  readonly tombstoneOffset: number
  readonly tombstoneTimeMs: number
}

export const NEVER_COMPACTED: CleanerCheckpoint = {
  cleanOffset: 0,
  tombstoneOffset: 0,
  tombstoneTimeMs: 0,
}

export interface PartitionSpan {
  readonly firstPartition: number
  readonly endPartition: number
}

export function overlap(a: PartitionSpan, b: PartitionSpan): boolean {
  return a.firstPartition < b.endPartition && b.firstPartition < a.endPartition
}

export function partitionsOf({ firstPartition, endPartition }: PartitionSpan): number[] {
  return Array.from({ length: endPartition - firstPartition }, (_, i) => firstPartition + i)
}

/** A running job. It owns its partitions, and `outputs` generation numbers from `generation`. */
export interface CompactionJob extends PartitionSpan {
  readonly generation: number
  readonly outputs: number
  readonly owner: NodeId
}

export interface CompactionState {
  readonly nextGeneration: number
  readonly jobs: readonly CompactionJob[]
  /** By partition. Later partitions have never been compacted. */
  readonly checkpoints: readonly CleanerCheckpoint[]
}

/** Encoded by position, from least to most advanced. */
export const COMPACTION_PHASES = ['compacting', 'waiting', 'deferred', 'done'] as const

export interface CompactionProgress {
  /**
   * `waiting`: for a roll, a replica or another job. `deferred`: finished, except for records newer
   * than `min_compaction_lag_ms`.
   */
  readonly phase: (typeof COMPACTION_PHASES)[number]
  /** The amount that running jobs have read so far, and its upper bound. */
  readonly bytesRead: number
  readonly bytesTotal: number
  /** The size of one copy of the topic's sealed segments. */
  readonly sealedBytes: number
}

export interface CompactionStatus extends CompactionProgress {
  /** By partition, the offset up to which compaction was requested. */
  readonly endOffsets: readonly number[]
}
