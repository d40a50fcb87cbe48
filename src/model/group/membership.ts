// The messages that consumer group members publish, and the state that results from them. Member
// ids, versions and epochs are all offsets in the group's log, so they are never reused. The
// log, the range state and the native protocol share these encodings.

import * as s from '../../base/schema.ts'
import { TOPIC_ID } from '../id-bytes.ts'
import { topicNameFault } from '../topic/name.ts'
import { TOPIC_PARTITION, type TopicPartition } from './offsets.ts'
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from './timings.ts'

export const GROUP_MEMBERS_MAX = 2000
export const MEMBER_TOPICS_MAX = 1000
/** Member-topic pairs per group. */
export const GROUP_SUBSCRIPTIONS_MAX = 20_000
export const GROUP_PARTITIONS_MAX = 32_768
export const MEMBER_NAME_MAX = 255

const PER_MEMBER = { max: [GROUP_MEMBERS_MAX, 'members'] } as const
const PER_PARTITION = { max: [GROUP_PARTITIONS_MAX, 'partitions'] } as const

const SUBSCRIBED_TOPIC = s.struct({
  name: s.checked(s.text, topicNameFault),
  topicId: TOPIC_ID,
  partitions: s.u32,
})
export type SubscribedTopic = s.ValueOf<typeof SUBSCRIBED_TOPIC>
const TOPICS = s.list(SUBSCRIBED_TOPIC, { max: [MEMBER_TOPICS_MAX, 'topics'] })

export function partitionKey({ topicId, partition }: TopicPartition): string {
  return `${topicId}:${partition}`
}

function rangeFault(what: string, value: number, min: number, max: number): string | undefined {
  if (value >= min && value <= max) return undefined
  return `${what} is ${value}; ${min} to ${max} is allowed`
}

const NAME = s.checked(s.text, ({ length }) =>
  rangeFault('the length of a name', length, 0, MEMBER_NAME_MAX),
)

const PROFILE = s.struct({
  /** Random for each consumer object. Makes a retried join idempotent. */
  consumerId: NAME,
  /** Empty unless the member is static. */
  instanceId: NAME,
  clientName: NAME,
  sessionTimeoutMs: s.checked(s.u32, (ms) =>
    rangeFault('the session timeout', ms, SESSION_TIMEOUT_MS_MIN, SESSION_TIMEOUT_MS_MAX),
  ),
})
export type MemberProfile = s.ValueOf<typeof PROFILE>

const LAST_HEARTBEAT = {
  memberId: s.u53,
  /** The offset of the member's latest heartbeat, or of its join. */
  heartbeatOffset: s.u53,
}
export type LastHeartbeat = s.Struct<typeof LAST_HEARTBEAT>
const HEARTBEATS = s.list(s.struct(LAST_HEARTBEAT), PER_MEMBER)

/** `epoch` is the offset at which the partition was acquired. */
const PARTITION_EPOCH = { ...TOPIC_PARTITION, epoch: s.u53 }
export type PartitionEpoch = s.Struct<typeof PARTITION_EPOCH>

export const GROUP_MESSAGE = s.union('kind', {
  join: s.variant(0, {
    profile: PROFILE,
    topics: TOPICS,
    /** A rejoin after eviction does not take the instance id back from a newer consumer. */
    rejoin: s.bool,
  }),
  heartbeat: s.variant(1, { memberId: s.u53 }),
  leave: s.variant(2, { memberId: s.u53 }),
  subscribe: s.variant(3, { memberId: s.u53, topics: TOPICS }),
  evict: s.variant(4, { memberId: s.u53, targets: HEARTBEATS }),
  acquire: s.variant(5, {
    memberId: s.u53,
    partitions: s.list(s.struct(TOPIC_PARTITION), PER_PARTITION),
  }),
  release: s.variant(6, {
    memberId: s.u53,
    partitions: s.list(s.struct(PARTITION_EPOCH), PER_PARTITION),
  }),
})
export type GroupMessage = s.ValueOf<typeof GROUP_MESSAGE>
export type JoinMessage = Extract<GroupMessage, { kind: 'join' }>
type WithoutMemberId<M> = M extends { memberId: number } ? Omit<M, 'memberId'> : never
export type MemberMessage = WithoutMemberId<GroupMessage>

const MEMBER = s.struct({
  ...LAST_HEARTBEAT,
  /** The leader's wall time at the latest heartbeat. Never used for eviction. */
  heartbeatTimeMs: s.i64,
  /** A newer consumer has its instance id. It keeps its partitions until it leaves or is evicted. */
  replaced: s.bool,
  profile: PROFILE,
  topics: TOPICS,
})
type Mutable<T> = { -readonly [K in keyof T]: T[K] }
export type GroupMember = Mutable<s.ValueOf<typeof MEMBER>>

const OWNERSHIP = s.struct({ ...PARTITION_EPOCH, memberId: s.u53 })
export type Ownership = s.ValueOf<typeof OWNERSHIP>

export const GROUP_SNAPSHOT = s.struct({
  /** The offset of the latest change, or -1. Heartbeats are not changes. */
  version: s.i64,
  members: s.list(MEMBER, PER_MEMBER),
  owners: s.list(OWNERSHIP, PER_PARTITION),
})
export type GroupSnapshot = s.ValueOf<typeof GROUP_SNAPSHOT>

/** A message that took effect. */
const GROUP_CHANGE = s.struct({ offset: s.u53, message: GROUP_MESSAGE })
export type GroupChange = s.ValueOf<typeof GROUP_CHANGE>

/** Brings a reader up to date: the changes after its version, or a snapshot if it is far behind. */
export type GroupUpdate = { readonly changes: readonly GroupChange[] } | GroupSnapshot
export const GROUP_UPDATE = s.oneOf<GroupUpdate>(
  [GROUP_SNAPSHOT, s.struct({ changes: s.list(GROUP_CHANGE) })],
  (update) => ('changes' in update ? 1 : 0),
)

export const PUBLISH_REQUEST = s.struct({
  group: s.text,
  /** The sender's version of the group; -1 asks for a snapshot. */
  version: s.i64,
  /** The offset of the sender's previous acknowledged heartbeat; -1 with other messages. */
  previousHeartbeat: s.i64,
  message: GROUP_MESSAGE,
})
export type PublishRequest = s.ValueOf<typeof PUBLISH_REQUEST>

export const PUBLISH_RESULT = s.struct({
  offset: s.u53,
  memberId: s.i64,
  update: GROUP_UPDATE,
  /** For a heartbeat: the members that sent none since the sender's previous one. */
  silent: HEARTBEATS,
})
export type PublishResult = s.ValueOf<typeof PUBLISH_RESULT>

export const WATCH_REQUEST = s.struct({ group: s.text, version: s.i64 })
export type WatchRequest = s.ValueOf<typeof WATCH_REQUEST>
