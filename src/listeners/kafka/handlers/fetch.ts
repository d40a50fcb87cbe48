// Fetch without sessions: the session id is always 0, so clients send every partition each time.

import { totalLength } from '../../../base/bytes.ts'
import {
  disconnected,
  endOf,
  type FetchedPartition,
  hasTransactions,
  type ReadSpan,
  startFetch,
} from '../../../broker/api.ts'
import { batchCodec } from '../../../model/batch/header.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { FETCH } from '../../../wire/kafka/messages/fetch.ts'
import type { RequestOf } from '../../../wire/kafka/schema.ts'
import { Brokers } from '../brokers.ts'
import { currentEpoch } from '../epochs.ts'
import { type PartitionRead, type PartitionResponse, planFetch } from '../fetch-plan.ts'
import { withLeaderEpochs, withoutEmptyBatches } from '../fetched-batches.ts'
import { type Handler, handler, type KafkaClientSession, perSession } from '../handler.ts'
import { isolationOf } from '../isolation.ts'
import { traitsByFetch } from '../known-clients.ts'
import { checkRole } from '../leader-check.ts'
import { staleFetchesOf } from '../stale-fetches.ts'
import { localTopic, topicFailure } from '../topics.ts'

type Request = RequestOf<typeof FETCH>

const ZSTD_VERSION = 10

const rotationOf = perSession(() => ({ fetches: 0 }))

export const fetchRecords: Handler = handler(FETCH, async (request, session, { version }) => {
  if (request.sessionId !== 0 && request.sessionEpoch > 0)
    return { errorCode: KAFKA_ERROR.FETCH_SESSION_ID_NOT_FOUND }
  const brokers = new Brokers(session)
  const isolation = isolationOf(request)
  const topics = await planFetch(session, brokers, request, version)
  const all = topics.flatMap(({ reads }) => reads)
  await readAll(session, request, version, all)
  const isListed = ({ isHeld, currentLeaderEpoch }: PartitionRead): boolean =>
    !isHeld ||
    all.length === 1 ||
    !traitsByFetch(session.client, version, currentLeaderEpoch).reservesListedPartitions
  const responses = topics.map(({ asked, reads }) => ({
    topic: asked.topic,
    topicId: asked.topicId,
    partitions: reads.filter(isListed).map(({ ref, partition, response }) => ({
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

async function readAll(
  session: KafkaClientSession,
  request: Request,
  version: number,
  all: readonly PartitionRead[],
): Promise<void> {
  const readable = all.filter(({ response }) => response === undefined)
  if (readable.length === 0) return
  // Each fetch starts at another partition, so that a busy one cannot starve the rest. The extra
  // step after each round keeps a client's own rotation from cancelling this one.
  const fetches = rotationOf(session).fetches++
  const start = (fetches + Math.floor(fetches / readable.length)) % readable.length
  const partitions = [...readable.slice(start), ...readable.slice(0, start)]
  const mayWait = all.every((read) => read.response === undefined && read.maxBytes > 0)
  const result = await poll(
    session,
    partitions,
    request,
    mayWait ? Math.max(0, request.maxWaitMs) : 0,
  )
  const servesSome = result.some(({ error }) => error === undefined)
  const stale: ReadSpan[] = []
  const spans: ReadSpan[] = []
  let bytes = 0
  for (const [index, outcome] of result.entries()) {
    const read = partitions[index] as PartitionRead
    const fetched = servesSome ? withoutStoreError(outcome) : outcome
    const response =
      read.isolation === 'stable' && hasTransactions(fetched.entries)
        ? await responseWithAborts(session, read, fetched, version)
        : responseTo(session, read, fetched, version)
    const size = totalLength(response.records ?? [])
    // Only the first batch of a response may exceed the client's limit.
    const fits = bytes === 0 || bytes + size <= request.maxBytes
    if (fits) bytes += size
    read.response = withBounds(session, read, fits ? response : { ...response, records: [] })
    if (!fits || size === 0) continue
    const { partition, offset } = read
    const span = { topicId: read.topicId, partition, offset, endOffset: endOf(fetched.entries) }
    spans.push(span)
    if (hasOldEpoch(session, read)) stale.push(span)
  }
  if (spans.length > 0) session.cutOff.onRecords()
  staleFetchesOf(session).onFetch(stale)
  if (session.client.overlapsFetches) session.broker.records.endFetch(session.context, spans)
}

async function poll(
  session: KafkaClientSession,
  reads: readonly PartitionRead[],
  { minBytes, maxBytes }: Request,
  maxWaitMs: number,
): Promise<readonly FetchedPartition[]> {
  const { broker, context, ports } = session
  const limits = session.client.overlapsFetches
    ? await broker.records.beginFetch(context, reads)
    : undefined
  const held = limits?.held
  if (held !== undefined) for (const read of reads) read.isHeld = held.has(read)
  const holdsSome = held !== undefined && held.size > 0
  const pending = startFetch(broker.records, context, ports.clock, {
    partitions: holdsSome
      ? reads.map((read) => (read.isHeld ? { ...read, maxBytes: 0 } : read))
      : reads,
    minBytes: Math.min(minBytes, maxBytes),
    maxBytes: Math.max(1, maxBytes),
    maxWaitMs: Math.min(maxWaitMs, limits?.waitMsMax ?? Infinity),
    // Kafka has no error for lost records.
    skipsGaps: true,
    isRotated: true,
    memory: session.responseCharge,
  })
  return await new Promise((resolve, reject) => {
    void pending.result.then(resolve)
    session.delay({
      isFetch: true,
      finish: () => pending.finish(),
      cancel() {
        pending.cancel()
        reject(disconnected())
      },
    })
  })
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
  { ref, partition, currentLeaderEpoch, preferredReadReplica, divergingEpoch }: PartitionRead,
  { error, entries, highWatermark, logStart: logStartOffset }: FetchedPartition,
  version: number,
): PartitionResponse {
  if (error !== undefined) return topicFailure(ref, error, 'NOT_LEADER_OR_FOLLOWER')
  if (entries.length === 0)
    return { highWatermark, logStartOffset, preferredReadReplica, divergingEpoch }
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
