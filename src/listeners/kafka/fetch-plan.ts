// Decides which partitions of a Fetch request this broker reads, and answers the others.

import { sleep } from '../../base/timing.ts'
import { type TopicId, topicId } from '../../model/ids.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import type { FETCH } from '../../wire/kafka/messages/fetch.ts'
import { type Item, type RequestOf, type ResponseOf, ZERO_UUID } from '../../wire/kafka/schema.ts'
import type { Brokers } from './brokers.ts'
import { endOfEpoch } from './epochs.ts'
import type { KafkaClientSession } from './handler.ts'
import { isolationOf } from './isolation.ts'
import { mapInChunks } from './items.ts'
import {
  checkRole,
  findTopicAt,
  isLeaderChange,
  isOfDeletedTopic,
  onFetchRouted,
  roleError,
} from './leader-check.ts'
import { onTopicFetched, rewindingBatch, successorOf } from './recreated-topics.ts'
import { openSegment, type TopicRef } from './topics.ts'

type Request = RequestOf<typeof FETCH>
type TopicRequest = Item<Request['topics']>
export type PartitionResponse = Item<Item<ResponseOf<typeof FETCH>['responses']>['partitions']>

const FOLLOWER_VERSION = 11
const TOPIC_ID_VERSION = 13
/** Keeps a consumer that must first refresh its metadata from polling in a loop. */
const PAUSE_MS = 100

interface DivergingEpoch {
  readonly epoch: number
  readonly endOffset: number
}

export interface PartitionRead {
  readonly ref: TopicRef
  readonly topicId: TopicId
  readonly partition: number
  readonly offset: number
  readonly currentLeaderEpoch: number
  readonly isolation: Isolation
  readonly maxBytes: number
  /** The replica in the client's rack, which serves the records instead of this broker. */
  readonly preferredReadReplica: number | undefined
  /** Set if the client has read records that the log no longer has. It then gets no others. */
  readonly divergingEpoch: DivergingEpoch | undefined
  /** Whether it gets no records, because another broker may be delivering them. */
  isHeld: boolean
  /** Undefined until the partition has been rejected or read. */
  response: PartitionResponse | undefined
}

export async function planFetch(
  session: KafkaClientSession,
  brokers: Brokers,
  request: Request,
  version: number,
): Promise<{ readonly asked: TopicRequest; readonly reads: PartitionRead[] }[]> {
  const isolation = isolationOf(request)
  const role = version >= FOLLOWER_VERSION ? 'replica' : 'leader'
  const followsRecreation = version >= TOPIC_ID_VERSION && session.client.missesRecreation
  let isMisdirected = false
  let mustRefresh = false
  const answer = (
    topic: TopicView,
    asked: Item<TopicRequest['partitions']>,
  ): PartitionResponse | undefined => {
    if (session.context.hidesMoves === true)
      isMisdirected ||= isLeaderChange(roleError(session, topic, asked, role))
    const errorCode = checkRole(session, topic, asked, role)
    if (errorCode === KAFKA_ERROR.NONE) return undefined
    const hasOldOffset =
      isLeaderChange(errorCode) && isOfDeletedTopic(topic, asked.currentLeaderEpoch)
    return followsRecreation && hasOldOffset
      ? { records: [rewindingBatch(topic, asked.partition)] }
      : { errorCode }
  }
  const topics = await mapInChunks(session, request.topics, async (asked) => {
    const ref =
      version >= TOPIC_ID_VERSION ? { topicId: topicId(asked.topicId) } : { name: asked.topic }
    const found = await findTopicAt(session, ref, asked.partitions)
    if (followsRecreation && !('errorCode' in found)) onTopicFetched(session, found)
    const isDeleted = 'errorCode' in found && found.errorCode === KAFKA_ERROR.UNKNOWN_TOPIC_ID
    const successor = isDeleted ? await successorOf(session, topicId(asked.topicId)) : undefined
    mustRefresh ||= successor !== undefined
    const id = 'errorCode' in found ? topicId(ZERO_UUID) : found.topicId
    const reads = asked.partitions.map((requested): PartitionRead => {
      const { partition } = requested
      const open = 'errorCode' in found ? undefined : openSegment(found, partition)
      const preferredReadReplica = open && replicaInRack(session, brokers, open, request.rackId)
      const divergingEpoch = 'errorCode' in found ? undefined : divergenceOf(found, requested)
      const getsRecords = preferredReadReplica === undefined && divergingEpoch === undefined
      return {
        ref,
        topicId: id,
        partition,
        offset: divergingEpoch?.endOffset ?? requested.fetchOffset,
        currentLeaderEpoch: requested.currentLeaderEpoch,
        isolation,
        maxBytes: getsRecords ? Math.max(1, requested.partitionMaxBytes) : 0,
        preferredReadReplica,
        divergingEpoch,
        isHeld: false,
        response:
          'errorCode' in found
            ? withoutTopic(found.errorCode, successor, requested)
            : answer(found, requested),
      }
    })
    return { asked, reads }
  })
  onFetchRouted(session, isMisdirected)
  if (mustRefresh) await sleep(session.ports.clock, PAUSE_MS)
  return topics
}

/**
 * Where the epoch of the client's last record ends, if that is before its offset. Only a real epoch
 * below the request's current one counts: some clients send 0 or the current one in its place.
 */
function divergenceOf(
  topic: TopicView,
  asked: Item<TopicRequest['partitions']>,
): DivergingEpoch | undefined {
  const { partition, fetchOffset, lastFetchedEpoch: epoch } = asked
  if (epoch <= 0 || epoch >= asked.currentLeaderEpoch) return undefined
  const end = endOfEpoch(topic, partition, epoch) ?? Infinity
  const endOffset = Math.max(end, topic.logStartOffsets[partition] ?? 0)
  return endOffset < fetchOffset ? { epoch, endOffset } : undefined
}

function withoutTopic(
  errorCode: number,
  successor: TopicView | undefined,
  { partition, fetchOffset, currentLeaderEpoch }: Item<TopicRequest['partitions']>,
): PartitionResponse {
  if (successor === undefined) return { errorCode }
  // Without an epoch, its fetch of the new topic would not show that the offset is an old one.
  return currentLeaderEpoch < 0 && fetchOffset > 0
    ? { records: [rewindingBatch(successor, partition)] }
    : {}
}

/** Only a leader outside the client's rack redirects it. */
function replicaInRack(
  { broker }: KafkaClientSession,
  brokers: Brokers,
  { replicas }: SegmentView,
  rack: string,
): number | undefined {
  if (rack === '' || replicas[0] !== broker.identity.nodeId) return undefined
  const nearest = replicas.find((replica) => brokers.node(replica)?.rack === rack)
  return nearest === replicas[0] ? undefined : brokers.node(nearest)?.nodeId
}
