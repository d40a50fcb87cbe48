// Sends batches to partition leaders. A lane is one partition's queue plus its routing and retry
// state. Ready lanes are drained in a microtask, in rounds: each round sends one PRODUCE request
// per broker with one batch per partition. This combines batches under load and adds no delay.

import { EastGuardError } from '../../base/errors.ts'
import { deadlineIn } from '../../base/timing.ts'
import type { DuplicateRecord } from '../../model/batch/deduplication.ts'
import type { TopicId } from '../../model/ids.ts'
import { REQUEST_PARTITIONS_MAX } from '../../model/limits.ts'
import type { Acks } from '../../model/topic/policy.ts'
import { redirectError } from '../../model/topic/redirect.ts'
import { OPERATION, VERSION_MAX } from '../../wire/native/operations.ts'
import {
  ACKS_ALL,
  type ProduceResult,
  produceFrame,
  readProduced,
} from '../../wire/native/produce.ts'
import { allocateProducerId } from '../../wire/native/records.ts'
import type { Cluster } from '../network/cluster.ts'
import type { BrokerConnection } from '../network/connection.ts'
import { routeTo, type TopicRoute } from '../network/route.ts'
import { BROKER_ATTEMPT_MS } from '../network/timings.ts'
import { unreachableError } from '../network/unreachable-error.ts'
import type { ProducerBatch, ProducerIdentity } from './batch.ts'
import { InFlightRequests } from './in-flight-requests.ts'
import { follow, hasMoved, type Lane, type ProducerTopic, targetOf } from './lane.ts'
import { RequestBuffers } from './request-buffers.ts'
import { type InFlightRequest, SentBatch } from './sent-batch.ts'
import { BACKOFF_STEP_MS } from './timings.ts'

export interface SenderHooks {
  /** Reports the number of requests in flight. */
  onInFlight?(requests: number): void
  /** Closes and queues the lane's open batch. */
  closeBatch(lane: Lane): void
  /** Fails all pending batches of a deleted topic. */
  onTopicDeleted(topic: ProducerTopic, error: EastGuardError): void
}

/** The identity of a producer that a successor can fence: a named or a transactional one. */
export interface FencedIdentity {
  readonly transactionalId?: string
  /** `renew` asks for a new epoch, after a sequence gap. */
  identity(topicId: TopicId, renew: boolean): Promise<ProducerIdentity>
  /** Makes the topic's next identity a new one. */
  forget?(topicId: TopicId): void
  /** Precedes every request, and rejects if it must not be sent. Calls settle in order. */
  confirm(): Promise<unknown>
}

/** Size limit for combining batches in a request. A larger batch is sent alone. */
const FRAME_BYTES_TARGET: number = 4 * 1024 * 1024

interface RequestDraft extends InFlightRequest {
  readonly connection: BrokerConnection
  readonly acks: Acks
  readonly parts: SentBatch[]
  buffer: Uint8Array | undefined
}

export class Sender {
  /** When a broker last stored a batch, or made one wait for a quota. */
  servedMs: number = -Infinity
  private readonly cluster: Cluster
  private readonly hooks: SenderHooks
  private listed: Lane[] = []
  private scheduled = false
  private identity: Promise<ProducerIdentity> | undefined
  /** The last error of the producer id request. */
  private producerIdError: EastGuardError | undefined
  private readonly buffers = new RequestBuffers()
  private readonly flights: InFlightRequests
  private readonly fenced: FencedIdentity | undefined

  constructor(cluster: Cluster, hooks: SenderHooks, fenced?: FencedIdentity) {
    this.fenced = fenced
    this.cluster = cluster
    this.hooks = hooks
    this.flights = new InFlightRequests(cluster.ports.clock, {
      onInFlight: (requests) => hooks.onInFlight?.(requests),
      watch: (topic) => this.watch(topic),
      onLongStall: () => this.cluster.onLongStall(),
      onStored: (part, baseOffset) => this.onStored(part, baseOffset),
      requeue: ({ lane, batch }, maybeArrived) => {
        const error = new EastGuardError('CONNECTION_LOST', 'the partition leader has changed')
        lane.queue.onNoResponse(batch, error, maybeArrived)
        lane.backoff.reset()
        this.ready(lane)
      },
    })
  }

  /** Schedules the lane for the next drain. */
  ready(lane: Lane): void {
    if (!lane.listed) {
      lane.listed = true
      this.listed.push(lane)
    }
    if (this.scheduled) return
    this.scheduled = true
    queueMicrotask(() => this.drain())
  }

  private drain(): void {
    this.scheduled = false
    let lanes = this.listed
    this.listed = []
    for (const lane of lanes) lane.listed = false
    while (lanes.length > 0) {
      const more: Lane[] = []
      const drafts: RequestDraft[] = []
      for (const lane of lanes) {
        const batch = this.takeFrom(lane)
        if (batch === undefined) continue
        this.add(drafts, lane, batch)
        more.push(lane)
      }
      for (const draft of drafts) this.sendUnlessFenced(draft)
      lanes = more
    }
  }

  private takeFrom(lane: Lane): ProducerBatch | undefined {
    const { queue } = lane
    if (queue.open?.due === true && queue.hasCapacity) this.hooks.closeBatch(lane)
    const batch = queue.take()
    if (queue.needsIdentity) this.identify(lane)
    return batch
  }

  private add(drafts: RequestDraft[], lane: Lane, batch: ProducerBatch): void {
    const { acks } = lane.topic
    const { address, segment } = targetOf(lane)
    const connection = this.cluster.connectionFor(OPERATION.PRODUCE, address)
    const size = lane.queue.bytesOf(batch).length
    let draft = drafts.find(
      (d) =>
        d.connection === connection &&
        d.acks === acks &&
        d.bytes + size <= FRAME_BYTES_TARGET &&
        d.parts.length < REQUEST_PARTITIONS_MAX,
    )
    if (draft === undefined) {
      draft = {
        connection,
        acks,
        parts: [],
        bytes: 0,
        buffer: undefined,
        requestId: 0,
        sentAtMs: 0,
      }
      drafts.push(draft)
    }
    draft.parts.push(new SentBatch(lane, batch, segment))
    draft.bytes += size
  }

  private sendUnlessFenced(draft: RequestDraft): void {
    if (this.fenced === undefined) return this.send(draft)
    this.fenced.confirm().then(
      () => this.send(draft),
      (cause: unknown) => {
        const error =
          cause instanceof EastGuardError
            ? cause
            : new EastGuardError('INTERNAL', "could not check the producer's name", { cause })
        this.onFailure(draft, error, false)
      },
    )
  }

  private send(draft: RequestDraft): void {
    const { ports, settings } = this.cluster
    const { requestTimeoutMs } = settings
    const slots = draft.parts.map(({ lane: { queue, topic }, batch }) => ({
      topicId: topic.route.view.topicId,
      partition: queue.partition,
      // A batch without keys declares the full hash range.
      leastKeyHash: batch.leastKeyHash <= batch.greatestKeyHash ? batch.leastKeyHash : 0,
      greatestKeyHash:
        batch.leastKeyHash <= batch.greatestKeyHash ? batch.greatestKeyHash : 0xffff_ffff,
      batch: queue.bytesOf(batch),
    }))
    const acks = draft.acks === 'all' ? ACKS_ALL : Number(draft.acks)
    const allocate = (bytes: number): Uint8Array => (draft.buffer = this.buffers.take(bytes))
    const id = this.fenced?.transactionalId
    const frame = produceFrame(VERSION_MAX, 0, acks, requestTimeoutMs, slots, allocate, id)
    const reply = {
      onResponse: (payload: Uint8Array) => this.onResponse(draft, payload),
      onFailure: (error: EastGuardError, maybeArrived: boolean) =>
        this.onFailure(draft, error, maybeArrived),
    }
    draft.sentAtMs = ports.clock.monotonic()
    // Register first, because `call` may fail synchronously.
    this.flights.add(draft)
    const onWritten = draft.acks === '0' ? () => this.onWritten(draft) : undefined
    draft.requestId = draft.connection.call(frame, requestTimeoutMs, reply, onWritten)
  }

  private onWritten(draft: RequestDraft): void {
    this.flights.end(draft)
    for (const part of draft.parts) this.onStored(part, -1)
  }

  private onResponse(draft: RequestDraft, payload: Uint8Array): void {
    this.flights.end(draft)
    let results: ReturnType<typeof readProduced>
    try {
      results = readProduced(payload)
      if (results.length !== draft.parts.length) {
        const message = `${draft.parts.length} batches were sent and ${results.length} answered`
        throw new EastGuardError('DECODE_FAILED', message)
      }
    } catch (cause) {
      const error =
        cause instanceof EastGuardError
          ? cause
          : new EastGuardError('DECODE_FAILED', 'a produce response is malformed', { cause })
      for (const part of draft.parts.splice(0)) this.onRejected(draft, part, error)
      return
    }
    // Only a response proves that the socket has finished with the request.
    if (draft.buffer !== undefined) this.buffers.release(draft.buffer)
    for (const [i, result] of results.entries()) {
      const part = draft.parts[i] as SentBatch
      if (result.error === undefined) this.onStored(part, result.baseOffset)
      else if (result.duplicates !== undefined) this.onStored(part, result.duplicates)
      else this.onRejected(draft, part, errorOf(result))
    }
    // See SentBatch.
    draft.parts.length = 0
  }

  /** `stored` is the batch's base offset, or those of its records that were stored before. */
  private onStored(
    { lane, batch, isDetached }: SentBatch,
    stored: number | readonly DuplicateRecord[],
  ): void {
    if (isDetached) return
    this.servedMs = this.cluster.ports.clock.monotonic()
    lane.backoff.reset()
    lane.topic.stallReporter.onSuccess(lane.queue.partition)
    lane.hops = 0
    if (typeof stored === 'number') lane.queue.onStored(batch, stored)
    else lane.queue.onDuplicates(batch, stored)
    this.ready(lane)
  }

  private onRejected(
    { connection }: RequestDraft,
    { lane, batch, isDetached }: SentBatch,
    error: EastGuardError,
  ): void {
    if (isDetached || lane.topic.deleted) return
    if (error.code === 'TOO_MANY_REQUESTS' && error.message.includes('quota'))
      this.servedMs = this.cluster.ports.clock.monotonic()
    const notLeader = error.code === 'NOT_LEADER'
    const atOnce = notLeader && follow(lane, error, connection.address)
    if (notLeader) this.cluster.onNotLeader(lane.topic.route)
    if (error.code !== 'STORAGE_FULL') void this.refresh(lane.topic)
    if (lane.queue.onRejected(batch, retriableIfStale(error)) && !atOnce) this.backOff(lane, error)
    else this.ready(lane)
  }

  private onFailure(draft: RequestDraft, error: EastGuardError, maybeArrived: boolean): void {
    this.flights.end(draft)
    // Emptied, so that a late report of progress finds none of them.
    for (const { lane, batch, isDetached } of draft.parts.splice(0)) {
      if (isDetached || lane.topic.deleted) continue
      lane.redirect = undefined
      if (lane.queue.onNoResponse(batch, error, maybeArrived)) this.backOff(lane, error)
      else this.ready(lane)
    }
  }

  /** Starts a back-off. Failures of other in-flight batches do not extend it. */
  private backOff(lane: Lane, error: EastGuardError): void {
    const { queue } = lane
    const { stallReporter, route } = lane.topic
    stallReporter.onFailure(queue.partition, () => unreachableError(route, queue.partition, error))
    if (queue.backingOff) return
    queue.backingOff = true
    const { address, segment } = targetOf(lane)
    // A redirect may not say which segment it is about.
    const known = Math.max(segment, routeTo(lane.topic.route, queue.partition).segment)
    // With STORAGE_FULL, the broker redirects if it loses leadership.
    const awaitsRoute = error.code !== 'STORAGE_FULL'
    const { clock } = this.cluster.ports
    const nowMs = clock.monotonic()
    const ms = lane.backoff.next()
    const endMs =
      ms < BACKOFF_STEP_MS
        ? nowMs + ms
        : Math.round((nowMs + ms) / BACKOFF_STEP_MS) * BACKOFF_STEP_MS
    const timer = clock.after(endMs - nowMs, () => this.endBackoff(lane))
    lane.topic.backingOff.set(lane, { target: { address, segment: known }, timer, awaitsRoute })
    if (awaitsRoute) this.watch(lane.topic)
  }

  /** Waits for the next route of a topic whose batches are held up. A new leader ends their wait. */
  private watch(topic: ProducerTopic): void {
    if (topic.deleted || topic.watch === 'running') return
    if (topic.watch === 'expired') void this.refresh(topic)
    topic.watch = 'running'
    void this.cluster.newerRoute(topic.route).then((route) => {
      topic.watch = route === undefined ? 'expired' : 'none'
      const isNewer = route !== undefined && route.view.version > topic.route.view.version
      this.onRouteLoaded(topic, isNewer ? route : topic.route)
      for (const { awaitsRoute } of topic.backingOff.values()) if (awaitsRoute) this.watch(topic)
    })
  }

  private endBackoff(lane: Lane): void {
    lane.topic.backingOff.get(lane)?.timer.cancel()
    lane.topic.backingOff.delete(lane)
    lane.queue.backingOff = false
    this.ready(lane)
  }

  /** Reloads the route to detect new leaders or deletion. Resolves with the lookup's error, if any. */
  refresh(topic: ProducerTopic): Promise<EastGuardError | undefined> {
    if (topic.deleted) return Promise.resolve(undefined)
    topic.refreshing ??= this.lookUp(topic).finally(() => {
      topic.refreshing = undefined
    })
    return topic.refreshing
  }

  private lookUp(topic: ProducerTopic): Promise<EastGuardError | undefined> {
    const { view } = topic.route
    const deadline = deadlineIn(this.cluster.ports.clock, this.cluster.settings.requestTimeoutMs)
    this.cluster.markRouteStale(topic.route)
    return this.cluster
      .route(view.name, deadline, topic.route)
      .then((route) => {
        if (route.view.topicId === view.topicId) this.onRouteLoaded(topic, route)
        else {
          const message = `the topic '${view.name}' was deleted and recreated`
          this.hooks.onTopicDeleted(topic, new EastGuardError('UNKNOWN_TOPIC', message))
        }
        return undefined
      })
      .catch((error: unknown) => {
        if (!(error instanceof EastGuardError)) return undefined
        // Other errors surface through the batches' own retries and deadlines.
        if (error.code === 'UNKNOWN_TOPIC') this.onTopicDeleted(topic, error)
        return error
      })
  }

  /** An undo brings the topic back with this producer's sequences, so it needs a new identity. */
  private onTopicDeleted(topic: ProducerTopic, error: EastGuardError): void {
    this.identity = undefined
    this.fenced?.forget?.(topic.route.view.topicId)
    this.hooks.onTopicDeleted(topic, error)
  }

  private onRouteLoaded(topic: ProducerTopic, route: TopicRoute): void {
    topic.route = route
    this.flights.reroute(topic)
    for (const [lane, { target }] of topic.backingOff) {
      if (!hasMoved(targetOf(lane), target)) continue
      lane.backoff.reset()
      this.endBackoff(lane)
    }
  }

  /** The error that keeps the lane waiting for a producer id, if any. */
  producerIdErrorOf(lane: Lane): EastGuardError | undefined {
    return lane.identifying ? this.producerIdError : undefined
  }

  /** Requests the producer id during the first topic lookup, which saves a round trip. */
  prefetchProducerId(): void {
    if (this.fenced !== undefined || this.identity !== undefined) return
    // No lookup has shown yet that the broker responds.
    const pending = this.requestProducerId(BROKER_ATTEMPT_MS)
    this.identity = pending
    pending.catch(() => {
      if (this.identity === pending) this.identity = undefined
    })
  }

  private requestProducerId(firstAttemptMs: number): Promise<ProducerIdentity> {
    const deadline = deadlineIn(this.cluster.ports.clock, this.cluster.settings.requestTimeoutMs)
    const what = 'getting a producer id'
    const onError = (error: EastGuardError): void => {
      this.producerIdError = error
    }
    this.producerIdError = undefined
    return this.cluster.call(
      what,
      allocateProducerId,
      {},
      { firstAttemptMs, ...deadline },
      undefined,
      onError,
    )
  }

  private identify(lane: Lane): void {
    if (lane.identifying) return
    // Registering takes the name, so an idle lane must not do it.
    if (this.fenced !== undefined && (lane.queue.empty || lane.queue.backingOff)) return
    lane.identifying = true
    // Lanes share one producer id. A lane that is fenced or out of epochs requests a new one.
    if (this.fenced !== undefined) {
      this.identity = this.fenced.identity(lane.topic.route.view.topicId, lane.identifiedBefore)
    } else if (this.identity === undefined || lane.identifiedBefore) {
      this.identity = this.requestProducerId(Infinity)
    }
    const pending = this.identity
    pending.then(
      (identity) => {
        lane.identifying = false
        lane.identifiedBefore = true
        if (lane.queue.needsIdentity) lane.queue.identify(identity)
        this.ready(lane)
      },
      (error: unknown) => {
        lane.identifying = false
        if (this.identity === pending) this.identity = undefined
        if (error instanceof EastGuardError && error.retriable) this.backOff(lane, error)
        else if (error instanceof EastGuardError) lane.queue.failAll(error)
        else {
          const message = 'could not obtain a producer id'
          lane.queue.failAll(new EastGuardError('INTERNAL', message, { cause: error }))
        }
      },
    )
  }
}

function errorOf({ error, message, redirect }: ProduceResult): EastGuardError {
  const code = error ?? 'INTERNAL'
  return code === 'NOT_LEADER' && redirect !== undefined
    ? redirectError(code, message, redirect)
    : new EastGuardError(code, message)
}

/** An unknown topic is retriable, as the broker may lag. The route refresh detects deletion. */
function retriableIfStale(error: EastGuardError): EastGuardError {
  const { code, message } = error
  if (code !== 'UNKNOWN_TOPIC' && code !== 'UNKNOWN_PARTITION') return error
  return new EastGuardError(code, message, { retriable: true })
}
