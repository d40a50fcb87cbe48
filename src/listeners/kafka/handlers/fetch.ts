// Fetch without sessions: the session id is always 0, so clients send every partition each time.

import {
  disconnected,
  endOf,
  type FetchedPartition,
  hasTransactions,
  startFetch,
} from '../../../broker/api.ts'
import { batchCodec } from '../../../model/batch/header.ts'
import { type TopicId, topicId } from '../../../model/ids.ts'
import type { SegmentView } from '../../../model/topic/metadata.ts'
import type { Isolation } from '../../../model/transaction/types.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { FETCH } from '../../../wire/kafka/messages/fetch.ts'
import { totalBytes } from '../../../wire/kafka/primitives.ts'
import {
  type Item,
  type RequestOf,
  type ResponseOf,
  ZERO_UUID,
} from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { currentEpoch } from '../epochs.ts'
import { withLeaderEpochs, withoutEmptyBatches } from '../fetched-batches.ts'
import { type Handler, handler, type KafkaClientSession, perSession } from '../handler.ts'
import { isolationOf } from '../isolation.ts'
import { mapInChunks } from '../items.ts'
import { checkRole, findTopicAt } from '../leader-check.ts'
import { type StaleRead, staleFetchesOf } from '../stale-fetches.ts'
import { localTopic, openSegment, type TopicRef, topicFailure } from '../topics.ts'

type Request = RequestOf<typeof FETCH>
type PartitionResponse = Item<Item<ResponseOf<typeof FETCH>['responses']>['partitions']>

const ZSTD_VERSION = 10
const FOLLOWER_VERSION = 11
const TOPIC_ID_VERSION = 13

interface PartitionRead {
  readonly ref: TopicRef
  readonly topicId: TopicId
  readonly partition: number
  readonly offset: number
  readonly currentLeaderEpoch: number
  readonly isolation: Isolation
  readonly maxBytes: number
  /** The replica in the client's rack, which serves the records instead of this broker. */
  readonly preferredReadReplica: number | undefined
  /** Undefined until the partition has been rejected or read. */
  response: PartitionResponse | undefined
}

const rotationOf = perSession(() => ({ fetches: 0 }))

export const fetchRecords: Handler = handler(FETCH, async (request, session, { version }) => {
  if (request.sessionId !== 0 && request.sessionEpoch > 0)
    return { errorCode: KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND }
  const brokers = new Brokers(session)
  const isolation = isolationOf(request)
  const role = version >= FOLLOWER_VERSION ? 'replica' : 'leader'
  const topics = await mapInChunks(session, request.topics, async (asked) => {
    const ref =
      version >= TOPIC_ID_VERSION ? { topicId: topicId(asked.topicId) } : { name: asked.topic }
    const found = await findTopicAt(session, ref, asked.partitions)
    const id = 'errorCode' in found ? topicId(ZERO_UUID) : found.topicId
    const reads = asked.partitions.map((requested): PartitionRead => {
      const { partition } = requested
      const open = 'errorCode' in found ? undefined : openSegment(found, partition)
      const errorCode =
        'errorCode' in found ? found.errorCode : checkRole(session, found, requested, role)
      const preferredReadReplica = open && replicaInRack(session, brokers, open, request.rackId)
      return {
        ref,
        topicId: id,
        partition,
        offset: requested.fetchOffset,
        currentLeaderEpoch: requested.currentLeaderEpoch,
        isolation,
        maxBytes: preferredReadReplica === undefined ? Math.max(1, requested.partitionMaxBytes) : 0,
        preferredReadReplica,
        response: errorCode === KAFKA_ERROR.NONE ? undefined : { errorCode },
      }
    })
    return { asked, reads }
  })
  await readAll(
    session,
    request,
    version,
    topics.flatMap(({ reads }) => reads),
  )
  const responses = topics.map(({ asked, reads }) => ({
    topic: asked.topic,
    topicId: asked.topicId,
    partitions: reads.map(({ ref, partition, response }) => ({
      partitionIndex: partition,
      highWatermark: -1,
      lastStableOffset: response?.highWatermark,
      abortedTransactions: isolation === 'stable' && !response?.errorCode ? [] : null,
      records: [],
      currentLeader: brokers.currentLeader(ref, partition, response?.errorCode ?? KAFKA_ERROR.NONE),
      ...response,
    })),
  }))
  const hasMoved = responses.some(({ partitions }) => partitions.some((each) => each.currentLeader))
  return { responses, nodeEndpoints: hasMoved ? brokers.nodes() : undefined }
})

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

async function readAll(
  session: KafkaClientSession,
  request: Request,
  version: number,
  all: readonly PartitionRead[],
): Promise<void> {
  const readable = all.filter(({ response }) => response === undefined)
  if (readable.length === 0) return
  // Each fetch starts at another partition, so that a busy one cannot starve the rest.
  const start = rotationOf(session).fetches++ % readable.length
  const partitions = [...readable.slice(start), ...readable.slice(0, start)]
  const mayWait = all.every(
    (read) => read.response === undefined && read.preferredReadReplica === undefined,
  )
  const pending = startFetch(session.broker.records, session.context, session.ports.clock, {
    partitions,
    minBytes: request.minBytes,
    maxBytes: Math.max(1, request.maxBytes),
    maxWaitMs: mayWait ? Math.max(0, request.maxWaitMs) : 0,
    // Kafka has no error for lost records.
    skipsGaps: true,
    memory: session.responseCharge,
  })
  const result = await new Promise<readonly FetchedPartition[]>((resolve, reject) => {
    void pending.result.then(resolve)
    session.delay({
      finish: () => pending.finish(),
      cancel() {
        pending.cancel()
        reject(disconnected())
      },
    })
  })
  const servesSome = result.some(({ error }) => error === undefined)
  const stale: StaleRead[] = []
  let bytes = 0
  for (const [index, outcome] of result.entries()) {
    const read = partitions[index] as PartitionRead
    const fetched = servesSome ? withoutStoreError(outcome) : outcome
    const response =
      read.isolation === 'stable' && hasTransactions(fetched.entries)
        ? await responseWithAborts(session, read, fetched, version)
        : responseTo(session, read, fetched, version)
    const size = totalBytes(response.records ?? [])
    // Only the first batch of a response may exceed the client's limit.
    const fits = bytes === 0 || bytes + size <= request.maxBytes
    if (fits) bytes += size
    read.response = withBounds(session, read, fits ? response : { ...response, records: [] })
    if (fits && size > 0 && hasOldEpoch(session, read))
      stale.push({
        topicId: read.topicId,
        partition: read.partition,
        offset: read.offset,
        endOffset: endOf(fetched.entries),
      })
  }
  staleFetchesOf(session).onFetch(stale)
}

function hasOldEpoch(
  session: KafkaClientSession,
  { ref, partition, currentLeaderEpoch }: PartitionRead,
): boolean {
  const topic = currentLeaderEpoch < 0 ? undefined : localTopic(session, ref)
  if (topic === undefined || 'errorCode' in topic) return false
  return currentLeaderEpoch < (currentEpoch(topic, partition) ?? 0)
}

/**
 * A partition that waits for the object store has no records for now. At any partition's error,
 * kafkajs would drop the records of the others and rebalance its group.
 */
function withoutStoreError(fetched: FetchedPartition): FetchedPartition {
  return fetched.error?.detail['isOffloaded'] === true ? { ...fetched, error: undefined } : fetched
}

async function responseWithAborts(
  session: KafkaClientSession,
  read: PartitionRead,
  fetched: FetchedPartition,
  version: number,
): Promise<PartitionResponse> {
  try {
    const { entries, aborts } = await session.broker.records.findAborts(
      read.topicId,
      fetched.entries,
    )
    const response = responseTo(session, read, { ...fetched, entries }, version)
    return response.errorCode ? response : { abortedTransactions: aborts, ...response }
  } catch (error) {
    return topicFailure(read.ref, error, 'NOT_LEADER_OR_FOLLOWER')
  }
}

/** A read reports only the end at which it stopped: the high watermark or the last stable offset. */
function withBounds(
  { broker }: KafkaClientSession,
  { topicId: id, partition, isolation }: PartitionRead,
  response: PartitionResponse,
): PartitionResponse {
  const { highWatermark: end, logStartOffset = 0 } = response
  const bounds = end === undefined ? undefined : broker.records.transactionBounds(id, partition)
  if (end === undefined || bounds === undefined) return response
  if (isolation === 'stable')
    return {
      ...response,
      lastStableOffset: end,
      highWatermark: Math.max(end, bounds.highWatermark),
    }
  const lastStableOffset = Math.min(end, Math.max(logStartOffset, bounds.stableOffset))
  return { ...response, lastStableOffset }
}

function responseTo(
  session: KafkaClientSession,
  { ref, partition, currentLeaderEpoch, preferredReadReplica }: PartitionRead,
  { error, entries, highWatermark, logStart: logStartOffset }: FetchedPartition,
  version: number,
): PartitionResponse {
  if (error !== undefined) return topicFailure(ref, error, 'NOT_LEADER_OR_FOLLOWER')
  if (entries.length === 0) return { highWatermark, logStartOffset, preferredReadReplica }
  const batches = withoutEmptyBatches(entries.map(({ batch }) => batch))
  if (version < ZSTD_VERSION && batches.some((batch) => batchCodec(batch) === 'zstd')) {
    return { errorCode: KAFKA_ERROR.UNSUPPORTED_COMPRESSION_TYPE }
  }
  // Segments may have been rolled or compacted while the fetch waited.
  const topic = localTopic(session, ref) ?? { errorCode: KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER }
  if ('errorCode' in topic) return topic
  // The client may already be checking its position with a new leader, see stale-fetches.ts.
  const errorCode = checkRole(session, topic, { partition, currentLeaderEpoch }, 'replica')
  if (errorCode === KAFKA_ERROR.FENCED_LEADER_EPOCH) return { errorCode }
  return { highWatermark, logStartOffset, records: withLeaderEpochs(topic, partition, batches) }
}
