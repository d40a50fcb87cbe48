// Reads the partitions that the connection's fetch session has as active. An idle partition that
// becomes active while the request waits joins it.

import { totalLength } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import {
  disconnected,
  endOf,
  type FetchedPartition,
  type FetchPart,
  fetchParts,
  hasTransactions,
  type ReadSpan,
} from '../../../broker/api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import {
  decodeFetch,
  encodeFetched,
  type FetchRequest,
  type PartitionResponse,
} from '../../../wire/kafka/fetch-codec.ts'
import { encodeResponse, type RequestHeader } from '../../../wire/kafka/frame.ts'
import { FETCH } from '../../../wire/kafka/messages/fetch.ts'
import { Brokers } from '../brokers.ts'
import { costOf } from '../costs.ts'
import { currentEpoch } from '../epochs.ts'
import type { Failure } from '../errors.ts'
import { delayFetch } from '../fetch-delay.ts'
import type { PartitionRead } from '../fetch-partition.ts'
import { type Planning, planFetch } from '../fetch-plan.ts'
import { listResponses, readResponse, withoutRecords } from '../fetch-response.ts'
import { type Handler, type KafkaClientSession, replyWith } from '../handler.ts'
import { staleFetchesOf } from '../stale-fetches.ts'
import { localTopic } from '../topics.ts'

type Aborts = PartitionResponse['abortedTransactions']

export const fetchRecords: Handler<FetchRequest> = {
  api: FETCH,
  cost: costOf(FETCH),
  decode: decodeFetch,
  run(request, session, header, reply) {
    const errorCode = session.fetches.begin(request, header.version)
    if (errorCode !== KAFKA_ERROR.NONE) reply.send(encodeResponse(FETCH, header, { errorCode }))
    else replyWith(reply, new FetchCall(request, session, header).run())
  },
}

class FetchCall implements Planning {
  readonly session: KafkaClientSession
  readonly brokers: Brokers
  readonly version: number
  readonly rack: string
  private readonly request: FetchRequest
  private readonly header: RequestHeader
  /** In the order of the results. */
  private reads: PartitionRead[] = []

  constructor(request: FetchRequest, session: KafkaClientSession, header: RequestHeader) {
    this.request = request
    this.session = session
    this.header = header
    this.brokers = new Brokers(session)
    this.version = header.version
    this.rack = request.rackId
  }

  async run(): Promise<readonly Uint8Array[]> {
    const { session } = this
    const { fetches } = session
    const planned = planFetch(this)
    if (planned !== undefined) await planned
    if (session.memory.isClosed) throw disconnected()
    const mayWait = fetches.active.every((read) => read.response === undefined && read.getsRecords)
    const refused = mayWait ? 0 : fetches.active.filter(({ response }) => response).length
    if (refused < fetches.partitionCount) {
      const waitMsMax = session.client.overlapsFetches ? await this.holdBack() : Infinity
      const waitMs = mayWait ? Math.min(this.request.maxWaitMs, waitMsMax) : 0
      // Only a partition that was read to its end keeps its plan.
      const mayDelay = planned === undefined && this.request.minBytes > 0
      const delayed = mayDelay ? delayFetch(session, waitMs) : undefined
      const results = await this.poll(delayed === undefined ? waitMs : await delayed)
      const aborts = this.needsAborts(results) ? await this.findAborts(results) : undefined
      this.answerAll(results, aborts)
    }
    const parts = this.encode()
    fetches.end()
    return parts
  }

  /** Marks the partitions that another broker may be delivering. Returns the limit of the wait. */
  private async holdBack(): Promise<number> {
    const { broker, context, fetches } = this.session
    const reads: PartitionRead[] = []
    for (const topic of fetches.topics.values())
      for (const read of topic.reads.values()) if (read.response === undefined) reads.push(read)
    const { held, waitMsMax } = await broker.records.beginFetch(context, reads)
    if (held.size === 0) return waitMsMax
    for (const read of reads) {
      read.isHeld = held.has(read)
      if (read.isHeld) read.wake()
    }
    return waitMsMax
  }

  private poll(maxWaitMs: number): Promise<FetchedPartition[]> {
    const { session } = this
    const { broker, ports, fetches } = session
    const { minBytes, maxBytes } = this.request
    if (session.memory.isClosed) throw disconnected()
    this.reads = fetches.unansweredInOrder()
    const parts = this.reads.map((read) => this.partOf(read))
    const limits = {
      minBytes: Math.min(minBytes, maxBytes),
      maxBytes: Math.max(1, maxBytes),
      maxWaitMs: Math.max(0, maxWaitMs),
      // Kafka has no error for lost records.
      skipsGaps: true,
      isRotated: true,
      memory: session.responseCharge,
    }
    return new Promise((resolve, reject) => {
      const fetch = fetchParts(broker.records, ports.clock, parts, limits, (results) => {
        fetches.onActive = undefined
        resolve(results)
      })
      fetches.onActive = (read) => {
        this.reads.push(read)
        fetch.add(this.partOf(read))
      }
      fetch.start()
      session.delay({
        isFetch: true,
        finish: () => fetch.finish(),
        cancel() {
          fetch.cancel()
          reject(disconnected())
        },
      })
    })
  }

  private partOf(read: PartitionRead): FetchPart {
    const { broker, context } = this.session
    const cursor = read.reader ?? broker.records.openReader(context, read)
    if (!(cursor instanceof EastGuardError)) read.reader = cursor
    return { cursor, maxBytes: read.maxBytes }
  }

  private needsAborts(results: readonly FetchedPartition[]): boolean {
    const isStable = this.session.fetches.isolation === 'stable'
    return isStable && results.some(({ entries }) => hasTransactions(entries))
  }

  /** Shortens the results whose aborts are not all known, and fails those for which none are. */
  private async findAborts(results: FetchedPartition[]): Promise<Aborts[]> {
    const { records } = this.session.broker
    const found: Aborts[] = []
    for (const [i, fetched] of results.entries()) {
      if (!hasTransactions(fetched.entries)) continue
      try {
        const { topicId } = this.reads[i] as PartitionRead
        const { entries, aborts } = await records.findAborts(topicId, fetched.entries)
        results[i] = { ...fetched, entries }
        found[i] = aborts
      } catch (error) {
        if (!(error instanceof EastGuardError)) throw error
        results[i] = { ...fetched, error }
      }
    }
    return found
  }

  private answerAll(results: readonly FetchedPartition[], aborts: Aborts[] | undefined): void {
    const { session, reads } = this
    const { fetches } = session
    const hasIdle = fetches.active.length < fetches.partitionCount
    const servesSome = hasIdle || results.some(({ error }) => error === undefined)
    const stale: ReadSpan[] = []
    const spans: ReadSpan[] = []
    let bytes = 0
    let batches = 0
    let failed: PartitionRead | undefined
    let topic: TopicView | Failure | undefined
    for (let i = 0; i < results.length; i++) {
      const read = reads[i] as PartitionRead
      const result = results[i] as FetchedPartition
      if (read.topic !== reads[i - 1]?.topic) topic = localTopic(session, read.topic.ref)
      const fetched = servesSome ? withoutStoreError(result) : result
      const response = readResponse(session, this.version, read, topic, fetched, aborts?.[i])
      const size = totalLength(response.records)
      // Only the first batch of a response may exceed the client's limit.
      const fits = bytes === 0 || bytes + size <= this.request.maxBytes
      read.response = fits ? response : withoutRecords(response)
      if (topic !== read.view || !mayBecomeIdle(read, result)) read.reader = undefined
      if (bytes === 0 && response.errorCode !== KAFKA_ERROR.NONE) failed ??= read
      if (!fits || size === 0) continue
      bytes += size
      batches += fetched.entries.length
      session.pacer.onEntries(fetched.entries)
      fetches.moveToBack(read)
      const { topicId, partition, offset } = read
      const span = { topicId, partition, offset, endOffset: endOf(fetched.entries) }
      spans.push(span)
      if (hasOldEpoch(read, topic as TopicView)) stale.push(span)
    }
    // A failure at the front may have used up the time or the bytes of the partitions behind it.
    // Those may have failed as a result, so only the first one moves.
    if (failed !== undefined) fetches.moveToBack(failed)
    session.pacer.onResponse(batches, bytes)
    if (spans.length > 0) session.cutOff.onRecords()
    staleFetchesOf(session).onFetch(stale)
    if (session.client.overlapsFetches) session.broker.records.endFetch(session.context, spans)
  }

  private encode(): Uint8Array[] {
    const { session, header, brokers } = this
    const { id: sessionId, active } = session.fetches
    let hasMoved = false
    for (const read of active) {
      const { response, topic, partition } = read
      const currentLeader =
        response && brokers.currentLeader(topic.ref, partition, response.errorCode)
      if (response === undefined || currentLeader === undefined) continue
      read.response = { ...response, currentLeader }
      hasMoved = true
    }
    const responses = listResponses(session, this.version)
    return hasMoved
      ? encodeResponse(FETCH, header, { sessionId, responses, nodeEndpoints: brokers.nodes() })
      : encodeFetched(header, sessionId, responses)
  }
}

/** Whether the next fetch would have nothing to report unless the partition's reader wakes it. */
function mayBecomeIdle(
  read: PartitionRead,
  { error, highWatermark, isUnread }: FetchedPartition,
): boolean {
  const { reader } = read
  if (reader === undefined || error !== undefined || read.response?.errorCode !== KAFKA_ERROR.NONE)
    return false
  if (isUnread === true || read.isMisdirected || reader.offset !== highWatermark) return false
  try {
    // A commit since the read has woken nobody.
    return reader.committedEnd() === highWatermark
  } catch (failure) {
    if (!(failure instanceof EastGuardError)) throw failure
    return false
  }
}

function hasOldEpoch({ partition, currentLeaderEpoch }: PartitionRead, topic: TopicView): boolean {
  return currentLeaderEpoch >= 0 && currentLeaderEpoch < (currentEpoch(topic, partition) ?? 0)
}

/**
 * A partition that waits for the object store has no records for now. At any partition's error,
 * kafkajs would drop the records of the others and rebalance its group.
 */
function withoutStoreError(fetched: FetchedPartition): FetchedPartition {
  return fetched.error?.detail['isOffloaded'] === true ? { ...fetched, error: undefined } : fetched
}
