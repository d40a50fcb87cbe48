// Checks that this broker may serve a read, given the leader epoch that the client knows. Every roll
// raises the epoch, so an old one is refused only if the client must find another leader.
//
// A client that does not handle leader changes is served by a former leader instead, until it
// refreshes its metadata.

import { STALE_METADATA_MS } from '../../broker/api.ts'
import { leaderEpochOf, mayHaveMoved, type TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { segmentOfEpoch } from './epochs.ts'
import type { Failure } from './errors.ts'
import { type KafkaClientSession, perSession } from './handler.ts'
import { findTopic, openSegment, type TopicRef } from './topics.ts'

type Role = 'leader' | 'replica'

interface Asked {
  readonly partition: number
  /** -1 is not checked. */
  readonly currentLeaderEpoch: number
}

/** Like `findTopic`, but also catches up if the client may have learnt more from another broker. */
export async function findTopicAt(
  session: KafkaClientSession,
  ref: TopicRef,
  asked: readonly Asked[],
): Promise<TopicView | Failure> {
  const found = await findTopic(session, ref)
  if ('errorCode' in found) return found
  const { nodeId } = session.broker.identity
  const isBehind = asked.some(({ partition, currentLeaderEpoch: epoch }) => {
    const open = openSegment(found, partition)
    if (open !== undefined && epoch > leaderEpochOf(found, open)) return true
    // These clients do not send the epoch of their metadata, and must not be refused in error.
    return (
      session.context.hidesMoves === true &&
      open?.replicas[0] !== nodeId &&
      !mayHaveMoved(found, open)
    )
  })
  return isBehind
    ? await session.broker.topics.route(session.context, ref).catch(() => found)
    : found
}

/** Since when each of the connection's fetches has needed another broker, on the monotonic clock. */
const misdirectedOf = perSession(() => ({ sinceMs: Infinity }))

/** Some clients change leader only after an error, so they get one in the end. */
export function onFetchRouted(session: KafkaClientSession, isMisdirected: boolean): void {
  const state = misdirectedOf(session)
  state.sinceMs = isMisdirected
    ? Math.min(state.sinceMs, session.ports.clock.monotonic())
    : Infinity
}

/** The error code for a read that needs this broker in `role`, or as a former leader. */
export function checkRole(
  session: KafkaClientSession,
  topic: TopicView,
  asked: Asked,
  role: Role,
): number {
  const errorCode = roleError(session, topic, asked, role)
  const isServed =
    isLeaderChange(errorCode) &&
    session.context.hidesMoves === true &&
    !isOfDeletedTopic(topic, asked.currentLeaderEpoch) &&
    mayHaveMoved(topic, openSegment(topic, asked.partition)) &&
    session.ports.clock.monotonic() - misdirectedOf(session).sinceMs < STALE_METADATA_MS
  return isServed ? KAFKA_ERROR.NONE : errorCode
}

export function isLeaderChange(errorCode: number): boolean {
  return (
    errorCode === KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER ||
    errorCode === KAFKA_ERROR.FENCED_LEADER_EPOCH
  )
}

export function isOfDeletedTopic({ epochBase = 0 }: TopicView, epoch: number): boolean {
  return epoch > 0 && epoch <= epochBase
}

/** The error code for a client that handles leader changes. */
export function roleError(
  { broker }: KafkaClientSession,
  topic: TopicView,
  { partition, currentLeaderEpoch: epoch }: Asked,
  role: Role,
): number {
  const open = openSegment(topic, partition)
  if (open === undefined) return KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION
  const current = leaderEpochOf(topic, open)
  if (epoch > current) return KAFKA_ERROR.UNKNOWN_LEADER_EPOCH
  if (isOfDeletedTopic(topic, epoch)) return KAFKA_ERROR.FENCED_LEADER_EPOCH
  const index = open.replicas.indexOf(broker.identity.nodeId)
  if (index === 0) return KAFKA_ERROR.NONE
  const isOld = epoch >= 0 && epoch < current
  if (isOld && segmentOfEpoch(topic, partition, epoch)?.replicas[0] !== open.replicas[0])
    return KAFKA_ERROR.FENCED_LEADER_EPOCH
  return index > 0 && role === 'replica' ? KAFKA_ERROR.NONE : KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER
}
