// Values exchanged between replicas and the coordinator to roll, fence and inspect segments.

import type { NodeId } from '../ids.ts'

/** Reasons for ending a segment. Encoded by position, so only append to this list. */
export const END_REASONS = [
  'full',
  'old',
  'follower-failed',
  'leader-failed',
  'restarted',
  'damaged',
  'under-replicated',
  'drained',
  'policy',
  'fenced',
  'forced',
  'disk-full',
  'rebalance',
  'degraded',
] as const
export type EndReason = (typeof END_REASONS)[number]

export interface FailedReplica {
  readonly node: NodeId
  readonly why: string
}

/** The end reported by a leader, which stays frozen until it is committed or cancelled. */
export interface LeadersEnd {
  readonly attempt: number
  readonly end: number
  readonly highWatermark: number
  readonly failed: readonly FailedReplica[]
  readonly why: EndReason
}

/** A replica's response to a fence. Valid only until that replica restarts. */
export interface FenceAnswer {
  readonly boot: number
  /** Number of durable entries on the replica. */
  readonly end: number
  /** The greatest high watermark that the replica has seen. */
  readonly highWatermark: number
  /** Describes local damage that may have removed entries; undefined if the end is sure. */
  readonly unsure: string | undefined
  /**
   * The broker has restarted since the segment opened, so its disk may have lost synced entries
   * without a trace. Given only with a sure end, from feature level 6.
   */
  readonly hasRestarted?: true
}

/** The replica state of an open segment that only a force-end can seal. */
export interface Forceable {
  /** Ends of the reachable replicas. `unsure` explains why a copy may be incomplete. */
  readonly answers: readonly {
    readonly node: NodeId
    readonly end: number
    readonly unsure: string | undefined
  }[]
  /** Replicas that did not respond. They may have more entries than the others. */
  readonly silent: readonly NodeId[]
  /** Entries below this were readable. Later entries may also have been acknowledged. */
  readonly highWatermark: number
}

/** The digest and size of a segment's entries. */
export interface SegmentContents {
  readonly digest: string
  readonly bytes: number
}

/** All replicas stored the state and tail. */
export interface Staged {
  /** In partition order. */
  readonly nextOffsets: readonly number[]
  readonly stateDigest: string
  /** Given for a tiny segment without a tail. */
  readonly contents?: SegmentContents
}

export interface StageFailure {
  readonly failed: readonly FailedReplica[]
  /** The deduplication ids of a merge's parents, if one range cannot hold them. No replica has failed then. */
  readonly tooManyIds?: number
}

/** The result of a staging, reported by the replica that sent the snapshot. */
export type StageOutcome = Staged | StageFailure

/** A staging's outcome or, while it is running, the bytes transferred so far. */
export type StageReport = StageOutcome | { readonly moved: number }

/** How much of a sealed segment a replica holds. */
export type InspectAnswer =
  | { readonly kind: 'whole'; readonly digest: string; readonly bytes?: number }
  /** Has entries below `end`. If repair is queued, `ahead` is the broker's total entries copied. */
  | { readonly kind: 'part'; readonly end: number; readonly ahead?: number }
  /** The digest is queued or running. `digested` is the broker's total blocks digested. */
  | { readonly kind: 'reading'; readonly digested: number }
  | { readonly kind: 'damaged'; readonly why: string }

/** Why a healthy follower refuses a stream, as after its restart. It ends the `why` of its failure. */
export const FENCED_HERE = 'the segment is fenced here'
