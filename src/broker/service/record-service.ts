// Implements RecordsApi. Partitions that are stored elsewhere get a redirect, or are read and
// written through other brokers if the RequestContext asks for that.

import { toHex } from '../../base/bytes.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { nextTurn } from '../../base/timing.ts'
import { segmentAt } from '../../core/metadata/lookup.ts'
import { isTransactional } from '../../model/batch/header.ts'
import { ID_BYTES } from '../../model/id-bytes.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import { redirectIn, redirects } from '../../model/topic/redirect.ts'
import type { OffsetQuery, RecordsApi } from '../api/records.ts'
import type { RequestContext } from '../api/request-context.ts'
import { toEastGuardError } from '../common/errors.ts'
import { isUp, type PeerInfo } from '../common/options.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import { Forwarder } from '../forwarding/forwarder.ts'
import { Connections } from '../forwarding/ordered/connections.ts'
import { OrderedReads } from '../forwarding/ordered/ordered-reads.ts'
import { OrderedWrites } from '../forwarding/ordered/ordered-writes.ts'
import type { OrderedDeps } from '../forwarding/ordered/types.ts'
import { ProducerPool } from '../forwarding/producer-pool.ts'
import { serveRecords } from '../forwarding/record-handlers.ts'
import { findRemoteOffset } from '../forwarding/remote-offsets.ts'
import { RemoteTails } from '../forwarding/remote-tails.ts'
import { RoutedReader } from '../forwarding/routed-reader.ts'
import type { Router } from '../forwarding/router.ts'
import type { MemoryBudget } from '../memory/budget.ts'
import { disconnected } from '../memory/client-memory.ts'
import type { ProduceQueueBudget } from '../range/produce-queue.ts'
import type { RangeWorkMeter } from '../range/range-work-meter.ts'
import { endOf, type OutcomeSource, withAborts } from '../read/committed.ts'
import { FileReads, newReadAccount, type ReadAccount } from '../read/file-reads.ts'
import { ReadDelay } from '../read/read-delay.ts'
import type { FoundOffset } from '../read/time-search.ts'
import type { Uses } from '../rpc/service-parts.ts'
import type { LocalPartitions } from './local-partitions.ts'
import type { ProducerIds } from './producer-ids.ts'

interface Dependencies extends Uses<'options' | 'ports' | 'metadata' | 'store' | 'runtimes'> {
  readonly partitions: LocalPartitions
  readonly produceBudget: ProduceQueueBudget
  readonly work: RangeWorkMeter
  readonly router: Router
  readonly producerIds: ProducerIds
  readonly outcomes: OutcomeSource
  readonly reads: FileReads
  readonly memory: MemoryBudget
  readonly scope: Scope
}

export function recordsApi(deps: Dependencies): RecordsApi {
  const { partitions, store, router, producerIds, work } = deps
  const forwarder = new Forwarder(router, new ProducerPool(() => producerIds.allocate()))
  const connections = new Connections()
  const writes = new OrderedWrites(orderedDeps(deps), connections)
  const reads = new OrderedReads(orderedDeps(deps), connections)
  const readDelay = new ReadDelay({
    ...deps.ports,
    work,
    limitMs: deps.options.readDelayMsMax ?? 0,
  })
  const records: RecordsApi = {
    produce(context, request) {
      countBatch(deps, context, request)
      if (context.routing === undefined) return partitions.produce(request)
      // `reads` identifies the connection even if the context was copied.
      if (context.routing !== 'forward') return writes.produce(context.reads, request)
      const { topicIdBytes, topicIdAt, partition, sink, slot } = request
      const topicId = toHex(topicIdBytes.subarray(topicIdAt, topicIdAt + ID_BYTES)) as TopicId
      const ref = partitions.cursor(topicId, partition, 0, context.reads)
      if (ref instanceof EastGuardError) return sink.refused(slot, ref.code, ref.message)
      forwarder.produce(context.reads, ref, request)
    },
    produceDenial: () => undefined,
    keepOrder(context, input) {
      work.onKafkaConnection(context.reads)
      connections.open(context.reads, input)
    },
    beginFetch: (context, positions) => reads.begin(context.reads, positions),
    endFetch: (context, spans) => reads.end(context.reads, spans),
    isCongested: () => deps.produceBudget.isCongested,
    chargeQuota: () => 0,
    commit: () => store.commit(),
    allocateProducerId: () => producerIds.allocate(),
    producers: (_context, topicId, partition) => partitions.producers(topicId, partition),
    newReadPacer: () => readDelay.newPacer(),
    observeFetch: () => work.endRequest(),
    ...readCalls(deps, connections),
    ...transactionCalls(deps),
  }
  serveRecords(router.calls, records, router.clock)
  return records
}

function countBatch(
  { work, runtimes }: Dependencies,
  { routing }: RequestContext,
  { topicIdBytes, topicIdAt, partition, batch, continuesRequest = false }: ProduceRequest,
): void {
  // A batch that is always forwarded is not attributed to its range, because its client would stay
  // on this broker even if the leadership moved.
  const runtime = routing === 'forward' ? undefined : runtimes.find(topicIdBytes, topicIdAt)
  work.onBatch(runtime, partition, batch.length, continuesRequest)
}

function orderedDeps(deps: Dependencies): OrderedDeps {
  const { partitions, store, router, options } = deps
  const { links } = options
  // A broker that is down but still connected may resume, and then passes on what it holds.
  const mayHoldBatches = (peer: PeerInfo): boolean =>
    isUp(peer) || (peer.state !== 'left' && router.calls.isConnected(peer.nodeId))
  return {
    clock: router.clock,
    calls: router.calls,
    leaders: router.leaders,
    runtimes: deps.runtimes,
    metadata: deps.metadata,
    kafkaPeers: () =>
      options.others().flatMap((peer) => (peer.kafka && mayHoldBatches(peer) ? [peer.nodeId] : [])),
    hasBrokenLink: () => links.isExcludedForLink(options.nodeId),
    isStale: (topicId) => options.isShardStale(deps.metadata.shardOf(topicId)),
    isUnreachable: (peer) =>
      links.isExcludedForLink(peer) && links.unreachableFrom(options.nodeId).has(peer),
    scope: deps.scope,
    produceLocally: (request) => partitions.produce(request),
    commit: () => {
      if (!deps.scope.stopped) store.commit()
    },
  }
}

function readCalls(
  { partitions, router, reads, memory }: Dependencies,
  connections: Connections,
): Pick<RecordsApi, 'openReader' | 'setReadState' | 'findOffsets'> {
  const budget = new FileReads(memory.limits.fileReadBytes)
  const remote = { router, budget, tails: new RemoteTails(router), timedOutAt: new WeakMap() }
  const accountOf = separateAccounts()
  const seekAccountOf = separateAccounts()
  return {
    openReader(context, { topicId, partition, offset, isolation = 'committed', acceptsRuns }) {
      const cursor = partitions.cursor(topicId, partition, offset, context.reads, isolation)
      if (cursor instanceof EastGuardError) return cursor
      cursor.acceptsRuns = acceptsRuns === true
      if (context.routing === undefined) return cursor
      return new RoutedReader(remote, cursor, accountOf(context))
    },
    setReadState(context, state) {
      reads.setState(context.reads, state)
      // Seeks are not paused while the client has unsent responses, because they add little to
      // those.
      if (state === 'closed') partitions.seeks.setState(seekAccountOf(context), state)
      if (state === 'closed') connections.close(context.reads)
      if (context.routing !== undefined) budget.setState(accountOf(context), state)
    },
    async findOffsets(context, queries) {
      const search = partitions.timeSearch()
      const find = async (query: OffsetQuery): Promise<FoundOffset | EastGuardError> => {
        const { topicId, partition, at, isolation } = query
        const result = await partitions
          .findOffset(
            topicId,
            partition,
            at,
            seekAccountOf(context),
            query.fromSegment,
            search,
            isolation,
          )
          .catch(toEastGuardError)
        const isElsewhere = result instanceof EastGuardError && redirects(result.code)
        if (context.routing === undefined || !isElsewhere) return result
        const ref = partitions.cursor(topicId, partition, 0, undefined, isolation)
        if (ref instanceof EastGuardError) return ref
        const fromSegment = Math.max(query.fromSegment ?? 0, redirectIn(result).segment)
        return await findRemoteOffset(router, ref, { ...query, fromSegment }).catch(
          toEastGuardError,
        )
      }
      const found: (FoundOffset | EastGuardError)[] = []
      for (let at = 0; at < queries.length; at += REQUEST_PARTITIONS_MAX) {
        if (at > 0) await nextTurn(router.clock)
        if (context.reads.closed) throw disconnected()
        found.push(...(await eachOnce(queries.slice(at, at + REQUEST_PARTITIONS_MAX), find)))
      }
      return found
    },
  }
}

function transactionCalls({
  runtimes,
  outcomes,
}: Dependencies): Pick<RecordsApi, 'transactionBounds' | 'findAborts'> {
  return {
    transactionBounds(topicId, partition) {
      const runtime = runtimes.get(topicId)
      if (runtime === undefined) return undefined
      const state = runtime.replicaOf(partition)?.state
      if (state === undefined) {
        const open = segmentAt(runtime.topic, partition, Number.MAX_SAFE_INTEGER)
        return { stableOffset: -1, highWatermark: open?.firstOffset ?? 0 }
      }
      if (state.transactionsOf(partition) === undefined) return undefined
      const highWatermark = state.committedOffset(partition)
      return { stableOffset: state.stableOffset(partition), highWatermark }
    },
    async findAborts(topicId, entries) {
      const runtime = runtimes.get(topicId)
      if (runtime === undefined) throw new EastGuardError('UNKNOWN_TOPIC', 'the topic was deleted')
      const first = entries.find(({ batch }) => isTransactional(batch))
      if (first === undefined) return { entries, aborts: [] }
      const { partition, baseOffset } = first
      return withAborts(
        entries,
        await outcomes.find({ runtime, partition }, baseOffset, endOf(entries)),
      )
    },
  }
}

/** A repeated query is answered once. */
function eachOnce<T>(
  queries: readonly OffsetQuery[],
  find: (query: OffsetQuery) => Promise<T>,
): Promise<T[]> {
  const results = new Map<string, Promise<T>>()
  return Promise.all(
    queries.map((query) => {
      const key = `${query.topicId}/${query.partition}/${query.at}/${query.fromSegment}/${query.isolation}`
      return getOrAdd(results, key, () => find(query))
    }),
  )
}

/**
 * Returns a function that gives each caller a second read account, for use with a separate
 * FileReads budget.
 */
function separateAccounts(): (context: RequestContext) => ReadAccount {
  const accounts = new WeakMap<ReadAccount, ReadAccount>()
  return ({ reads }) => {
    return getOrAdd(accounts, reads, () => newReadAccount())
  }
}
