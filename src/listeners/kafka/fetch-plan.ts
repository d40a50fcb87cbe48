// Decides which active partitions of a fetch this broker reads, and answers the others.

import { appendTo } from '../../base/collections/maps.ts'
import { sleep } from '../../base/timing.ts'
import { topicId } from '../../model/ids.ts'
import type { SegmentView, TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { type PartitionResponse, TOPIC_ID_VERSION } from '../../wire/kafka/fetch-codec.ts'
import type { Brokers } from './brokers.ts'
import { endOfEpoch } from './epochs.ts'
import type { Failure } from './errors.ts'
import {
  type DivergingEpoch,
  type FetchedTopic,
  mayDiverge,
  type PartitionRead,
} from './fetch-partition.ts'
import { unreadResponse } from './fetch-response.ts'
import type { KafkaClientSession } from './handler.ts'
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
import { STALE_FETCH_PAUSE_MS } from './timings.ts'
import { localTopic, openSegment } from './topics.ts'

const FOLLOWER_VERSION = 11

export interface Planning {
  readonly session: KafkaClientSession
  readonly brokers: Brokers
  readonly version: number
  readonly rack: string
}

/** Returns a promise unless the plans of the previous request still hold. */
export function planFetch(planning: Planning): Promise<void> | undefined {
  const { session } = planning
  const { active, topics } = session.fetches
  if (followsRecreation(planning))
    for (const { reads } of topics.values()) {
      const [first] = reads.values()
      if (first?.reader !== undefined && first.view !== undefined)
        onTopicFetched(session, first.view)
    }
  let unplanned: Map<FetchedTopic, PartitionRead[]> | undefined
  for (const read of active) {
    if (read.reader !== undefined && read.view === localTopic(session, read.topic.ref)) continue
    read.reset()
    appendTo((unplanned ??= new Map()), read.topic, read)
  }
  if (unplanned !== undefined) return planTopics(planning, [...unplanned])
  onFetchRouted(session, false)
  return undefined
}

function followsRecreation({ session, version }: Planning): boolean {
  return version >= TOPIC_ID_VERSION && session.client.missesRecreation
}

async function planTopics(
  planning: Planning,
  topics: readonly (readonly [FetchedTopic, readonly PartitionRead[]])[],
): Promise<void> {
  const { session } = planning
  let isMisdirected = false
  let mustRefresh = false
  await mapInChunks(session, topics, async ([topic, reads]) => {
    const found = await findTopicAt(session, topic.ref, reads)
    if ('errorCode' in found) {
      const isDeleted = found.errorCode === KAFKA_ERROR.UNKNOWN_TOPIC_ID
      const successor = isDeleted ? await successorOf(session, topicId(topic.topicId)) : undefined
      mustRefresh ||= successor !== undefined
      for (const read of reads) planWithoutTopic(read, found, successor)
      return
    }
    if (followsRecreation(planning)) onTopicFetched(session, found)
    for (const read of reads) {
      planPartition(planning, found, read)
      isMisdirected ||= read.isMisdirected
    }
  })
  onFetchRouted(session, isMisdirected)
  if (mustRefresh) await sleep(session.ports.clock, STALE_FETCH_PAUSE_MS)
}

function planPartition(planning: Planning, topic: TopicView, read: PartitionRead): void {
  const { session, version } = planning
  const role = version >= FOLLOWER_VERSION ? 'replica' : 'leader'
  const open = openSegment(topic, read.partition)
  read.view = topic
  read.preferredReadReplica = open && replicaInRack(planning, open)
  read.divergingEpoch = divergenceOf(topic, read)
  read.isMisdirected =
    session.context.hidesMoves === true && isLeaderChange(roleError(session, topic, read, role))
  const errorCode = checkRole(session, topic, read, role)
  if (errorCode === KAFKA_ERROR.NONE) return
  const hasOldOffset = isLeaderChange(errorCode) && isOfDeletedTopic(topic, read.currentLeaderEpoch)
  read.response =
    followsRecreation(planning) && hasOldOffset
      ? unreadResponse(read, KAFKA_ERROR.NONE, [rewindingBatch(topic, read.partition)])
      : unreadResponse(read, errorCode)
}

/** Where the epoch of the client's last record ends, if that is before its offset. */
function divergenceOf(topic: TopicView, read: PartitionRead): DivergingEpoch | undefined {
  const { partition, fetchOffset, lastFetchedEpoch: epoch } = read
  if (!mayDiverge(read)) return undefined
  const end = endOfEpoch(topic, partition, epoch) ?? Infinity
  const endOffset = Math.max(end, topic.logStartOffsets[partition] ?? 0)
  return endOffset < fetchOffset ? { epoch, endOffset } : undefined
}

function planWithoutTopic(
  read: PartitionRead,
  { errorCode }: Failure,
  successor: TopicView | undefined,
): void {
  read.view = undefined
  read.response =
    successor === undefined ? unreadResponse(read, errorCode) : rewind(read, successor)
}

/** Without an epoch, the client's fetch of the new topic would not show that the offset is an old one. */
function rewind(read: PartitionRead, successor: TopicView): PartitionResponse {
  const hasOldOffset = read.currentLeaderEpoch < 0 && read.fetchOffset > 0
  const records = hasOldOffset ? [rewindingBatch(successor, read.partition)] : []
  return unreadResponse(read, KAFKA_ERROR.NONE, records)
}

/** Only a leader outside the client's rack redirects it. */
function replicaInRack(
  { session, brokers, rack }: Planning,
  { replicas }: SegmentView,
): number | undefined {
  if (rack === '' || replicas[0] !== session.broker.identity.nodeId) return undefined
  const nearest = replicas.find((replica) => brokers.node(replica)?.rack === rack)
  return nearest === replicas[0] ? undefined : brokers.node(nearest)?.nodeId
}
