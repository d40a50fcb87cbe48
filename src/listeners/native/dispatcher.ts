// Runs the requests of one native connection after its hello and login, and counts those in flight.
// Requests start in arrival order, so while one waits for memory, no further one is read.

import { AssertionFailed, assert } from '../../base/assert.ts'
import { allocBytes } from '../../base/slab.ts'
import {
  type BrokerApi,
  type ClientMemory,
  isHeavy,
  outdatedChange,
  type RequestContext,
  startFetch,
  toEastGuardError,
} from '../../broker/api.ts'
import { CHANGE_REFUSAL_MS, CHANGE_STALL_MS } from '../../model/limits.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import { consume, consumeCredit } from '../../wire/native/consume.ts'
import { fetch } from '../../wire/native/fetch.ts'
import {
  errorFrame,
  operationOf,
  readRequest,
  requestIdOf,
  responseFrame,
} from '../../wire/native/header.ts'
import { OPERATION, ORDERED_CHANGES, operationName } from '../../wire/native/operations.ts'
import { produceProgress } from '../../wire/native/records.ts'
import { frameMemory } from '../common/request-reader.ts'
import { costOf, requestMemory } from './costs.ts'
import { FetchHandler } from './fetch-handler.ts'
import type { Call } from './handlers/handler.ts'
import { ProduceHandler } from './produce-handler.ts'
import { errorFor } from './redirects.ts'
import { handlerOf } from './requests.ts'
import type { ResponseWriter } from './response-writer.ts'
import { StreamHandler } from './stream-handler.ts'

export interface DispatcherHost {
  readonly broker: BrokerApi
  readonly ports: { readonly clock: Clock; readonly log: Log }
  readonly context: RequestContext
  readonly memory: ClientMemory
  readonly writer: ResponseWriter
  /** Changes the charge for received frames. */
  adjustReceived(bytes: number): void
  /** A request has ended, or has stopped waiting for memory. */
  onProgress(): void
}

export class Dispatcher {
  readonly streams: StreamHandler
  readonly fetches: FetchHandler
  inFlight = 0
  /** Includes the largest possible response of each fetch. */
  inFlightBytes = 0
  awaitsMemory = false
  private readonly host: DispatcherHost
  private readonly produces: ProduceHandler
  private isStopped = false
  /** Infinity while the connection is read. */
  private pausedAtMs = Number.POSITIVE_INFINITY
  private refusesChangesUntilMs = Number.NEGATIVE_INFINITY

  constructor(host: DispatcherHost) {
    const { broker, writer, context, memory } = host
    this.host = host
    this.streams = new StreamHandler(broker, writer, context, memory)
    this.fetches = new FetchHandler(writer)
    this.produces = new ProduceHandler(
      broker,
      writer,
      context,
      (batches, bytes) => this.onStarted(batches, bytes),
      (bytes) => this.onEnded(bytes),
    )
  }

  /** The part of `inFlight` that gets no response: the batches with acks=0. */
  get withoutResponse(): number {
    return this.produces.withoutResponse
  }

  produce(frame: Uint8Array): void {
    this.produces.handle(frame)
  }

  /** Takes a known operation other than PRODUCE. Throws if the request is refused unread. */
  dispatch(frame: Uint8Array): void {
    const operation = operationOf(frame)
    const requestId = requestIdOf(frame)
    if (operation === OPERATION.CONSUME_CREDIT)
      this.streams.grant(requestId, readRequest(consumeCredit, frame).bytes)
    else if (operation === OPERATION.CONSUME_CLOSE) this.streams.close(requestId)
    else if (operation === OPERATION.PRODUCE_PROGRESS) {
      const stored = this.produces.storedOf(readRequest(produceProgress, frame).requestId)
      this.host.writer.push(responseFrame(produceProgress, requestId, { stored }))
    } else this.admit(detachedFrame(frame))
  }

  /** Tracks an asynchronous request as in flight. `work` writes the response. */
  run(frame: Uint8Array, work: () => Promise<void>): void {
    const bytes = frameMemory(frame.length)
    this.onStarted(1, bytes)
    work()
      .catch((error: unknown) => this.onFailed(frame, error))
      .finally(() => this.onEnded(bytes))
      .catch(crash)
  }

  /** During a long pause in reading, the client may have given up a change and made later ones. */
  onPaused(isPaused: boolean): void {
    const nowMs = this.host.ports.clock.monotonic()
    if (nowMs - this.pausedAtMs >= CHANGE_STALL_MS)
      this.refusesChangesUntilMs = nowMs + CHANGE_REFUSAL_MS
    this.pausedAtMs = isPaused ? nowMs : Number.POSITIVE_INFINITY
  }

  private mayBeOutdated(): boolean {
    const nowMs = this.host.ports.clock.monotonic()
    return nowMs - this.pausedAtMs >= CHANGE_STALL_MS || nowMs < this.refusesChangesUntilMs
  }

  /** Ends streams and long polls. A request that is waiting for memory will not start. */
  stop(): void {
    this.isStopped = true
    this.streams.closeAll()
    this.fetches.finish()
  }

  private admit(frame: Uint8Array): void {
    const { broker: api, context, memory } = this.host
    const cost = costOf(operationOf(frame), frame.length)
    const bytes = requestMemory(cost, frame.length)
    const charge = memory.charge(memory.poolFor(bytes, cost.isPoll))
    const responseCharge = memory.charge('responses')
    this.run(frame, async () => {
      this.inFlightBytes += bytes
      try {
        const call = { api, context, memory, cost, responseCharge }
        if (!isHeavy(bytes) && charge.tryAdd(bytes)) return await this.start(call, frame)
        this.awaitsMemory = true
        if (!(await charge.add(bytes))) return
        await memory.inTurn(bytes, () => {
          this.awaitsMemory = false
          // The next frames are read in a later microtask, after this request has started.
          this.host.onProgress()
          return this.isStopped ? undefined : this.start(call, frame)
        })
      } finally {
        this.inFlightBytes -= bytes
        responseCharge.release()
        charge.release()
      }
    })
  }

  private async start(call: Call, frame: Uint8Array): Promise<void> {
    const operation = operationOf(frame)
    const requestId = requestIdOf(frame)
    if (operation === OPERATION.CONSUME)
      return await this.streams.open(requestId, readRequest(consume, frame))
    if (operation === OPERATION.CONSUME_UNCOMMITTED)
      return await this.streams.open(requestId, readRequest(consume, frame), 'uncommitted')
    if (operation === OPERATION.FETCH) return await this.fetch(call, frame)
    if (ORDERED_CHANGES.has(operation) && this.mayBeOutdated()) throw outdatedChange()
    const handler = handlerOf(operation)
    assert(handler !== undefined, `${operationName(operation)} has no handler`)
    this.host.writer.push(await handler(call, frame))
  }

  private async fetch({ api, context, responseCharge }: Call, frame: Uint8Array): Promise<void> {
    const request = readRequest(fetch, frame)
    const partitions = request.partitions.map((position) => ({ acceptsRuns: true, ...position }))
    const query = { memory: responseCharge, ...request, partitions }
    const pending = startFetch(api.records, context, this.host.ports.clock, query)
    this.inFlightBytes += pending.resultBytesMax
    await this.fetches.respond(requestIdOf(frame), pending)
    this.inFlightBytes -= pending.resultBytesMax
  }

  private onStarted(requests: number, receivedBytes: number): void {
    this.inFlight += requests
    this.inFlightBytes += receivedBytes
    this.host.adjustReceived(receivedBytes)
  }

  private onEnded(receivedBytes: number): void {
    this.inFlight--
    this.inFlightBytes -= receivedBytes
    this.host.adjustReceived(-receivedBytes)
    this.host.onProgress()
  }

  private onFailed(frame: Uint8Array, error: unknown): void {
    if (error instanceof AssertionFailed) throw error
    const operation = operationOf(frame)
    const known = toEastGuardError(error)
    if (known.code === 'INTERNAL')
      this.host.ports.log.error('a request failed with an internal error', {
        operation,
        err: error,
      })
    this.host.writer.push(
      errorFrame(operation, requestIdOf(frame), errorFor(this.host.context, known)),
    )
  }
}

/** A request may wait long, and must not keep the frames alive that arrived with it. */
function detachedFrame(frame: Uint8Array): Uint8Array {
  if (frame.length === frame.buffer.byteLength) return frame
  const copy = allocBytes(frame.length)
  copy.set(frame)
  return copy
}

/** Rethrows a failed assertion outside the promise chain, so that it is not swallowed. */
function crash(error: unknown): void {
  queueMicrotask(() => {
    throw error
  })
}
