// Metadata commands and their results. The proposer chooses ids, tokens, times and placement, so
// applying a command is deterministic. Preconditions are checked when it is applied.

import * as s from '../../base/schema.ts'
import { ACCESS_CHANGE, CREDENTIAL } from '../../model/access/codec.ts'
import type { RestartLockHolder } from '../../model/cluster/restart-lock.ts'
import {
  BASE_FEATURE_LEVEL as BASE,
  FEATURE_LEVEL_2,
  FEATURE_LEVEL_3,
  FEATURE_LEVEL_4,
  FEATURE_LEVEL_5,
  FEATURE_LEVEL_6,
} from '../../model/cluster/versions.ts'
import { GROUP_CONFIG_CHANGE } from '../../model/group/config.ts'
import { CLUSTER_ID, NODE_ID, NODE_IDS, TOPIC_ID } from '../../model/id-bytes.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import { UPLOAD } from '../../model/segment/upload.ts'
import type { Refusal } from '../../model/topic/change-faults.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import { REMOVAL_KINDS, REMOVAL_OUTCOMES } from '../../model/topic/removal.ts'
import { type CommandSchema, command } from './command-schema.ts'
import {
  CHECKPOINTS,
  CLOCK_RECORD,
  COMPACTION_JOB,
  NODE_PROFILE,
  NODE_ROLE,
  OFFSETS,
  RESERVATION,
  RESTART_RENEWAL,
  SERVER_CORE,
  UNDO_WINDOW,
} from './fields.ts'
import { CHANGES, POLICY, readPositionalChanges, readPositionalPolicy } from './policy-codec.ts'
import { WHOLE_TOPIC } from './topic-codec.ts'
import type { Topic } from './types.ts'

const FURTHER_CORE = { level: FEATURE_LEVEL_4, fields: { server: SERVER_CORE } }
const TOPIC = { topicId: TOPIC_ID }
const SEGMENT = { ...TOPIC, range: s.u32, segment: s.u53 }
const PLACEMENT = { replicas: NODE_IDS, token: s.text, stateDigest: s.text }

/** `range` is the number under which the state was staged: `nextRange`, or the one after it. */
const CHILD = s.struct({ range: s.u32, ...PLACEMENT })

export type ChildPlacement = s.ValueOf<typeof CHILD>

/** The end at which to seal an open segment. */
const GIVEN_END = {
  range: s.u32,
  /** Must equal the open segment's number when applied. */
  segment: s.u53,
  /** Must equal the open segment's attempt when applied. */
  attempt: s.u32,
  endEntry: s.u53,
  /** The next offset of each partition of the range, in order. */
  nextOffsets: OFFSETS,
}
export type GivenEnd = s.Struct<typeof GIVEN_END>

const CREATE_TOPIC = {
  ...TOPIC,
  name: s.text,
  policy: POLICY,
  /** One per range, in partition order: `policy.ranges` of them. A system topic may have more. */
  placement: s.list(s.struct(PLACEMENT)),
  /** A retry with the same token gets the first's result. Empty: no token. */
  creationToken: s.text,
  /** An existing topic of equal policy is a success. */
  ifNotExists: s.bool,
  /** Allows a reserved name. Set only when the broker creates a system topic. */
  system: s.bool,
  timeMs: s.u53,
}

/** Never in the log: the source of a partial view adds it. See epoch-base.ts. */
const EPOCH_BASE = { level: FEATURE_LEVEL_3, fields: { epochBase: s.u32 } }

/** The records that the command would remove are kept meanwhile. See pending-removals.ts. */
const UNDOABLE = { level: FEATURE_LEVEL_5, fields: { undoWindow: s.struct(UNDO_WINDOW) } }

const ROLL_SEGMENT = {
  ...TOPIC,
  ...GIVEN_END,
  /** First entry of the tail staged on the successor's replicas; `endEntry` if none. */
  tailFrom: s.u53,
  placement: s.struct(PLACEMENT),
  timeMs: s.u53,
}
/** Version 1 predates replication, so its rolls have no tail. */
const ROLL_WITHOUT_TAIL = s.struct({ ...ROLL_SEGMENT, tailFrom: s.constant(0) })

const REASSIGNMENT = { ...SEGMENT, change: s.choice(['add', 'drop']), replica: NODE_ID }

/** The metadata on which the proposer of a drop decided. */
const DROP_BASIS = s.struct({
  /** The storage numbers of the segments to drop. A compaction output has a new one. */
  segments: OFFSETS,
  /** The limits in effect; -1 if there is none or the topic is only compacted. */
  retentionMs: s.i64,
  retentionBytes: s.i64,
})
export type DropBasis = s.ValueOf<typeof DROP_BASIS>

/** See `sizeScopeOf`. */
const DROP_SCOPE = s.choice(['topic', 'range', 'partition'])
export type DropScope = s.ValueOf<typeof DROP_SCOPE>

const COMPACTED_SEGMENT = s.struct({
  segment: s.u53,
  generation: s.u53,
  openedAtMs: s.u53,
  endEntry: s.u53,
  bytes: s.u53,
  digest: s.text,
  replicas: NODE_IDS,
  firstOffsets: OFFSETS,
})
export type CompactedSegment = s.ValueOf<typeof COMPACTED_SEGMENT>

/** Replaces a range's oldest segments, by number. A range left without segments is removed. */
const REPLACEMENT = s.struct({ range: s.u32, inputs: OFFSETS, outputs: s.list(COMPACTED_SEGMENT) })
export type Replacement = s.ValueOf<typeof REPLACEMENT>

const RECOVERY = { range: s.u32, segment: s.u53, seen: NODE_IDS, replicas: NODE_IDS }
/** `replicas` have a complete copy. Without any, the segment is lost unless it is uploaded. */
const SEALED_RECOVERY = s.struct(RECOVERY)
export type SealedRecovery = s.ValueOf<typeof SEALED_RECOVERY>
/** The segment is lost. `successor` opens on `replicas`, with every partition at `offset`. */
const OPEN_RECOVERY = s.struct({ ...RECOVERY, successor: s.u53, offset: s.u53 })
export type OpenRecovery = s.ValueOf<typeof OPEN_RECOVERY>

const ADD_PARTITIONS = {
  ...TOPIC,
  partitions: s.u32,
  placement: s.struct(PLACEMENT),
  timeMs: s.u53,
}

export const COMMANDS = {
  CreateTopic: command({
    number: 1,
    level: BASE,
    fields: CREATE_TOPIC,
    older: [s.struct({ ...CREATE_TOPIC, policy: { ...POLICY, read: readPositionalPolicy } }).read],
    policyOf: ({ policy }) => policy,
    extension: EPOCH_BASE,
  }),
  DeleteTopic: command({
    number: 2,
    level: BASE,
    fields: TOPIC,
    // Later topics start above this one's leader epochs.
    extension: { level: FEATURE_LEVEL_3, fields: { reserveEpochs: s.constant(true) } },
    secondExtension: UNDOABLE,
  }),
  /** Applies only to the pending removal of this kind and deadline. */
  EndRemoval: command({
    number: 95,
    level: FEATURE_LEVEL_5,
    fields: {
      ...TOPIC,
      removal: s.choice(REMOVAL_KINDS),
      deadlineMs: s.u53,
      outcome: s.choice([...REMOVAL_OUTCOMES, 'expire']),
    },
  }),
  AlterTopic: command({
    number: 3,
    level: BASE,
    fields: { ...TOPIC, changes: CHANGES },
    older: [(r) => ({ topicId: TOPIC_ID.read(r), changes: readPositionalChanges(r) })],
    policyOf: ({ changes }) => changes,
    // The policy from which the changes were computed. They apply only if it is unchanged.
    extension: { level: FEATURE_LEVEL_2, fields: { seen: POLICY } },
    secondExtension: UNDOABLE,
  }),
  /** `partitions` is the new total. The new partitions form new ranges; the others are unchanged. */
  AddPartitions: command({
    number: 4,
    level: BASE,
    fields: ADD_PARTITIONS,
    // Also raises `retention_bytes` in proportion, as Kafka's limit is per partition.
    extension: { level: FEATURE_LEVEL_2, fields: { scaleRetention: s.constant(true) } },
  }),
  RollSegment: command({
    number: 5,
    level: BASE,
    fields: ROLL_SEGMENT,
    older: [
      (r) => {
        const roll = ROLL_WITHOUT_TAIL.read(r)
        return { ...roll, tailFrom: roll.endEntry }
      },
    ],
    // Also settles the segment, which must have no tail.
    extension: {
      level: FEATURE_LEVEL_2,
      fields: { contents: s.struct({ digest: s.text, bytes: s.u53 }) },
    },
  }),
  /** A roll whose successor begins `gap` offsets after `nextOffsets`. It has no tail. */
  ForceEnd: command({
    number: 100,
    level: FEATURE_LEVEL_6,
    fields: { ...TOPIC, ...GIVEN_END, gap: s.u53, placement: s.struct(PLACEMENT), timeMs: s.u53 },
  }),
  CancelEnd: command({ number: 6, level: BASE, fields: { ...SEGMENT, attempt: s.u32 } }),
  /** Sets `Segment.leaderAcks` and increments the attempt. */
  MarkLeaderAcks: command({
    number: 101,
    level: FEATURE_LEVEL_6,
    fields: { ...SEGMENT, attempt: s.u32 },
  }),
  /** `atPartition` is the first partition of the right child. */
  SplitRange: command({
    number: 7,
    level: BASE,
    fields: {
      ...TOPIC,
      ...GIVEN_END,
      atPartition: s.u32,
      left: CHILD,
      right: CHILD,
      timeMs: s.u53,
    },
    // Splits a range of a fixed topic, if SeparatePartitions has asked for that.
    extension: { level: FEATURE_LEVEL_4, fields: { isPending: s.constant(true) } },
  }),
  MergeRange: command({
    number: 8,
    level: BASE,
    fields: {
      ...TOPIC,
      left: s.struct(GIVEN_END),
      right: s.struct(GIVEN_END),
      child: CHILD,
      timeMs: s.u53,
    },
  }),
  /**
   * Adds or drops one replica of a sealed segment. It is a compare-and-set on the replica set, so
   * that concurrent changes cannot drop too many copies. An empty `seen` skips the comparison.
   */
  ReassignSegment: command({
    number: 9,
    level: BASE,
    fields: { ...REASSIGNMENT, seen: NODE_IDS },
    older: [s.struct({ ...REASSIGNMENT, seen: s.constant([]) }).read],
  }),
  /** Retention: drops sealed segments below `belowSegment` and raises log start offsets. */
  DropSegments: command({
    number: 10,
    level: BASE,
    fields: { ...TOPIC, range: s.u32, belowSegment: s.u53 },
    // Restricts the drop to these segments and limits.
    extension: { level: FEATURE_LEVEL_2, fields: { seen: DROP_BASIS } },
    // Restricts it to this scope. With `range`, it does not wait for the range's parents.
    secondExtension: { level: FEATURE_LEVEL_4, fields: { scope: DROP_SCOPE } },
  }),
  /** DeleteRecords: raises log start offsets. It never lowers them. */
  SetLogStart: command({
    number: 11,
    level: BASE,
    fields: { ...TOPIC, starts: s.list(s.struct({ partition: s.u32, offset: s.u53 })) },
  }),
  AllocateProducerIds: command({ number: 12, level: BASE, fields: { count: s.u32 } }),
  /** The first entry of a cluster. The number of metadata shards never changes. */
  FoundCluster: command({
    number: 13,
    level: BASE,
    fields: { clusterId: CLUSTER_ID, shards: s.u32, timeMs: s.u53 },
  }),
  /** Assigns a node number. Idempotent. */
  AddNode: command({
    number: 14,
    level: BASE,
    fields: { nodeId: NODE_ID },
    extension: FURTHER_CORE,
  }),
  /** Starts or cancels a drain, or removes a broker permanently. A first core's role applies to all cores of its server. */
  SetNodeRole: command({ number: 15, level: BASE, fields: { nodeId: NODE_ID, role: NODE_ROLE } }),
  /**
   * Records the digest of a fully replicated sealed segment and releases its tail. `bytes` is the
   * size of the entries including envelopes, if known.
   */
  SettleSegment: command({
    number: 16,
    level: BASE,
    fields: { ...SEGMENT, digest: s.text, bytes: s.omittable(s.optional(s.u53)) },
    older: [s.struct({ ...SEGMENT, digest: s.text }).read],
  }),
  /** Shortens each run of settled, empty segments below `belowSegment` to its first segment. */
  DropEmptySegments: command({
    number: 17,
    level: BASE,
    fields: { ...TOPIC, range: s.u32, belowSegment: s.u53 },
  }),
  BeginCompaction: command({ number: 24, level: BASE, fields: { ...TOPIC, ...COMPACTION_JOB } }),
  /** Has one checkpoint for each of the job's partitions. */
  CommitCompaction: command({
    number: 25,
    level: BASE,
    fields: {
      ...TOPIC,
      generation: s.u53,
      replacements: s.list(REPLACEMENT),
      checkpoints: CHECKPOINTS,
    },
    // Refuses outputs on a broker that has left the topic's replica sets.
    extension: { level: FEATURE_LEVEL_2, fields: { checkReplicas: s.constant(true) } },
  }),
  AbortCompaction: command({ number: 26, level: BASE, fields: { ...TOPIC, generation: s.u53 } }),
  /** Records a settled segment's copy in the object store. `replaces` names a damaged one, or is empty. */
  RecordUpload: command({
    number: 70,
    level: FEATURE_LEVEL_2,
    fields: { ...SEGMENT, upload: UPLOAD, replaces: s.text },
  }),
  /** Removes all replicas of the segments that have these uploads. An empty segment needs none. */
  OffloadSegments: command({
    number: 71,
    level: FEATURE_LEVEL_2,
    fields: {
      ...TOPIC,
      range: s.u32,
      segments: s.list(s.struct({ segment: s.u53, uploadId: s.text })),
    },
  }),
  /** Gives restored segments, by storage number, the replicas that have downloaded and verified them. */
  ReplicateSegments: command({
    number: 77,
    level: FEATURE_LEVEL_3,
    fields: { ...TOPIC, range: s.u32, segments: OFFSETS, replicas: NODE_IDS },
  }),
  /** Creates a topic whose sealed segments are in the object store. */
  RestoreTopic: command({
    number: 72,
    level: FEATURE_LEVEL_2,
    fields: { ...TOPIC, topic: WHOLE_TOPIC },
    policyOf: ({ topic }) => topic.policy,
    extension: EPOCH_BASE,
  }),
  /** `topicId` is used unless the same restore has reserved one. `replaces` is the token of an ended job. */
  ReserveTopic: command({
    number: 76,
    level: FEATURE_LEVEL_3,
    fields: { ...RESERVATION, replaces: s.text },
  }),
  /** Frees the name, if the job with this token holds it. */
  ReleaseTopic: command({
    number: 78,
    level: FEATURE_LEVEL_3,
    fields: { ...TOPIC, name: s.text, token: s.text },
  }),
  /** RestoreTopic, if the job with this token holds the name. */
  RestoreReservedTopic: command({
    number: 79,
    level: FEATURE_LEVEL_3,
    fields: { ...TOPIC, topic: WHOLE_TOPIC, token: s.text },
    policyOf: ({ topic }) => topic.policy,
    extension: EPOCH_BASE,
  }),
  /** Names the cluster's object store, unless it has one. */
  SetObjectStore: command({ number: 73, level: FEATURE_LEVEL_2, fields: { storeId: s.text } }),
  /** `seen` is the highest number that the store has. */
  CountCollection: command({ number: 74, level: FEATURE_LEVEL_2, fields: { seen: s.u53 } }),
  /** Forgets these uploads of segments that still have exactly these replicas, and enough of them. */
  ForgetUploads: command({
    number: 75,
    level: FEATURE_LEVEL_3,
    fields: {
      ...TOPIC,
      range: s.u32,
      segments: s.list(s.struct({ segment: s.u53, uploadId: s.text, replicas: NODE_IDS })),
    },
  }),
  /** Changes one user, its grants or its tokens. */
  AlterAccess: command({
    number: 30,
    level: BASE,
    fields: { change: ACCESS_CHANGE, timeMs: s.u53 },
  }),
  /** Creates the user `admin` if there are no users. With `reset`, recreates it in any case. */
  BootstrapAdmin: command({
    number: 31,
    level: BASE,
    fields: { credentials: s.list(CREDENTIAL), decoySeed: s.text, reset: s.bool },
  }),
  /** Like AddNode, with a number chosen by the operator. */
  AddNumberedNode: command({
    number: 50,
    level: BASE,
    fields: { nodeId: NODE_ID, number: s.u32 },
    extension: FURTHER_CORE,
  }),
  /** Records the highest feature level that a broker supports, after an upgrade or a rollback. */
  SetSupportedLevel: command({
    number: 60,
    level: BASE,
    fields: { nodeId: NODE_ID, level: s.u16 },
  }),
  /** Proposed by the broker itself. `replaces` is a departed broker of the same name, and stands for its further cores too. */
  SetNodeProfile: command({
    number: 80,
    level: FEATURE_LEVEL_3,
    fields: { nodeId: NODE_ID, profile: NODE_PROFILE, replaces: s.omittable(s.optional(NODE_ID)) },
  }),
  SetVoters: command({ number: 81, level: FEATURE_LEVEL_3, fields: { voters: s.u8 } }),
  RecordClock: command({ number: 82, level: FEATURE_LEVEL_3, fields: { clock: CLOCK_RECORD } }),
  /** Its proposer has checked the keys and values, so a later release can add to them. */
  AlterConfig: command({
    number: 90,
    level: FEATURE_LEVEL_3,
    fields: {
      changes: s.list(s.struct({ key: s.text, value: s.optional(s.text) })),
      changedBy: s.text,
      changedAtMs: s.u53,
    },
  }),
  AlterGroupConfig: command({
    number: 91,
    level: FEATURE_LEVEL_5,
    fields: { group: s.text, changes: s.list(GROUP_CONFIG_CHANGE) },
  }),
  LockRestarts: command({ number: 92, level: FEATURE_LEVEL_5, fields: RESTART_RENEWAL }),
  UnlockRestarts: command({ number: 93, level: FEATURE_LEVEL_5, fields: { token: s.text } }),
  /** Starts a drain only if all of `staying` are still members, so that two cannot count on each other. */
  DrainNode: command({
    number: 94,
    level: FEATURE_LEVEL_5,
    fields: { nodeId: NODE_ID, staying: s.list(NODE_ID) },
  }),
  /** Removes and bans brokers, and suspends garbage collection. */
  DeclareLost: command({ number: 83, level: FEATURE_LEVEL_3, fields: { nodes: s.list(NODE_ID) } }),
  ResumeCollection: command({ number: 84, level: FEATURE_LEVEL_3, fields: {} }),
  /** Gives up the segments that lost brokers took with them. Each applies only to the replicas `seen`. */
  RecoverTopic: command({
    number: 85,
    level: FEATURE_LEVEL_3,
    fields: {
      ...TOPIC,
      sealed: s.list(SEALED_RECOVERY),
      open: s.list(OPEN_RECOVERY),
      timeMs: s.u53,
    },
  }),
  /** AddPartitions after a recovery, which may have undone partitions with the same numbers. */
  AddPartitionsAt: command({
    number: 86,
    level: FEATURE_LEVEL_4,
    fields: { ...ADD_PARTITIONS, scaleRetention: s.bool, firstOffset: s.u53 },
  }),
  /** AlterTopic, which also asks for a range per partition and `retention_scope=range`. */
  SeparatePartitions: command({
    number: 87,
    level: FEATURE_LEVEL_4,
    fields: { ...TOPIC, changes: CHANGES, seen: POLICY },
    // Without it, the topic's version rises even if the partitions are already separated.
    extension: { level: FEATURE_LEVEL_5, fields: { isIdempotent: s.constant(true) } },
    secondExtension: UNDOABLE,
    policyOf: ({ changes }) => changes,
  }),
}

export type CommandKind = keyof typeof COMMANDS
type BodyOf<Schema> = Schema extends CommandSchema<infer Body> ? Body : never
export type Command = {
  [K in CommandKind]: { readonly kind: K } & BodyOf<(typeof COMMANDS)[K]>
}[CommandKind]
export type CommandOf<K extends CommandKind> = Extract<Command, { kind: K }>

/** The success result of each command. */
interface Answers {
  CreateTopic: { readonly topic: Topic; readonly outcome: 'created' | 'existing' }
  DeleteTopic: { readonly topic: Topic }
  EndRemoval: object
  AlterTopic: { readonly topic: Topic }
  SeparatePartitions: { readonly topic: Topic }
  AddPartitions: { readonly topic: Topic }
  AddPartitionsAt: { readonly topic: Topic }
  /** Describes the first committed roll, whose token may differ from that of a retry. */
  RollSegment: {
    readonly topic: Topic
    readonly segment: number
    readonly token: string
    readonly endEntry: number
  }
  ForceEnd: Answers['RollSegment']
  CancelEnd: { readonly attempt: number }
  MarkLeaderAcks: object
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
  RecordUpload: object
  ReplicateSegments: { readonly replicated: number }
  OffloadSegments: { readonly offloaded: number }
  ForgetUploads: { readonly forgotten: number }
  RestoreTopic: { readonly topic: Topic }
  ReserveTopic: { readonly topicId: TopicId }
  ReleaseTopic: object
  RestoreReservedTopic: { readonly topic: Topic }
  /** The id that the cluster has, which may be another. */
  SetObjectStore: { readonly storeId: string }
  CountCollection: { readonly collection: number }
  FoundCluster: object
  AddNode: { readonly number: number }
  AddNumberedNode: object
  SetSupportedLevel: object
  SetNodeProfile: object
  SetVoters: object
  RecordClock: object
  AlterConfig: object
  AlterGroupConfig: object
  LockRestarts: { readonly holder?: RestartLockHolder }
  UnlockRestarts: object
  DrainNode: { readonly role: NodeRole }
  DeclareLost: object
  ResumeCollection: object
  RecoverTopic: object
  SetNodeRole: { readonly role: NodeRole }
}

export type { Refusal }
export type ResultOf<K extends CommandKind> =
  | { readonly ok: true; readonly answer: Answers[K] }
  | Refusal
export type Result = { [K in CommandKind]: ResultOf<K> }[CommandKind]

/** A command handler's result, with the updated or deleted topic if any. */
export interface Step<R extends Result = Result> {
  readonly result: R
  readonly topic?: Topic
  readonly deleted?: TopicId
}
