// Builds the response to a fetch from what was read of each partition.

import { appendTo } from '../../base/collections/maps.ts'
import type { FetchedPartition } from '../../broker/api.ts'
import { batchCodec } from '../../model/batch/header.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import type { PartitionResponse, TopicResponse } from '../../wire/kafka/fetch-codec.ts'
import type { Failure } from './errors.ts'
import type { FetchedTopic, PartitionRead } from './fetch-partition.ts'
import { withLeaderEpochs, withoutEmptyBatches } from './fetched-batches.ts'
import type { KafkaClientSession } from './handler.ts'
import { traitsByFetch } from './known-clients.ts'
import { checkRole } from './leader-check.ts'
import { topicFailure } from './topics.ts'

type Aborts = PartitionResponse['abortedTransactions']

const ZSTD_VERSION = 10
const NONE: readonly never[] = []

/** The response for a partition whose log was not read, and whose offsets are therefore unknown. */
export function unreadResponse(
  read: PartitionRead,
  errorCode: number,
  records: readonly Uint8Array[] = NONE,
): PartitionResponse {
  return {
    partitionIndex: read.partition,
    errorCode,
    highWatermark: -1,
    lastStableOffset: -1,
    logStartOffset: -1,
    divergingEpoch: undefined,
    currentLeader: undefined,
    abortedTransactions: errorCode === KAFKA_ERROR.NONE ? noAborts(read) : null,
    preferredReadReplica: -1,
    records,
  }
}

function noAborts({ isolation }: PartitionRead): Aborts {
  return isolation === 'stable' ? NONE : null
}

/** `topic` is as it is now: segments may have been rolled or compacted while the fetch waited. */
export function readResponse(
  session: KafkaClientSession,
  version: number,
  read: PartitionRead,
  topic: TopicView | Failure | undefined,
  fetched: FetchedPartition,
  aborts: Aborts = noAborts(read),
): PartitionResponse {
  const { error, entries } = fetched
  if (error !== undefined)
    return unreadResponse(
      read,
      topicFailure(read.topic.ref, error, 'NOT_LEADER_OR_FOLLOWER').errorCode,
    )
  if (entries.length === 0) return withOffsets(session, read, fetched, aborts, NONE)
  const batches = withoutEmptyBatches(entries.map(({ batch }) => batch))
  if (version < ZSTD_VERSION && batches.some((batch) => batchCodec(batch) === 'zstd'))
    return unreadResponse(read, KAFKA_ERROR.UNSUPPORTED_COMPRESSION_TYPE)
  if (topic === undefined) return unreadResponse(read, KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER)
  if ('errorCode' in topic) return unreadResponse(read, topic.errorCode)
  // The client may already be checking its position with a new leader, see stale-fetches.ts.
  const errorCode = checkRole(session, topic, read, 'replica')
  if (errorCode === KAFKA_ERROR.FENCED_LEADER_EPOCH) return unreadResponse(read, errorCode)
  const records = withLeaderEpochs(topic, read.partition, batches)
  return withOffsets(session, read, fetched, aborts, records)
}

/** A read reports only the end at which it stopped: the high watermark or the last stable offset. */
function withOffsets(
  { broker }: KafkaClientSession,
  read: PartitionRead,
  { highWatermark: end, logStart }: FetchedPartition,
  abortedTransactions: Aborts,
  records: readonly Uint8Array[],
): PartitionResponse {
  const bounds = broker.records.transactionBounds(read.topicId, read.partition)
  const isStable = read.isolation === 'stable'
  const stableOffset =
    bounds?.stableOffset === -1 ? -1 : Math.max(logStart, bounds?.stableOffset ?? end)
  return {
    partitionIndex: read.partition,
    errorCode: KAFKA_ERROR.NONE,
    highWatermark: isStable ? Math.max(end, bounds?.highWatermark ?? end) : end,
    lastStableOffset: isStable ? end : Math.min(end, stableOffset),
    logStartOffset: logStart,
    divergingEpoch: read.divergingEpoch,
    currentLeader: undefined,
    abortedTransactions,
    preferredReadReplica: read.preferredReadReplica ?? -1,
    records,
  }
}

export function withoutRecords(response: PartitionResponse): PartitionResponse {
  if (response.records.length === 0) return response
  return { ...response, abortedTransactions: response.abortedTransactions && NONE, records: NONE }
}

/** Lists every partition of a full request, and those of a session that have something new. */
export function listResponses(session: KafkaClientSession, version: number): TopicResponse[] {
  const { listed, active } = session.fetches
  const isAlone = listed?.length === 1 && listed[0]?.reads.length === 1
  const isLeftOut = ({ isHeld, currentLeaderEpoch }: PartitionRead): boolean =>
    isHeld &&
    !isAlone &&
    traitsByFetch(session.client, version, currentLeaderEpoch).reservesListedPartitions
  const responses =
    listed === undefined
      ? changedTopics(active)
      : listed.map(({ topic: { topic, topicId }, reads }) => {
          const partitions: PartitionResponse[] = []
          for (const read of reads)
            if (!isLeftOut(read))
              partitions.push(read.response ?? (read.reported as PartitionResponse))
          return { topic, topicId, partitions }
        })
  for (const read of active) {
    const { response } = read
    if (response !== undefined)
      read.reported = response.errorCode === KAFKA_ERROR.NONE ? withoutRecords(response) : undefined
  }
  return responses
}

function changedTopics(reads: readonly PartitionRead[]): TopicResponse[] {
  const byTopic = new Map<FetchedTopic, PartitionResponse[]>()
  for (const { topic, response, reported } of reads)
    if (response !== undefined && isNews(response, reported)) appendTo(byTopic, topic, response)
  const responses: TopicResponse[] = []
  for (const [{ topic, topicId }, partitions] of byTopic)
    responses.push({ topic, topicId, partitions })
  return responses
}

function isNews(response: PartitionResponse, reported: PartitionResponse | undefined): boolean {
  return (
    response.records.length > 0 ||
    response.errorCode !== KAFKA_ERROR.NONE ||
    response.highWatermark !== reported?.highWatermark ||
    response.lastStableOffset !== reported.lastStableOffset ||
    response.logStartOffset !== reported.logStartOffset ||
    response.divergingEpoch !== undefined ||
    response.preferredReadReplica >= 0
  )
}
