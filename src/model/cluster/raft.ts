// Raft entries, membership and messages (Ongaro and Ousterhout, "In search of an understandable
// consensus algorithm", 2014; Ongaro's thesis, 2014, for membership, transfer and reads).

import type { NodeId } from '../ids.ts'

/** A unique id chosen by the proposer. Entries are matched to proposals by id, not by index. */
export type ProposalId = string

export interface Members {
  readonly voters: readonly NodeId[]
  /** Members that replicate the log but do not vote. */
  readonly learners: readonly NodeId[]
}

export type Payload =
  /** A new leader's no-op entry. Committing it commits all earlier entries. */
  | { readonly kind: 'empty' }
  | { readonly kind: 'command'; readonly id: ProposalId; readonly data: Uint8Array }
  /** A membership change, effective as soon as it is appended. */
  | { readonly kind: 'members'; readonly id: ProposalId; readonly members: Members }

export interface Entry {
  readonly index: number
  readonly term: number
  readonly payload: Payload
}

/** Must be durable before dependent messages are sent. Kept even after the member's removal. */
export interface HardState {
  readonly term: number
  readonly vote: NodeId | undefined
  /**
   * The end of the log that a removed member deleted. Candidates with an older membership may still
   * request its vote, and it must refuse those whose log is less up to date.
   */
  readonly deletedUpTo?: LogEnd
}

export interface LogEnd {
  readonly index: number
  readonly term: number
}

/** The state machine and membership as of `index`. */
export interface Snapshot {
  readonly index: number
  readonly term: number
  readonly members: Members
  readonly data: Uint8Array
}

interface Routed {
  readonly from: NodeId
  readonly to: NodeId
  /** The sender's term. A pre-vote request or grant carries the candidate's next term. */
  readonly term: number
}

export interface VoteRequest extends Routed {
  readonly kind: 'vote'
  /** A pre-vote, which changes no term or vote. */
  readonly pre: boolean
  /** The election is a leadership transfer, so leader stickiness does not apply. */
  readonly transfer: boolean
  readonly lastIndex: number
  readonly lastTerm: number
}

export interface VoteAnswer extends Routed {
  readonly kind: 'vote-answer'
  readonly pre: boolean
  readonly granted: boolean
}

export interface Append extends Routed {
  readonly kind: 'append'
  readonly prevIndex: number
  readonly prevTerm: number
  readonly entries: readonly Entry[]
  readonly commit: number
  /** The heartbeat round. The response echoes it to confirm leadership. */
  readonly round: number
}

export interface Heartbeat extends Routed {
  readonly kind: 'heartbeat'
  readonly commit: number
  readonly round: number
}

/** The response to an append, a heartbeat or the last part of a snapshot. */
export interface AppendAnswer extends Routed {
  readonly kind: 'append-answer'
  readonly round: number
  readonly result: /** The log agrees with the leader's up to `match`, durably. */
    | { readonly ok: true; readonly match: number }
    /** A heartbeat response carries no match index. */
    | { readonly ok: true; readonly match?: undefined }
    /** The logs conflict at `prevIndex`. The hint is the last position at which they may match. */
    | {
        readonly ok: false
        readonly prevIndex: number
        readonly hintIndex: number
        readonly hintTerm: number
      }
}

export interface SnapshotPart extends Routed {
  readonly kind: 'snapshot'
  readonly index: number
  readonly snapshotTerm: number
  readonly members: Members
  readonly totalBytes: number
  readonly offset: number
  readonly bytes: Uint8Array
  readonly round: number
}

export interface SnapshotAnswer extends Routed {
  readonly kind: 'snapshot-answer'
  readonly index: number
  /** The next byte offset that the follower expects. */
  readonly offset: number
  readonly round: number
}

/** Tells the target of a leadership transfer to start an election immediately. */
interface TimeoutNow extends Routed {
  readonly kind: 'timeout-now'
}

export type Message =
  | VoteRequest
  | VoteAnswer
  | Append
  | Heartbeat
  | AppendAnswer
  | SnapshotPart
  | SnapshotAnswer
  | TimeoutNow

/** Reasons why a proposal was not appended. Encoded by position, so only append to this list. */
export const REFUSALS = [
  'not-leader',
  /** No entry of this term has committed yet. */
  'term-not-begun',
  /** Another change has not committed yet. */
  'change-under-way',
  /** The node has the wrong role for the change, or is the last voter. */
  'no-such-member',
  /** The learner is lagging or unresponsive. */
  'not-caught-up',
  'leadership-is-leaving',
  /** The limit on uncommitted bytes is reached. */
  'too-much-under-way',
  /** The leader's disk is full. */
  'storage-full',
  /** The leader cannot decode the command, which comes from a newer version. */
  'not-understood',
] as const
export type Refusal = (typeof REFUSALS)[number]
