// Topic and leader lookups for handlers.

import { EastGuardError } from '../../base/errors.ts'
import type { TopicsApi } from '../../broker/api.ts'
import type { RangeView, SegmentView, TopicView } from '../../model/topic/metadata.ts'
import type { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'

export type TopicRef = Parameters<TopicsApi['route']>[1]

export function localTopic(
  { broker, context }: KafkaClientSession,
  ref: TopicRef,
): TopicView | Failure | undefined {
  try {
    return broker.topics.local(context, ref)
  } catch (error) {
    return topicFailure(ref, error, 'NOT_LEADER_OR_FOLLOWER')
  }
}

/** Catches up on metadata before reporting an unknown topic, which may have just been created. */
export async function findTopic(
  session: KafkaClientSession,
  ref: TopicRef,
): Promise<TopicView | Failure> {
  try {
    return localTopic(session, ref) ?? (await session.broker.topics.route(session.context, ref))
  } catch (error) {
    return topicFailure(ref, error, 'NOT_LEADER_OR_FOLLOWER')
  }
}

/** Undefined if the topic was deleted, or if the client may not see it. Rejects if that is unknown. */
export async function visibleTopic(
  { broker, context }: KafkaClientSession,
  ref: TopicRef,
): Promise<TopicView | undefined> {
  try {
    return broker.topics.local(context, ref) ?? (await broker.topics.route(context, ref))
  } catch (error) {
    const code = error instanceof EastGuardError && error.code
    if (code === 'UNKNOWN_TOPIC' || code === 'NOT_AUTHORIZED') return undefined
    throw error
  }
}

/** Like `failureOf`, but an unknown topic id has a code of its own. */
export function topicFailure(
  ref: TopicRef,
  error: unknown,
  transient: keyof typeof KAFKA_ERROR,
): Failure {
  const isUnknownId =
    ref.name === undefined && error instanceof EastGuardError && error.code === 'UNKNOWN_TOPIC'
  return isUnknownId ? failure('UNKNOWN_TOPIC_ID', error.message) : failureOf(error, transient)
}

export function contains({ firstPartition, endPartition }: RangeView, partition: number): boolean {
  return partition >= firstPartition && partition < endPartition
}

export function activeRange(topic: TopicView, partition: number): RangeView | undefined {
  return topic.ranges.findLast((range) => contains(range, partition) && range.state === 'active')
}

export function openSegment(topic: TopicView, partition: number): SegmentView | undefined {
  return activeRange(topic, partition)?.segments.at(-1)
}
