// The consume streams of one connection, keyed by the request id that opened them. Opening may wait
// for a range to load, so a credit grant or a close can arrive before it completes.

import { EastGuardError } from '../../base/errors.ts'
import {
  type BrokerApi,
  type Charge,
  type ClientMemory,
  ConsumeStream,
  type PartitionReader,
  type RequestContext,
  type StreamSink,
  toEastGuardError,
} from '../../broker/api.ts'
import type { Entry } from '../../model/segment/entry.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import {
  type ConsumedPartition,
  type ConsumeRequest,
  consume,
  consumeUncommitted,
} from '../../wire/native/consume.ts'
import { consumeDataHead, consumeEndFrame } from '../../wire/native/consume-data.ts'
import { responseFrame } from '../../wire/native/header.ts'
import { statusOf } from '../../wire/native/redirect.ts'
import { errorFor } from './redirects.ts'
import type { ResponseWriter } from './response-writer.ts'
import { STREAMED_PARTITIONS_MAX, STREAMS_MAX } from './settings.ts'

/** The memory of a stream, and of each of its partitions. */
const STREAM_BYTES = 2048
const PARTITION_BYTES = 512

interface OpenStream {
  stream: ConsumeStream | undefined
  readonly partitions: number
  readonly charge: Charge
  /** Bytes of credit granted before the stream opened. */
  credit: number
}

export class StreamHandler {
  private readonly broker: BrokerApi
  private readonly writer: ResponseWriter
  private readonly context: RequestContext
  private readonly memory: ClientMemory
  private readonly opened = new Map<number, OpenStream>()
  private streamed = 0

  get count(): number {
    return this.opened.size
  }

  constructor(
    broker: BrokerApi,
    writer: ResponseWriter,
    context: RequestContext,
    memory: ClientMemory,
  ) {
    this.memory = memory
    this.broker = broker
    this.writer = writer
    this.context = context
  }

  /** Resolves when the response is queued. */
  async open(
    requestId: number,
    request: ConsumeRequest,
    isolation: Isolation = 'committed',
  ): Promise<void> {
    if (this.opened.has(requestId)) {
      throw new EastGuardError('MALFORMED_REQUEST', `stream ${requestId} is already open`)
    }
    if (this.opened.size >= STREAMS_MAX) {
      throw new EastGuardError('TOO_MANY_REQUESTS', `${STREAMS_MAX} streams are open already`)
    }
    const { length } = request.partitions
    if (this.streamed + length > STREAMED_PARTITIONS_MAX) {
      const message = `${this.streamed} partitions are streamed on this connection and ${length} more were requested; the limit is ${STREAMED_PARTITIONS_MAX}`
      throw new EastGuardError('TOO_MANY_REQUESTS', message, {
        hint: 'close unused streams, or open another connection',
      })
    }
    const charge = this.memory.charge('streams')
    if (!charge.tryAdd(STREAM_BYTES + length * PARTITION_BYTES)) {
      throw new EastGuardError('TOO_MANY_REQUESTS', 'the broker has no memory for more streams', {
        hint: 'close unused consumers, or raise memory_bytes',
      })
    }
    const opened: OpenStream = {
      stream: undefined,
      partitions: length,
      charge,
      credit: request.creditBytes,
    }
    this.opened.set(requestId, opened)
    this.streamed += length
    // A key span selects single batches.
    const acceptsRuns = request.keySpan === undefined
    const cursors = request.partitions.map((position) =>
      this.broker.records.openReader(this.context, { isolation, acceptsRuns, ...position }),
    )
    const partitions = await Promise.all(
      cursors.map((cursor) => partitionStatus(this.context, cursor)),
    )
    // The stream or the connection was closed while a range was loading.
    if (this.opened.get(requestId) !== opened) return
    const message = isolation === 'uncommitted' ? consumeUncommitted : consume
    this.writer.push(responseFrame(message, requestId, { partitions }))
    const live: PartitionReader[] = []
    const indexes: number[] = []
    for (const [index, cursor] of cursors.entries()) {
      if (cursor instanceof EastGuardError || partitions[index]?.error !== undefined) continue
      live.push(cursor)
      indexes.push(index)
    }
    const sink = new FrameSink(this.writer, this.context, this.memory, requestId, indexes)
    const pacer = live.some(({ isSystemTopic }) => isSystemTopic)
      ? undefined
      : this.broker.records.newReadPacer()
    const stream = new ConsumeStream(live, opened.credit, request.keySpan, sink, pacer)
    opened.stream = stream
    stream.start()
  }

  grant(requestId: number, bytes: number): void {
    const opened = this.opened.get(requestId)
    if (opened === undefined) return
    if (opened.stream === undefined) opened.credit += bytes
    else opened.stream.grant(bytes)
  }

  close(requestId: number): void {
    const opened = this.opened.get(requestId)
    if (opened === undefined) return
    this.opened.delete(requestId)
    this.streamed -= opened.partitions
    opened.stream?.close()
    opened.charge.release()
  }

  onDrained(): void {
    for (const [requestId, opened] of Array.from(this.opened)) {
      if (this.writer.blocked) return
      // Move the stream to the back, so that a busy one cannot starve the others.
      this.opened.delete(requestId)
      this.opened.set(requestId, opened)
      opened.stream?.resume()
    }
  }

  closeAll(): void {
    for (const requestId of Array.from(this.opened.keys())) this.close(requestId)
  }
}

async function partitionStatus(
  context: RequestContext,
  cursor: PartitionReader | EastGuardError,
): Promise<ConsumedPartition> {
  if (cursor instanceof EastGuardError) {
    return { ...statusOf(errorFor(context, cursor)), highWatermark: -1, logStart: -1 }
  }
  try {
    const highWatermark = await cursor.highWatermark()
    const { logStart } = cursor
    const outside = cursor.offsetError() !== undefined
    return { error: outside ? 'OFFSET_OUT_OF_RANGE' : undefined, highWatermark, logStart }
  } catch (error) {
    return {
      ...statusOf(errorFor(context, toEastGuardError(error))),
      highWatermark: -1,
      logStart: -1,
    }
  }
}

/** Encodes stream data as frames: a header, then the batches without copying. */
class FrameSink implements StreamSink {
  readonly memory: Charge
  private readonly writer: ResponseWriter
  private readonly context: RequestContext
  private readonly requestId: number
  /** Maps a partition's index in the stream to its index in the request. */
  private readonly indexes: readonly number[]

  constructor(
    writer: ResponseWriter,
    context: RequestContext,
    memory: ClientMemory,
    requestId: number,
    indexes: readonly number[],
  ) {
    this.memory = memory.charge('responses')
    this.writer = writer
    this.context = context
    this.requestId = requestId
    this.indexes = indexes
  }

  get isBlocked(): boolean {
    return this.writer.blocked
  }

  push(
    index: number,
    highWatermark: number,
    logStart: number,
    nextOffset: number,
    entries: readonly Entry[],
  ): void {
    let bytes = 0
    for (const entry of entries) bytes += entry.batch.length
    const slot = this.indexes[index] as number
    const { requestId, writer } = this
    writer.push(
      consumeDataHead(requestId, undefined, slot, highWatermark, logStart, nextOffset, bytes),
    )
    for (const entry of entries) writer.push(entry.batch)
    this.flushIfFull()
  }

  ended(index: number, error: EastGuardError): void {
    const slot = this.indexes[index] as number
    const { nextOffset } = error.detail
    const next = typeof nextOffset === 'number' ? nextOffset : -1
    this.writer.push(
      consumeEndFrame(this.requestId, slot, next, statusOf(errorFor(this.context, error))),
    )
    this.flushIfFull()
  }

  /** Flushes early, because buffered data causes no back-pressure. */
  private flushIfFull(): void {
    if (!this.writer.blocked && this.writer.waitingBytes >= WAITING_BYTES_MAX) this.writer.flush()
  }
}

const WAITING_BYTES_MAX = 1024 * 1024
