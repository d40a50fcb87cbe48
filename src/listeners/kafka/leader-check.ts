// Checks that this broker may serve a read, given the leader epoch that the client knows. Every roll
// raises the epoch, so an old one is refused only if the client must find another leader.

import { leaderEpochOf, type TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { currentEpoch, segmentOfEpoch } from './epochs.ts'
import type { Failure } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import { findTopic, openSegment, type TopicRef } from './topics.ts'

interface Asked {
  readonly partition: number
  /** -1 is not checked. */
  readonly currentLeaderEpoch: number
}

/** Like `findTopic`, but also catches up if the client has learnt a later epoch from another broker. */
export async function findTopicAt(
  session: KafkaClientSession,
  ref: TopicRef,
  asked: readonly Asked[],
): Promise<TopicView | Failure> {
  const found = await findTopic(session, ref)
  if ('errorCode' in found) return found
  const isBehind = asked.some(
    ({ partition, currentLeaderEpoch: epoch }) => epoch > (currentEpoch(found, partition) ?? epoch),
  )
  return isBehind
    ? await session.broker.topics.route(session.context, ref).catch(() => found)
    : found
}

/** The error code for a read that needs this broker in `role`. */
export function checkRole(
  { broker }: KafkaClientSession,
  topic: TopicView,
  { partition, currentLeaderEpoch: epoch }: Asked,
  role: 'leader' | 'replica',
): number {
  const open = openSegment(topic, partition)
  if (open === undefined) return KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
  const current = leaderEpochOf(topic, open)
  if (epoch > current) return KAFKA_ERROR.UNKNOWN_LEADER_EPOCH
  // The client's offsets belong to a deleted topic of this name.
  if (epoch > 0 && epoch <= (topic.epochBase ?? 0)) return KAFKA_ERROR.FENCED_LEADER_EPOCH
  const index = open.replicas.indexOf(broker.identity.nodeId)
  if (index === 0) return KAFKA_ERROR.NONE
  const isOld = epoch >= 0 && epoch < current
  if (isOld && segmentOfEpoch(topic, partition, epoch)?.replicas[0] !== open.replicas[0])
    return KAFKA_ERROR.FENCED_LEADER_EPOCH
  return index > 0 && role === 'replica' ? KAFKA_ERROR.NONE : KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER
}
