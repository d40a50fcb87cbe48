// Requests and results of Kafka's consumer group protocol (KIP-848).

import type { TopicId } from '../ids.ts'
import type { GroupSnapshot, MemberIdentity, MemberProfile } from './kafka-group.ts'

/** The first is the default. */
export const ASSIGNORS = ['uniform', 'range'] as const
export type AssignorName = (typeof ASSIGNORS)[number]

export const JOIN_EPOCH = 0
export const LEAVE_EPOCH = -1
/** A static member leaves, and keeps its partitions until its session ends. */
export const STATIC_LEAVE_EPOCH = -2

/** Named after the Kafka error codes. */
export const CONSUMER_GROUP_ERRORS = [
  'FENCED_INSTANCE_ID',
  'FENCED_MEMBER_EPOCH',
  'GROUP_ID_NOT_FOUND',
  'GROUP_MAX_SIZE_REACHED',
  'INVALID_REGULAR_EXPRESSION',
  'UNKNOWN_MEMBER_ID',
  'UNRELEASED_INSTANCE_ID',
] as const
type ConsumerGroupError = (typeof CONSUMER_GROUP_ERRORS)[number]

export interface Refusal {
  readonly status: ConsumerGroupError
  readonly message: string
}

export interface TopicPartitions {
  readonly topicId: string
  readonly partitions: readonly number[]
}

export interface SubscribedTopic {
  readonly topicId: TopicId
  readonly partitions: number
}

/** A null field, or a time-out of -1, is unchanged. */
export interface ConsumerHeartbeat extends MemberIdentity {
  readonly group: string
  readonly memberEpoch: number
  readonly clientId: string
  readonly clientHost: string
  readonly sessionTimeoutMs: number
  readonly rebalanceTimeoutMs: number
  readonly rackId: string | null
  readonly topics: readonly string[] | null
  /** An RE2 expression for further topics, or '' for none. */
  readonly pattern: string | null
  readonly assignor: AssignorName | null
  readonly owned: readonly TopicPartitions[] | null
  /** A broker has sent it again, unknown to the client, so it may have been applied already. */
  readonly isRetry?: boolean
}

export interface HeartbeatAccepted {
  readonly status: 'NONE'
  readonly memberId: string
  readonly memberEpoch: number
  /** Null if the member already knows it. */
  readonly assignment: readonly TopicPartitions[] | null
  /** The member is due to get more partitions, so it should ask again soon. */
  readonly isWaiting: boolean
}
export type HeartbeatResult = HeartbeatAccepted | Refusal

export interface Subscription {
  readonly topics: readonly string[]
  readonly pattern: string
  /** Whose grants limit the pattern. */
  readonly user: string
}

/** Partitions with the member epoch at which they were granted. */
export interface GrantedPartitions extends TopicPartitions {
  readonly epoch: number
}

/** A member that uses the classic protocol has `protocols`. */
export interface ConsumerProfile extends MemberProfile {
  readonly rackId: string | null
  readonly assignor: AssignorName | null
}

export interface ConsumerMemberSnapshot extends ConsumerProfile {
  /** An index into the group's subscriptions. */
  readonly subscription: number
  readonly epoch: number
  readonly previousEpoch: number
  readonly assigned: readonly GrantedPartitions[]
  /** Still owned, until the member reports that it has released them. */
  readonly revoking: readonly GrantedPartitions[]
  readonly target: readonly TopicPartitions[]
}

/** The state that survives a coordinator fail-over. */
export interface ConsumerGroupSnapshot {
  /** Grows with every change that needs a new target assignment. */
  readonly groupEpoch: number
  /** The group epoch for which the target assignment was computed. */
  readonly assignmentEpoch: number
  readonly topics: readonly (SubscribedTopic & { readonly name: string })[]
  /** `matches` are the topics that the pattern selects. */
  readonly subscriptions: readonly (Subscription & { readonly matches: readonly string[] })[]
  readonly members: readonly ConsumerMemberSnapshot[]
}

export const NEW_CONSUMER_GROUP: ConsumerGroupSnapshot = {
  groupEpoch: 1,
  assignmentEpoch: 1,
  topics: [],
  subscriptions: [],
  members: [],
}

export type ConsumerGroupPhase = 'Empty' | 'Assigning' | 'Reconciling' | 'Stable'

export type AnyGroupSnapshot = GroupSnapshot | ConsumerGroupSnapshot

export function isConsumerGroup(snapshot: AnyGroupSnapshot): snapshot is ConsumerGroupSnapshot {
  return 'groupEpoch' in snapshot
}

export function phaseOf(group: ConsumerGroupSnapshot): ConsumerGroupPhase {
  const { members, groupEpoch, assignmentEpoch } = group
  if (members.length === 0) return 'Empty'
  if (groupEpoch > assignmentEpoch) return 'Assigning'
  const count = (list: readonly TopicPartitions[]): number =>
    list.reduce((sum, { partitions }) => sum + partitions.length, 0)
  const isReconciled = ({ epoch, assigned, target }: ConsumerMemberSnapshot): boolean =>
    epoch === assignmentEpoch && count(assigned) === count(target)
  return members.every(isReconciled) ? 'Stable' : 'Reconciling'
}

/** The one that most members ask for. */
export function selectAssignor(members: Iterable<Pick<ConsumerProfile, 'assignor'>>): AssignorName {
  let lead = 0
  for (const { assignor } of members) if (assignor !== null) lead += assignor === 'range' ? 1 : -1
  return lead > 0 ? 'range' : 'uniform'
}

export interface NamedPartitions extends TopicPartitions {
  readonly topic: string
}

/** Returns a function that merges lists by topic, names the topics, and leaves out deleted ones. */
export function topicNamer({
  topics,
}: Pick<ConsumerGroupSnapshot, 'topics'>): (list: readonly TopicPartitions[]) => NamedPartitions[] {
  const names = new Map<string, string>(topics.map(({ topicId, name }) => [topicId, name]))
  return (list) => {
    const merged = new Map<string, number[]>()
    for (const { topicId, partitions } of list)
      merged.set(topicId, (merged.get(topicId) ?? []).concat(partitions))
    return [...merged].flatMap(([topicId, partitions]) => {
      const topic = names.get(topicId)
      return topic === undefined
        ? []
        : { topic, topicId, partitions: partitions.sort((a, b) => a - b) }
    })
  }
}
