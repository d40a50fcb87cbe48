// The results of recovering a cluster that has lost brokers for good (docs/internals/metadata.md#recovery-from-a-lost-majority).

import type { NodeId, TopicId } from '../ids.ts'

export const RECOVERY_RUNBOOK = 'docs/operate/disaster.md#recover-from-a-lost-majority'
export const LOST_BROKERS_MAX = 255

/** `outdated`: the best copy has missed changes, or may have. `none`: no broker has it. */
export const SHARD_SOURCES = ['current', 'outdated', 'none'] as const

export interface RecoveredShard {
  readonly shard: number
  readonly source: (typeof SHARD_SOURCES)[number]
  readonly topics: number
  /** The shard has every change up to this wall time, and may lack later ones. */
  readonly completeAsOfMs?: number
}

/** Offsets of a partition that the log no longer has. No record will get them again. */
export interface LostOffsets {
  readonly topic: string
  readonly partition: number
  readonly offset: number
  readonly nextOffset: number
  /** False if the partition's end is not known. Most or all of the offsets then never had a record. */
  readonly isExact: boolean
  /** The partition's producers and the outcomes of its earlier transactions are lost too. */
  readonly isStateLost: boolean
}

export interface RecoveryReport {
  /** False if every shard has a quorum and every segment a copy. Nothing is changed then. */
  readonly isNeeded: boolean
  /** Those that were named, and silent ones that were removed earlier but still have a vote. */
  readonly brokers: readonly {
    readonly nodeId: NodeId
    readonly nodeNumber: number
    readonly name: string
  }[]
  readonly shards: readonly RecoveredShard[]
  /** Includes those of earlier recoveries. */
  readonly losses: readonly LostOffsets[]
  /** How many more there are than the report has room for. */
  readonly omittedLosses: number
  /** Segments that survivors hold and that are no longer part of any topic. */
  readonly orphanedSegments: number
}

/** A place in the orphaned segments of all brokers. The first has only zeros. */
export interface OrphanPosition {
  readonly broker: number
  readonly segment: number
  readonly entry: number
}

export interface OrphanPage {
  /** Empty if no broker knows the name. */
  readonly topic: string
  readonly topicId: TopicId
  readonly batches: readonly { readonly partition: number; readonly batch: Uint8Array }[]
  /** Why the rest of the segment cannot be read; otherwise empty. */
  readonly damage: string
  readonly next: OrphanPosition
}
