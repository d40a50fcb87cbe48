// Metadata commands and their results. The proposer chooses ids, tokens, times and placement, so
// applying a command is deterministic. Preconditions are checked when it is applied.

import type { ErrorCode } from '../../base/errors.ts'
import type { AccessChange, ScramCredential } from '../../model/access/types.ts'
import type { ClusterId, NodeId, TopicId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { AbortCompaction, BeginCompaction, CommitCompaction } from './compaction-commands.ts'
import type { Placement, Topic } from './types.ts'

export interface CreateTopic {
  readonly kind: 'CreateTopic'
  readonly name: string
  readonly topicId: TopicId
  readonly policy: TopicPolicy
  /** One per range, in partition order: `policy.ranges` of them. */
  readonly placement: readonly Placement[]
  /** A retry with the same token gets the first's result. Empty: no token. */
  readonly creationToken: string
  /** An existing topic of equal policy is a success. */
  readonly ifNotExists: boolean
  /** Allows a reserved name. Set only when the broker creates a system topic. */
  readonly system: boolean
  readonly timeMs: number
}

export interface DeleteTopic {
  readonly kind: 'DeleteTopic'
  readonly topicId: TopicId
}

/** What AlterTopic may change. */
export type PolicyChanges = Partial<Omit<TopicPolicy, 'partitions' | 'rangeMode' | 'ranges'>>

export interface AlterTopic {
  readonly kind: 'AlterTopic'
  readonly topicId: TopicId
  readonly changes: PolicyChanges
}

/** The new partitions form a new range. Existing ranges are unchanged. */
export interface AddPartitions {
  readonly kind: 'AddPartitions'
  readonly topicId: TopicId
  /** The new total. Passing the current total changes nothing. */
  readonly partitions: number
  readonly placement: Placement
  readonly timeMs: number
  /** Also raises `retention_bytes` in proportion, as Kafka's limit is per partition. Level 2. */
  readonly scaleRetention?: true
}

/** The end at which to seal an open segment. */
export interface GivenEnd {
  readonly range: number
  /** Must equal the open segment's number when applied. */
  readonly segment: number
  /** Must equal the open segment's attempt when applied. */
  readonly attempt: number
  readonly endEntry: number
  /** The next offset of each partition of the range, in order. */
  readonly nextOffsets: readonly number[]
}

export interface RollSegment extends GivenEnd {
  readonly kind: 'RollSegment'
  readonly topicId: TopicId
  /** First entry of the tail staged on the successor's replicas; `endEntry` if none. */
  readonly tailFrom: number
  readonly placement: Placement
  readonly timeMs: number
}

export interface CancelEnd {
  readonly kind: 'CancelEnd'
  readonly topicId: TopicId
  readonly range: number
  readonly segment: number
  readonly attempt: number
}

export interface ChildPlacement extends Placement {
  /**
   * The range number under which the state was staged: the topic's `nextRange`, and the one after
   * it.
   */
  readonly range: number
}

export interface SplitRange extends GivenEnd {
  readonly kind: 'SplitRange'
  readonly topicId: TopicId
  /** The first partition of the right child. */
  readonly atPartition: number
  readonly left: ChildPlacement
  readonly right: ChildPlacement
  readonly timeMs: number
}

export interface MergeRange {
  readonly kind: 'MergeRange'
  readonly topicId: TopicId
  readonly left: GivenEnd
  readonly right: GivenEnd
  readonly child: ChildPlacement
  readonly timeMs: number
}

/** Records the digest of a fully replicated sealed segment and releases its tail. */
export interface SettleSegment {
  readonly kind: 'SettleSegment'
  readonly topicId: TopicId
  readonly range: number
  readonly segment: number
  readonly digest: string
  /** Size of the entries including envelopes, if known. */
  readonly bytes?: number
}

/**
 * Adds or drops one replica of a sealed segment. It is a compare-and-set on the replica set, so
 * that concurrent changes cannot drop too many copies.
 */
export interface ReassignSegment {
  readonly kind: 'ReassignSegment'
  readonly topicId: TopicId
  readonly range: number
  readonly segment: number
  readonly change: 'add' | 'drop'
  readonly replica: NodeId
  /** The expected replica set. Empty, as in version 1, skips the comparison. */
  readonly seen: readonly NodeId[]
}

/** The metadata on which the proposer of a drop decided. */
export interface DropBasis {
  /** The storage numbers of the segments to drop. A compaction output has a new one. */
  readonly segments: readonly number[]
  /** The limits in effect; -1 if there is none or the topic is only compacted. */
  readonly retentionMs: number
  readonly retentionBytes: number
}

/** Retention: drops sealed segments below `belowSegment` and raises log start offsets. */
export interface DropSegments {
  readonly kind: 'DropSegments'
  readonly topicId: TopicId
  readonly range: number
  readonly belowSegment: number
  /** Restricts the drop to these segments and limits. Level 2. */
  readonly seen?: DropBasis
}

/** Shortens each run of settled, empty segments below `belowSegment` to its first segment. */
export interface DropEmptySegments extends Omit<DropSegments, 'kind' | 'seen'> {
  readonly kind: 'DropEmptySegments'
}

/** DeleteRecords: raises log start offsets. It never lowers them. */
export interface SetLogStart {
  readonly kind: 'SetLogStart'
  readonly topicId: TopicId
  readonly starts: readonly { readonly partition: number; readonly offset: number }[]
}

export interface AllocateProducerIds {
  readonly kind: 'AllocateProducerIds'
  readonly count: number
}

/** The first entry of a cluster. */
export interface FoundCluster {
  readonly kind: 'FoundCluster'
  readonly clusterId: ClusterId
  /** Number of metadata shards. It never changes. */
  readonly shards: number
  readonly timeMs: number
}

/** Assigns a node number. Idempotent. */
export interface AddNode {
  readonly kind: 'AddNode'
  readonly nodeId: NodeId
}

/** Like AddNode, with a number chosen by the operator. */
export interface AddNumberedNode {
  readonly kind: 'AddNumberedNode'
  readonly nodeId: NodeId
  readonly number: number
}

/** Starts or cancels a drain, or removes a broker permanently. */
export interface SetNodeRole {
  readonly kind: 'SetNodeRole'
  readonly nodeId: NodeId
  readonly role: NodeRole
}

/** Records the highest feature level that a broker supports, after an upgrade or a rollback. */
export interface SetSupportedLevel {
  readonly kind: 'SetSupportedLevel'
  readonly nodeId: NodeId
  readonly level: number
}

/** Changes one user, its grants or its tokens. */
export interface AlterAccess {
  readonly kind: 'AlterAccess'
  readonly change: AccessChange
  readonly timeMs: number
}

/** Creates the user `admin` if there are no users. With `reset`, recreates it in any case. */
export interface BootstrapAdmin {
  readonly kind: 'BootstrapAdmin'
  readonly credentials: readonly ScramCredential[]
  readonly decoySeed: string
  readonly reset: boolean
}

export type Command =
  | CreateTopic
  | DeleteTopic
  | AlterTopic
  | AddPartitions
  | RollSegment
  | CancelEnd
  | SplitRange
  | MergeRange
  | SettleSegment
  | ReassignSegment
  | DropSegments
  | DropEmptySegments
  | SetLogStart
  | BeginCompaction
  | CommitCompaction
  | AbortCompaction
  | AllocateProducerIds
  | FoundCluster
  | AddNode
  | AddNumberedNode
  | SetNodeRole
  | SetSupportedLevel
  | AlterAccess
  | BootstrapAdmin
export type CommandKind = Command['kind']
export type CommandOf<K extends CommandKind> = Extract<Command, { kind: K }>

/** The success result of each command. */
interface Answers {
  CreateTopic: { readonly topic: Topic; readonly outcome: 'created' | 'existing' }
  DeleteTopic: { readonly topic: Topic }
  AlterTopic: { readonly topic: Topic }
  AddPartitions: { readonly topic: Topic }
  /** Describes the first committed roll, whose token may differ from that of a retry. */
  RollSegment: {
    readonly topic: Topic
    readonly segment: number
    readonly token: string
    readonly endEntry: number
  }
  CancelEnd: { readonly attempt: number }
  SplitRange: { readonly topic: Topic; readonly left: number; readonly right: number }
  MergeRange: { readonly topic: Topic; readonly child: number }
  SettleSegment: { readonly topic: Topic }
  ReassignSegment: { readonly topic: Topic; readonly replicas: readonly NodeId[] }
  DropSegments: { readonly topic: Topic; readonly dropped: readonly number[] }
  DropEmptySegments: object
  SetLogStart: { readonly topic: Topic }
  AllocateProducerIds: { readonly first: number; readonly count: number }
  AlterAccess: { readonly changed: boolean }
  BootstrapAdmin: { readonly changed: boolean }
  BeginCompaction: { readonly topic: Topic; readonly generation: number }
  CommitCompaction: object
  AbortCompaction: object
  FoundCluster: object
  AddNode: { readonly number: number }
  AddNumberedNode: object
  SetSupportedLevel: object
  SetNodeRole: { readonly role: NodeRole }
}

export interface Refusal {
  readonly ok: false
  readonly code: ErrorCode
  readonly message: string
  readonly detail: Readonly<Record<string, unknown>>
}
export type ResultOf<K extends CommandKind> =
  | { readonly ok: true; readonly answer: Answers[K] }
  | Refusal
export type Result = { [K in CommandKind]: ResultOf<K> }[CommandKind]
