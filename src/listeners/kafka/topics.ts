// Topic and leader lookups for handlers.

import { countWhere } from '../../base/collections/binary-search.ts'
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

function contains({ firstPartition, endPartition }: RangeView, partition: number): boolean {
  return partition >= firstPartition && partition < endPartition
}

/** More ranges are indexed, so that a request about every partition takes linear time. */
const SCANNED_RANGES_MAX = 16

type RangeIndex = Readonly<Record<RangeView['state'], readonly RangeView[]>>

/** A topic's list of ranges is immutable. */
const indexes = new WeakMap<readonly RangeView[], RangeIndex>()

function indexOf(ranges: readonly RangeView[]): RangeIndex {
  let index = indexes.get(ranges)
  if (index === undefined) {
    const active = ranges.filter(({ state }) => state === 'active')
    active.sort((a, b) => a.firstPartition - b.firstPartition)
    index = { active, sealed: ranges.filter(({ state }) => state === 'sealed') }
    indexes.set(ranges, index)
  }
  return index
}

export function activeRange({ ranges }: TopicView, partition: number): RangeView | undefined {
  if (ranges.length <= SCANNED_RANGES_MAX)
    return ranges.findLast((range) => contains(range, partition) && range.state === 'active')
  const { active } = indexOf(ranges)
  const range =
    active[countWhere(active.length, (i) => (active[i] as RangeView).endPartition <= partition)]
  return range !== undefined && contains(range, partition) ? range : undefined
}

/** The ranges that hold the partition or have held it, oldest first. */
export function rangesOf(topic: TopicView, partition: number): RangeView[] {
  const holds = (range: RangeView): boolean => contains(range, partition)
  if (topic.ranges.length <= SCANNED_RANGES_MAX) return topic.ranges.filter(holds)
  return indexOf(topic.ranges)
    .sealed.filter(holds)
    .concat(activeRange(topic, partition) ?? [])
}

export function openSegment(topic: TopicView, partition: number): SegmentView | undefined {
  return activeRange(topic, partition)?.segments.at(-1)
}
