// Converts a running group between the classic and the consumer protocol. Every member keeps its
// partitions, and its generation becomes its epoch.

import { EMPTY } from '../../../base/bytes.ts'
import {
  type ConsumerGroupSnapshot,
  type ConsumerMemberSnapshot,
  topicNamer,
} from '../../../model/group/consumer-group.ts'
import {
  CONSUMER_PROTOCOL_TYPE,
  type EmbeddedAssignment,
  type EmbeddedSubscription,
  type GroupSnapshot,
  metadataFor,
} from '../../../model/group/kafka-group.ts'
import type { GroupMember } from '../../../model/group/summary.ts'
import { copyProfile, selectProtocol } from '../members.ts'
import { keyOf, listOf, type PartitionKey } from './partition-keys.ts'
import type { TopicLookup } from './subscriptions.ts'

type Assignment = GroupMember['assignment']

/** The formats that classic consumers embed in their requests. Unreadable bytes give undefined. */
export interface ConsumerCodec {
  decodeSubscription(bytes: Uint8Array): EmbeddedSubscription | undefined
  decodeAssignment(bytes: Uint8Array): EmbeddedAssignment | undefined
  /** In the version of the member's `subscription`. */
  encodeAssignment(topics: Assignment, subscription: Uint8Array): Uint8Array
}

/** Leaves out unknown topics. A partition beyond a topic's size counts, as it may just have been added. */
export function ownedKeys(list: Assignment, lookUp: TopicLookup): PartitionKey[] {
  return list.flatMap(({ topic: name, partitions }) => {
    const topic = lookUp(name)
    return topic === undefined ? [] : partitions.map((each) => keyOf(topic.topicId, each))
  })
}

/** The topics of which a member may own partitions. */
export function ownedTopics(classic: GroupSnapshot, codec: ConsumerCodec): string[] {
  if (classic.protocolType !== CONSUMER_PROTOCOL_TYPE) return []
  const lists = classic.members.flatMap(({ assignment, protocols }) => [
    codec.decodeAssignment(assignment)?.topics ?? [],
    ...protocols.map(({ metadata }) => codec.decodeSubscription(metadata)?.owned ?? []),
  ])
  return [...new Set(lists.flat().map(({ topic }) => topic))]
}

/** Returns the reason if the group cannot be converted. */
export function toConsumerGroup(
  classic: GroupSnapshot,
  codec: ConsumerCodec,
  lookUp: TopicLookup,
): ConsumerGroupSnapshot | string {
  const epoch = classic.generationId
  const decoded = classic.members.flatMap(({ assignment, ...profile }) => {
    const metadata = metadataFor(profile, classic.protocolName) ?? profile.protocols[0]?.metadata
    const subscription = codec.decodeSubscription(metadata ?? EMPTY)
    const embedded = codec.decodeAssignment(assignment)
    if (subscription === undefined || embedded === undefined || embedded.hasUserData) return []
    return { profile, subscription, keys: new Set(ownedKeys(embedded.topics, lookUp)) }
  })
  const taken = new Set(decoded.flatMap(({ keys }) => [...keys]))
  const assignedCount = decoded.reduce((sum, { keys }) => sum + keys.size, 0)
  if (decoded.length < classic.members.length || taken.size < assignedCount)
    return 'its members use a custom assignor, whose data would be lost; stop them first'
  const granted = (keys: Iterable<PartitionKey>) => listOf(keys).map((each) => ({ ...each, epoch }))
  const members = decoded.map(({ profile, subscription, keys }, index): ConsumerMemberSnapshot => {
    // A cooperative member owns a partition that has been taken from it until it joins again.
    const revoking = ownedKeys(subscription.owned, lookUp).filter(
      (key) => taken.size < taken.add(key).size,
    )
    return {
      ...profile,
      rackId: subscription.rackId,
      assignor: null,
      subscription: index,
      epoch,
      previousEpoch: epoch,
      assigned: granted(keys),
      revoking: granted(revoking),
      target: listOf(keys),
    }
  })
  const subscriptions = decoded.map(({ subscription: { topics } }) => ({
    topics,
    pattern: '',
    user: '',
    matches: [],
  }))
  const topics = [...new Set(subscriptions.flatMap((each) => each.topics))].flatMap((name) => {
    const topic = lookUp(name)
    return topic === undefined ? [] : { name, ...topic }
  })
  const partitions = topics.reduce((sum, topic) => sum + topic.partitions, 0)
  const isComplete =
    classic.phase === 'Stable' && assignedCount === partitions && taken.size === partitions
  return {
    groupEpoch: isComplete ? epoch : epoch + 1,
    assignmentEpoch: epoch,
    topics,
    subscriptions,
    members,
  }
}

/** For a group whose members are all classic and at the assignment epoch. It rebalances to get a leader. */
export function toClassicGroup(group: ConsumerGroupSnapshot, codec: ConsumerCodec): GroupSnapshot {
  const named = topicNamer(group)
  const protocolName = selectProtocol(group.members)
  return {
    phase: 'PreparingRebalance',
    generationId: group.assignmentEpoch,
    protocolType: CONSUMER_PROTOCOL_TYPE,
    protocolName,
    leader: '',
    members: group.members.map((member) => ({
      ...copyProfile(member, member.memberId),
      assignment: codec.encodeAssignment(
        named(member.assigned),
        metadataFor(member, protocolName) ?? EMPTY,
      ),
    })),
  }
}
