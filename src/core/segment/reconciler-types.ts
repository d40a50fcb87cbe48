// Inputs and effects of the reconcilers. These types keep them independent of the metadata,
// placement and transport modules.

import type { ErrorCode } from '../../base/errors.ts'
import type { Brokers } from '../../model/cluster/condition.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { SegmentContents } from '../../model/segment/ends.ts'
import type { EndReason } from './types.ts'

/** An active range and its open segment, from the locally applied metadata. */
export interface ReconcilerView {
  readonly topicId: TopicId
  readonly range: number
  readonly segment: {
    readonly segment: number
    readonly attempt: number
    readonly leaderAcks?: true
    /** replicas[0] leads. */
    readonly replicas: readonly NodeId[]
  }
  readonly policy: ReplicaPolicy
  /** False if the leader gives no answer that rests on its lease. Default: true. */
  readonly trustsLease?: boolean
  /** True if its replicas keep an index in memory, which another broker would have to load. */
  readonly keepsReplicas?: boolean
}

export interface ReplicaPolicy {
  readonly replicationFactor: number
  readonly minInsyncReplicas: number
}

/** The brokers as this one sees them, and its choice among them for one range. */
export interface Candidates extends Brokers {
  /**
   * Picks up to `n` healthy brokers on distinct servers, leader first. Prefers `keep`, excludes `without`, and makes
   * `first` the leader if it is eligible. See core/placement.
   */
  pick(
    n: number,
    keep: readonly NodeId[],
    first?: NodeId,
    without?: ReadonlySet<NodeId>,
  ): readonly NodeId[]
}

export interface OpenCandidates extends Candidates {
  /** Picks replicas by load for a planned roll. With too few, the roll keeps its replicas. */
  stripe(view: ReconcilerView, without: ReadonlySet<NodeId>, why: EndReason): readonly NodeId[]
  /** Returns `replicas` with `added` as their leader, if that evens out the load. */
  balanceLeader(replicas: readonly NodeId[], added: NodeId): readonly NodeId[]
}

export interface SealedCandidates extends Candidates {
  /** The replicas whose removal costs the fewest zones and hosts. */
  dispensable(replicas: readonly NodeId[]): readonly NodeId[]
  /** Whether the broker was stopped cleanly, and so recently that it will probably return. */
  expectedBack(node: NodeId): boolean
  /** The brokers on which a copy of this size would leave too little room for writes. */
  withoutRoom(bytes: number): readonly NodeId[]
  /** False while other shard leaders may be giving the broker's last room to their own copies. */
  mayCopyNow(node: NodeId, bytes: number): boolean
}

/** The replicas of a new segment and the snapshot staged on them. */
interface StagedPlacement {
  readonly replicas: readonly NodeId[]
  readonly token: string
  readonly stateDigest: string
}

/** Propose RollSegment or, with a `gap`, ForceEnd. */
export interface RollEffect {
  readonly kind: 'roll'
  readonly attempt: number
  readonly end: number
  readonly tailFrom: number
  readonly nextOffsets: readonly number[]
  readonly placement: StagedPlacement
  /** Set if the roll may also settle the segment. */
  readonly contents?: SegmentContents
  /** The offsets that every partition skips after a forced end. `nextOffsets` includes them. */
  readonly gap?: number
  /** For logs. */
  readonly why: EndReason
}

/** Propose CancelEnd. */
export interface CancelEffect {
  readonly kind: 'cancel'
  readonly attempt: number
}

export interface LogEffect {
  readonly kind: 'log'
  readonly level: 'info' | 'warn' | 'error'
  readonly text: string
  readonly detail: Readonly<Record<string, unknown>>
  /** Many ranges may log this line at once for the same cause. */
  readonly shared?: boolean
  /** The state whose time-out this line reports. */
  readonly timedOut?: 'roll_request' | 'staging' | 'repair' | undefined
}

export type ReconcilerEffect =
  | {
      readonly kind: 'ask-end'
      readonly to: NodeId
      readonly attempt: number
      readonly why: EndReason
    }
  | { readonly kind: 'fence'; readonly to: readonly NodeId[] }
  | { readonly kind: 'count-intact'; readonly to: readonly NodeId[] }
  | {
      readonly kind: 'stage'
      /** The holder: the replica that sends the snapshot. */
      readonly to: NodeId
      readonly token: string
      readonly end: number
      readonly tailFrom: number
      readonly replicas: readonly NodeId[]
      readonly gap?: number
    }
  | {
      readonly kind: 'end-refused'
      readonly to: NodeId
      readonly code: ErrorCode
      readonly text: string
    }
  | RollEffect
  | CancelEffect
  | LogEffect

/** `unknown` means that the proposal may still be applied. */
export type ProposalOutcome = 'applied' | 'refused' | 'unknown'
