// Serves the record calls of other brokers. Their contexts use redirects, so nothing is forwarded
// a second time.

import { fromHex } from '../../base/bytes.ts'
import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { maxTimestamp } from '../../model/batch/header.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import { type AppendResult, collectResults } from '../api/append.ts'
import type { ReadPosition, RecordsApi } from '../api/records.ts'
import { type RequestContext, requestContext } from '../api/request-context.ts'
import type { TransactionalWrite } from '../common/sinks.ts'
import type { PartitionReader } from '../read/partition-reader.ts'
import type { FoundOffset } from '../read/time-search.ts'
import type { PeerCalls } from '../rpc/peer-calls.ts'
import {
  FIND_OFFSET,
  PRODUCE,
  PRODUCE_EACH,
  PRODUCE_SEQUENCED,
  type ProduceCall,
  type ProduceOutcome,
  type ProduceReply,
  READ,
  WAIT,
} from './record-methods.ts'

export function serveRecords(calls: PeerCalls, records: RecordsApi, clock: Clock): void {
  const contexts = new Map<NodeId, RequestContext>()
  const contextOf = (node: NodeId): RequestContext => {
    return getOrAdd(contexts, node, () => requestContext())
  }
  const open = async (from: NodeId, position: ReadPosition): Promise<PartitionReader> => {
    const reader = orThrow(records.openReader(contextOf(from), position))
    await reader.highWatermark()
    return reader
  }
  calls.register(READ, async (request, { from }) => {
    const reader = await open(from, request)
    orThrow(reader.offsetError())
    // At the log end, `next` reads nothing but fails if this replica is stale or has moved.
    if (request.maxBytes === 0) reader.seek(reader.committedEnd())
    const entries = await reader.next(request.maxBytes)
    return { end: reader.committedEnd(), entries }
  })
  calls.register(WAIT, async (position, { from, timeoutMs }) => {
    const reader = await open(from, position)
    if (reader.committedEnd() <= position.offset) await nextChange(reader, clock, timeoutMs / 2)
    return reader.committedEnd()
  })
  calls.register(FIND_OFFSET, async (query, { from }) => {
    const [found] = await records.findOffsets(contextOf(from), [query])
    return orThrow(found) as FoundOffset
  })
  calls.register(PRODUCE, (call, { from, timeoutMs }) =>
    produce(records, contextOf(from), call, { timeoutMs }).then(produceReply),
  )
  calls.register(PRODUCE_EACH, (call, { from, timeoutMs }) =>
    produceEach(records, contextOf(from), call, { timeoutMs }),
  )
  calls.register(PRODUCE_SEQUENCED, ({ call, ...producer }, { from, timeoutMs }) =>
    produceEach(records, contextOf(from), call, { timeoutMs, ...producer }),
  )
}

interface ProduceOptions {
  readonly timeoutMs: number
  readonly isOrderedByArrival?: boolean
  readonly transaction?: TransactionalWrite | undefined
  readonly allowsAnyFirstSequence?: boolean
}

async function produceEach(
  records: RecordsApi,
  context: RequestContext,
  call: ProduceCall,
  options: ProduceOptions,
): Promise<ProduceOutcome[]> {
  const results = await produce(records, context, call, { isOrderedByArrival: true, ...options })
  return call.batches.map(({ batch }, i) => outcomeOf(results[i] as AppendResult, batch))
}

function produce(
  records: RecordsApi,
  context: RequestContext,
  { topicId, partition, acks, batches }: ProduceCall,
  {
    timeoutMs,
    isOrderedByArrival = false,
    transaction,
    allowsAnyFirstSequence = false,
  }: ProduceOptions,
): Promise<AppendResult[]> {
  const { sink: collector, done } = collectResults(batches.length)
  const sink = {
    isOrderedByArrival,
    allowsAnyFirstSequence: (slot: number) => slot === 0 && allowsAnyFirstSequence,
    ...collector,
  }
  const topicIdBytes = fromHex(topicId)
  for (const [slot, { batch, leastKeyHash, greatestKeyHash }] of batches.entries()) {
    const request = {
      topicIdBytes,
      topicIdAt: 0,
      partition,
      batch,
      leastKeyHash,
      greatestKeyHash,
      acks,
      timeoutMs,
      deadline: 0,
      sink,
      slot,
    }
    records.produce(context, transaction ? { transaction, ...request } : request)
  }
  records.commit()
  return done
}

function orThrow<T>(result: T | EastGuardError): T {
  if (result instanceof EastGuardError) throw result
  return result
}

function nextChange(reader: PartitionReader, clock: Clock, waitMs: number): Promise<void> {
  return new Promise((resolve) => {
    const watcher = {
      wake(): void {
        timer.cancel()
        reader.unwatch(watcher)
        resolve()
      },
    }
    const timer = clock.after(waitMs, () => watcher.wake())
    reader.watch(watcher)
  })
}

function produceReply(results: readonly AppendResult[]): ProduceReply {
  const stored: ProduceReply['stored'][number][] = []
  for (const result of results) {
    if (result instanceof EastGuardError) return { stored, error: result }
    stored.push(result)
  }
  return { stored, error: undefined }
}

function outcomeOf(result: AppendResult, batch: Uint8Array): ProduceOutcome {
  return result instanceof EastGuardError
    ? { error: result, baseOffset: -1, logTimeMs: -1, maxTimestamp: -1 }
    : { error: undefined, ...result, maxTimestamp: maxTimestamp(batch) }
}
