// Messages between coordinators and replicas: leases, rolls, fencing, staging and inspection. Any
// may be lost, so requesters retry. A message that is valid for only one boot of its sender carries
// the boot count.

import type { ErrorCode } from '../../base/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type {
  EndReason,
  FenceAnswer,
  InspectAnswer,
  LeadersEnd,
  StageReport,
} from '../../model/segment/ends.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { ChildTarget, PartitionBytes } from '../../model/topic/resize.ts'

/** A shard as of an index of its log. */
export interface ShardAt {
  readonly shard: number
  readonly index: number
}

/** An open segment whose replica on the sender has failed or is fenced. */
export interface UnfitSegment {
  readonly key: SegmentKey
  readonly why: EndReason
  /** Whether a producer is waiting for the next segment. */
  readonly waited: boolean
}

/** Renews a broker's leases for all shards of one coordinator. */
export interface LeaseRequest {
  readonly kind: 'lease-request'
  /** Increases within a boot. The lease runs from when the matching request was sent. */
  readonly seq: number
  readonly boot: number
  /** Age of the sender's oldest pending write or sync; 0 if there is none. */
  readonly oldestSyncMs: number
  /** The sender is shutting down, so its open segments should move. */
  readonly stopping: boolean
  /** The sender's disk is full, so its open segments should move and it should get no new ones. */
  readonly diskFull: boolean
  /** Shards in which the sender leads segments, with its applied index. */
  readonly shards: readonly ShardAt[]
  /** The sender's failed replicas, leader or follower. The list may be truncated. */
  readonly unfit: readonly UnfitSegment[]
}

export interface LeaseAnswer {
  readonly kind: 'lease-answer'
  readonly seq: number
  /** Granted leases. Each is valid only once the broker has applied the given index. */
  readonly shards: readonly ShardAt[]
  /** Fenced segments, which the leases do not cover. */
  readonly withheld: readonly SegmentKey[]
}

interface OfSegment {
  readonly key: SegmentKey
}

/** Asks a segment's leader to stop appending and report its end for a roll. */
interface AskEnd extends OfSegment {
  readonly kind: 'ask-end'
  readonly attempt: number
  readonly why: EndReason
}

/** The leader's proposed segment end. Resent until the leader learns the outcome. */
interface GiveEnd extends OfSegment {
  readonly kind: 'give-end'
  readonly boot: number
  readonly given: LeadersEnd
}

/** The segment cannot be ended now: too few brokers. */
interface EndRefused extends OfSegment {
  readonly kind: 'end-refused'
  readonly code: ErrorCode
  readonly text: string
}

/** Tells a replica to reject further appends from the leader. */
interface Fence extends OfSegment {
  readonly kind: 'fence'
}

/** Sent once the fence is durable. */
interface FenceAnswered extends OfSegment {
  readonly kind: 'fence-answer'
  readonly answer: FenceAnswer
}

/** Tells a replica to store the range state at `end`, and the tail, on `replicas`. */
export interface StageOrder extends OfSegment {
  readonly kind: 'stage-order'
  readonly token: string
  readonly end: number
  readonly tailFrom: number
  readonly replicas: readonly NodeId[]
  /** In a split or merge, the range to stage instead of this range's next segment. */
  readonly child?: ChildTarget
}

/** A leader's writes since its previous report, for automatic splits and merges. */
interface PartitionLoad extends OfSegment {
  readonly kind: 'partition-load'
  readonly written: readonly PartitionBytes[]
}

interface StageReported extends OfSegment {
  readonly kind: 'stage-report'
  readonly token: string
  readonly report: StageReport
}

/** Asks a replica for the status and digest of a sealed segment. */
interface Inspect extends OfSegment {
  readonly kind: 'inspect'
}

interface Inspected extends OfSegment {
  readonly kind: 'inspect-answer'
  readonly boot: number
  readonly answer: InspectAnswer
}

/** A human-readable fault of a range. */
export interface RangeAlert {
  readonly key: SegmentKey
  readonly text: string
  /** Writes are blocked until a replica recovers or an operator forces an end. */
  readonly stuck?: boolean
}

/** A coordinator's current alerts, sent to every broker. Replaces its previous list. */
interface Troubles {
  readonly kind: 'troubles'
  readonly troubles: readonly RangeAlert[]
}

/** Bytes per second that the sender recently appended to a range as its leader. */
export interface RangeRate extends OfSegment {
  readonly rate: number
}

export interface DiskUsage {
  readonly freeBytes: number
  /** Size of all local segments. */
  readonly storedBytes: number
}

/** Sent to every broker. Replaces the sender's previous report. */
export interface LoadReport extends DiskUsage {
  readonly kind: 'load-report'
  readonly rates: readonly RangeRate[]
}

/** The balancer asks a coordinator to roll an open segment onto `replicas`, leader first. */
export interface MoveRange extends OfSegment {
  readonly kind: 'move-range'
  readonly replicas: readonly NodeId[]
}

export type SegmentMessage =
  | LoadReport
  | MoveRange
  | LeaseRequest
  | LeaseAnswer
  | AskEnd
  | GiveEnd
  | EndRefused
  | Fence
  | FenceAnswered
  | StageOrder
  | StageReported
  | PartitionLoad
  | Inspect
  | Inspected
  | Troubles
