// The messages that consumer group members publish, and the state that results from them. Member
// ids, versions and epochs are all offsets in the group's log, so they are never reused.

import type { TopicId } from '../ids.ts'

export const GROUP_MEMBERS_MAX = 2000
export const MEMBER_TOPICS_MAX = 1000
/** Member-topic pairs per group. */
export const GROUP_SUBSCRIPTIONS_MAX = 20_000
export const GROUP_PARTITIONS_MAX = 32_768
export const MEMBER_NAME_MAX = 255
export const SESSION_TIMEOUT_MS_MIN = 300
export const SESSION_TIMEOUT_MS_MAX = 1_800_000

export interface SubscribedTopic {
  readonly name: string
  readonly topicId: TopicId
  readonly partitions: number
}

export interface PartitionId {
  readonly topicId: TopicId
  readonly partition: number
}

export function partitionKey({ topicId, partition }: PartitionId): string {
  return `${topicId}:${partition}`
}

export interface MemberProfile {
  /** Random for each consumer object. Makes a retried join idempotent. */
  readonly consumerId: string
  /** Empty unless the member is static. */
  readonly instanceId: string
  readonly clientName: string
  readonly sessionTimeoutMs: number
}

export interface JoinMessage {
  readonly kind: 'join'
  readonly profile: MemberProfile
  readonly topics: readonly SubscribedTopic[]
  /** A rejoin after eviction does not take the instance id back from a newer consumer. */
  readonly rejoin: boolean
}

export type MemberMessage =
  | { readonly kind: 'heartbeat' }
  | { readonly kind: 'leave' }
  | { readonly kind: 'subscribe'; readonly topics: readonly SubscribedTopic[] }
  | { readonly kind: 'evict'; readonly targets: readonly LastHeartbeat[] }
  | { readonly kind: 'acquire'; readonly partitions: readonly PartitionId[] }
  | { readonly kind: 'release'; readonly partitions: readonly PartitionEpoch[] }

export type GroupMessage = JoinMessage | (MemberMessage & { readonly memberId: number })

export interface LastHeartbeat {
  readonly memberId: number
  /** The offset of the member's latest heartbeat, or of its join. */
  readonly heartbeatOffset: number
}

export interface GroupMember extends LastHeartbeat {
  readonly profile: MemberProfile
  topics: readonly SubscribedTopic[]
  heartbeatOffset: number
  /** The leader's wall time at the latest heartbeat. Never used for eviction. */
  heartbeatTimeMs: number
  /** A newer consumer has its instance id. It keeps its partitions until it leaves or is evicted. */
  replaced: boolean
}

export interface PartitionEpoch extends PartitionId {
  /** The offset at which the partition was acquired. */
  readonly epoch: number
}

export interface Ownership extends PartitionEpoch {
  readonly memberId: number
}

export interface GroupSnapshot {
  /** The offset of the latest change, or -1. Heartbeats are not changes. */
  readonly version: number
  readonly members: readonly GroupMember[]
  readonly owners: readonly Ownership[]
}

/** A message that took effect. */
export interface GroupChange {
  readonly offset: number
  readonly message: GroupMessage
}

/** Brings a reader up to date: the changes after its version, or a snapshot if it is far behind. */
export type GroupUpdate = { readonly changes: readonly GroupChange[] } | GroupSnapshot

export interface PublishResult {
  readonly offset: number
  readonly memberId: number
  readonly update: GroupUpdate
  /** For a heartbeat: the members that sent none since the sender's previous one. */
  readonly silent: readonly LastHeartbeat[]
}

export interface PublishRequest {
  readonly group: string
  /** The sender's version of the group; -1 asks for a snapshot. */
  readonly version: number
  /** The offset of the sender's previous acknowledged heartbeat; -1 with other messages. */
  readonly previousHeartbeat: number
  readonly message: GroupMessage
}

export interface WatchRequest {
  readonly group: string
  readonly version: number
}

/** How long a watch waits for a change. A stopping broker waits this long for it, too. */
export const WATCH_MS = 2000
