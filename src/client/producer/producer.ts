// The producer: partitions records, accumulates them in batches and enforces delivery timeouts.
//
//   send() ──> buffer space? ──> route known? ──> open batch ──full or due──> queue ──> sender
//                 │ no              │ no
//              waiting         lookup queue                     (partition-queue.ts, sender.ts)
//
// Memory is bounded by `bufferBytes` for accepted records, WAITING_MAX for records that wait for
// buffer space, and the in-flight window of each partition.

import { xxh32 } from '../../base/checksum.ts'
import { Deque } from '../../base/collections/deque.ts'
import { EastGuardError } from '../../base/errors.ts'
import { allocTransient } from '../../base/slab.ts'
import { aborted, deadlineIn } from '../../base/timing.ts'
import { BatchBuilder } from '../../model/batch/encode.ts'
import { idOfOffset } from '../../model/schedule/headers.ts'
import { targetName } from '../../model/schedule/log.ts'
import type { Timer } from '../../ports/clock.ts'
import type { CloseOptions, Producer, ProducerRecord, RecordPlace, SendOptions } from '../api.ts'
import { closeWithin } from '../closing.ts'
import type { Cluster } from '../network/cluster.ts'
import { addressName, type TopicRoute } from '../network/route.ts'
import { STALL_WARNING_MS } from '../network/timings.ts'
import { nameOf } from '../topic-definition.ts'
import type { TopicDefinition } from '../types.ts'
import { signalOption } from '../validation/call-options.ts'
import { ProducerBatch } from './batch.ts'
import { CancelOutcomes } from './cancel-outcomes.ts'
import {
  abandoned,
  deliveryTimeout,
  notTransactional,
  serializerTimeout,
  tooLarge,
  typed,
} from './errors.ts'
import { FlushTracker } from './flush-tracker.ts'
import type { Lane } from './lane.ts'
import { type Linger, lingerOf } from './linger.ts'
import { choosePartition } from './partitioning.ts'
import {
  PendingSend,
  PendingSendBatch,
  type RecordBytes,
  type SendCall,
  SingleSend,
  type WaitingRecord,
} from './pending-send.ts'
import { ProducerName } from './producer-name.ts'
import { capture, recordsArgument } from './record.ts'
import type { CancelOutcome, ScheduledRecord, ScheduleResult } from './schedule-api.ts'
import { cancelRecord, scheduleBatchBytes, scheduleRecord } from './schedule-record.ts'
import { type FencedIdentity, Sender } from './sender.ts'
import {
  checkedSize,
  complete,
  type SerializedRecord,
  serializedRecord,
} from './serialized-record.ts'
import { BATCH_OVERHEAD_BYTES, type ProducerSettings } from './settings.ts'
import { DELIVERY_SWEEP_MS_MAX, DELIVERY_SWEEP_MS_MIN } from './timings.ts'
import {
  deduplicationError,
  idempotenceError,
  laneOf,
  refreshOldestTopics,
  type Topic,
  topicOf,
} from './topic.ts'

/** Maximum records waiting for buffer space. */
const WAITING_MAX = 1_000_000

const SEND_OPTIONS: readonly (keyof SendOptions)[] = ['signal']

/** A topic that is being looked up, and the records that wait for it. */
interface Lookup {
  readonly waiting: WaitingRecord[]
  readonly startedMs: number
}

/** A client refers only to producers with unsettled sends, so that others can be garbage collected. */
export interface ProducerOwner {
  readonly busy: Set<BatchingProducer>
  isClosed: boolean
}

export class BatchingProducer implements Producer {
  owner: ProducerOwner | undefined
  private readonly cluster: Cluster
  private readonly settings: ProducerSettings
  private readonly onClosed: () => void
  private readonly sender: Sender
  private readonly onSettled = (batch: ProducerBatch): void => this.settled(batch)
  private readonly topics = new Map<string, Topic>()
  private readonly lookups = new Map<string, Lookup>()
  private readonly waiting = new Deque<WaitingRecord>(WAITING_MAX)
  /** True while waiting records are appended, so that later ones cannot overtake them. */
  private ordering = false
  private readonly busy = new BusyLanes()
  private readonly flushes = new FlushTracker()
  private readonly linger: Linger
  private readonly lookupWarning: LookupWarning
  private outcomes: CancelOutcomes | undefined
  private sweepTimer: Timer | undefined
  private reservedBytes = 0
  private unsettled = 0
  private closing: Promise<void> | undefined

  constructor(
    cluster: Cluster,
    settings: ProducerSettings,
    onClosed: () => void,
    fenced?: FencedIdentity,
  ) {
    cluster.ports.compute.load(settings.codec)
    this.cluster = cluster
    this.settings = settings
    this.onClosed = onClosed
    const { clock } = cluster.ports
    this.linger = lingerOf(settings.lingerMs, clock, (lane, batch) => this.makeDue(lane, batch))
    this.lookupWarning = new LookupWarning(cluster)
    this.sender = new Sender(
      cluster,
      {
        onInFlight: (requests) => this.linger.onInFlight?.(requests),
        closeBatch: (lane) => this.closeBatch(lane),
        onTopicDeleted: (topic, error) => this.onTopicDeleted(topic as Topic, error),
      },
      settings.name === undefined ? fenced : new ProducerName(cluster, settings.name),
    )
  }

  send(record: ProducerRecord, options?: SendOptions): Promise<RecordPlace> {
    return new Promise((resolve, reject) => {
      const call = new SingleSend(this.signalOf('send', options), resolve, reject)
      this.accept(record, call, 0, this.cluster.ports.clock.wall())
    })
  }

  sendBatch(
    records: readonly ProducerRecord[],
    options?: SendOptions,
  ): Promise<readonly RecordPlace[]> {
    return new Promise((resolve, reject) => {
      const list = recordsArgument(records)
      const signal = this.signalOf('sendBatch', options)
      if (list.length === 0) resolve([])
      const { length } = list
      const call = new PendingSendBatch(length, signal, resolve, reject)
      const wallMs = this.cluster.ports.clock.wall()
      for (let slot = 0; slot < length; slot++) this.accept(list[slot], call, slot, wallMs)
    })
  }

  async schedule(record: ScheduledRecord, options?: SendOptions): Promise<ScheduleResult> {
    const toSend = scheduleRecord(record, this.settings, this.cluster.ports.clock.wall())
    const { topic, scheduleId } = record
    this.signalOf('schedule', options)
    this.cluster.prefetch(nameOf(topic))
    const { offset, duplicate } = await this.send(toSend, options)
    return { scheduleId: scheduleId ?? idOfOffset(offset), ...(duplicate && { duplicate }) }
  }

  async cancel(
    topic: string | TopicDefinition,
    scheduleId: string,
    options?: SendOptions,
  ): Promise<CancelOutcome> {
    const signal = this.signalOf('cancel', options)
    const { offset } = await this.send(cancelRecord(topic, scheduleId, this.settings), options)
    this.outcomes ??= new CancelOutcomes(this.cluster, this.settings.deliveryTimeoutMs)
    return await this.outcomes.of(nameOf(topic), offset, signal)
  }

  init(): Promise<never> {
    return Promise.reject(notTransactional('init'))
  }

  transaction(): Promise<never> {
    return Promise.reject(notTransactional('transaction'))
  }

  flush(): Promise<void> {
    const done = this.flushes.close()
    for (const lane of this.busy) this.closeBatch(lane)
    return done
  }

  close(options?: CloseOptions): Promise<void> {
    return closeWithin(this.cluster, 'closing the producer', options, {
      close: () => this.flushAndClose(),
      abandon: () => this.abandon(),
      isInTransaction: false,
    })
  }

  /** Fails every send that has not settled, and returns their number. */
  abandon(): number {
    const { unsettled } = this
    const error = abandoned()
    this.failWaiting(Infinity, () => error)
    for (const { queue } of this.busy) queue.failAll(error)
    return unsettled
  }

  private flushAndClose(): Promise<void> {
    this.closing ??= this.flush().finally(() => {
      this.linger.stop()
      this.sweepTimer?.cancel()
      this.onClosed()
    })
    return this.closing
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  private signalOf(call: string, options: unknown): AbortSignal | undefined {
    if (options === undefined) return undefined
    return signalOption(this.cluster.callOptions.check(call, options, SEND_OPTIONS))
  }

  private accept(record: unknown, call: SendCall, slot: number, wallMs: number): void {
    const { signal } = call
    const { clock } = this.cluster.ports
    let bytes: SerializedRecord
    let sizeBytes: number
    try {
      if (this.closing !== undefined || this.owner?.isClosed === true)
        throw new EastGuardError('CLOSED', 'the producer is closed')
      if (signal?.aborted === true) throw aborted(signal, 'send')
      bytes = serializedRecord(record, this.settings, wallMs)
      sizeBytes = checkedSize(bytes, this.settings)
    } catch (error) {
      call.failed(slot, typed(error))
      return
    }
    const outgoing = new PendingSend(bytes.timestamp, this.flushes.current, call, slot)
    call.watch(outgoing)
    const topic = this.topics.get(bytes.topic)
    const { pending } = bytes
    const isSerializing = pending !== undefined
    if (this.waiting.size === 0 && topic !== undefined && !isSerializing && this.fits(sizeBytes)) {
      this.count(outgoing)
      this.reservedBytes += sizeBytes
      this.append(topic, bytes, sizeBytes, outgoing)
      return
    }
    const deadlineMs = clock.monotonic() + this.settings.deliveryTimeoutMs
    const waiting = { record: capture(bytes), outgoing, sizeBytes, deadlineMs, isSerializing }
    if (!this.waiting.push(waiting)) {
      const message = `${WAITING_MAX} records wait for the producer's buffer`
      outgoing.failed(new EastGuardError('BUFFER_FULL', message))
      return
    }
    this.count(outgoing)
    if (isSerializing) void complete(waiting, pending, this.settings).then(() => this.takeWaiting())
    this.takeWaiting()
  }

  private count(outgoing: PendingSend): void {
    outgoing.round.live++
    if (this.unsettled++ === 0) this.owner?.busy.add(this)
    if (this.sweepTimer === undefined) this.armSweep()
  }

  private fits(sizeBytes: number): boolean {
    // An empty buffer accepts a record of any size; otherwise it would never be sent.
    return this.reservedBytes === 0 || this.reservedBytes + sizeBytes <= this.settings.bufferBytes
  }

  private lookUp(name: string): Lookup {
    const running = this.lookups.get(name)
    if (running !== undefined) return running
    const lookup: Lookup = { waiting: [], startedMs: this.cluster.ports.clock.monotonic() }
    this.lookups.set(name, lookup)
    const { acks = 'all', idempotent } = this.settings
    const mayNeedId = acks === 'all' && idempotent !== false
    if (mayNeedId && this.cluster.routeIfKnown(name) === undefined) this.sender.prefetchProducerId()
    const attempt = (): void => {
      const deadline = deadlineIn(this.cluster.ports.clock, this.settings.deliveryTimeoutMs)
      this.cluster.routeForWriting(name, deadline).then(
        (route) => {
          this.lookups.delete(name)
          this.lookupWarning.found(name)
          const topic = this.begin(route)
          this.ordering = true
          for (const waiting of lookup.waiting) this.appendWaiting(topic, waiting)
          this.ordering = false
          this.takeWaiting()
        },
        (error: unknown) => {
          const known = typed(error)
          // Expired records have been removed. Keep retrying for the rest.
          if (known.retriable && lookup.waiting.length > 0) {
            attempt()
            return
          }
          this.lookups.delete(name)
          for (const { outgoing, sizeBytes } of lookup.waiting) {
            this.fail(outgoing, sizeBytes, known)
          }
        },
      )
    }
    attempt()
    return lookup
  }

  private begin(route: TopicRoute): Topic {
    const topic = topicOf(route, this.settings, this.cluster)
    this.topics.set(route.view.name, topic)
    refreshOldestTopics(this.topics, this.cluster, this.sender)
    return topic
  }

  private appendWaiting(topic: Topic, { record, sizeBytes, outgoing }: WaitingRecord): void {
    if (outgoing.done) this.release(outgoing, sizeBytes)
    else this.append(topic, record, sizeBytes, outgoing)
  }

  /** Partitions may have been added since the topic was looked up. */
  private async refreshAndAppend(
    topic: Topic,
    record: RecordBytes,
    sizeBytes: number,
    outgoing: PendingSend,
  ): Promise<void> {
    const { name } = topic.route.view
    const { clock } = this.cluster.ports
    const deadlineMs = clock.monotonic() + this.settings.deliveryTimeoutMs
    const isUnknown = (): boolean => (record.partition ?? 0) >= topic.route.view.policy.partitions
    // This may join a lookup that started before the partition was added.
    let failure = await this.sender.refresh(topic)
    while (isUnknown() && !outgoing.done) {
      this.cluster.invalidateRoute(name)
      failure = await this.sender.refresh(topic)
      if (failure?.retriable !== true || clock.monotonic() >= deadlineMs) break
    }
    if (outgoing.done) this.release(outgoing, sizeBytes)
    else if (topic.deleted) {
      const message = `the topic '${name}' was deleted`
      this.fail(outgoing, sizeBytes, new EastGuardError('UNKNOWN_TOPIC', message))
    } else if (failure !== undefined && isUnknown()) this.fail(outgoing, sizeBytes, failure)
    else this.append(topic, record, sizeBytes, outgoing, true)
  }

  private append(
    topic: Topic,
    record: RecordBytes,
    sizeBytes: number,
    outgoing: PendingSend,
    upToDate: boolean = false,
  ): void {
    const { policy, name } = topic.route.view
    const { key, partition: chosen } = record
    if (chosen !== undefined && chosen >= policy.partitions) {
      if (!upToDate) {
        void this.refreshAndAppend(topic, capture(record), sizeBytes, outgoing)
        return
      }
      const message = `topic '${name}' has no partition ${chosen}, only ${policy.partitions}`
      this.fail(outgoing, sizeBytes, new EastGuardError('UNKNOWN_PARTITION', message))
      return
    }
    const batchBytesMax = Math.min(this.settings.maxBatchBytes, policy.maxMessageBytes)
    if (sizeBytes > batchBytesMax - BATCH_OVERHEAD_BYTES) {
      const max = batchBytesMax - BATCH_OVERHEAD_BYTES
      this.fail(outgoing, sizeBytes, tooLarge(sizeBytes, max, `topic '${name}' takes`))
      return
    }
    const partition =
      idempotenceError(topic) ??
      (record.hasId === true ? deduplicationError(topic, this.settings) : undefined) ??
      choosePartition(record, policy.partitions, topic.sticky, this.settings.partitioner)
    if (typeof partition !== 'number') {
      this.fail(outgoing, sizeBytes, partition)
      return
    }
    const lane = laneOf(topic, partition, this.cluster, this.onSettled)
    const sizeMax = topic.isScheduleLog
      ? scheduleBatchBytes(record, this.cluster.lastPolicyOf(targetName(name)), batchBytesMax)
      : batchBytesMax
    let batch = lane.queue.open ?? this.openBatch(lane)
    if (!batch.append(record, sizeMax)) {
      this.closeBatch(lane)
      batch = this.openBatch(lane)
      batch.append(record, sizeMax)
    }
    batch.reservedBytes += sizeBytes
    batch.add(outgoing, key === null ? undefined : xxh32(key))
    outgoing.batched = true
    if (batch.count >= this.settings.maxBatchRecords || batch.builder.size >= sizeMax) {
      this.closeBatch(lane)
    } else if (outgoing.round !== this.flushes.current && !batch.due) {
      // flush() was called while the record was waiting.
      this.makeDue(lane, batch)
    }
  }

  private openBatch(lane: Lane): ProducerBatch {
    const { clock } = this.cluster.ports
    const nowMs = clock.monotonic()
    const { codec, lingerMs = 0, deliveryTimeoutMs } = this.settings
    const dueMs = nowMs + lingerMs
    const batch = new ProducerBatch(
      new BatchBuilder(lane.sizeHint, allocTransient),
      codec,
      dueMs,
      nowMs + deliveryTimeoutMs,
    )
    lane.queue.beforeBatch(nowMs, lane.topic.route.view.policy.producerIdExpiryMs)
    lane.queue.open = batch
    this.busy.add(lane)
    this.linger.watch(lane, dueMs)
    // Check once per batch whether the route has expired, to pick up added partitions.
    if (this.cluster.routeIfKnown(lane.queue.topic) === undefined) {
      void this.sender.refresh(lane.topic)
    }
    return batch
  }

  private makeDue(lane: Lane, batch: ProducerBatch): void {
    batch.due = true
    this.sender.ready(lane)
  }

  /** Closes the lane's open batch and queues it for sending. */
  private closeBatch(lane: Lane): void {
    const topic = lane.topic as Topic
    const batch = lane.queue.closeBatch()
    if (batch === undefined) return
    // Preallocate the next batch at this size, to avoid copying as it grows.
    lane.sizeHint = batch.builder.size
    if (topic.sticky % topic.route.view.policy.partitions === lane.queue.partition) topic.sticky++
    if (batch.codec !== 'none' && !batch.hasIds)
      batch.compress(this.cluster.ports, () => this.sender.ready(lane))
    this.sender.ready(lane)
  }

  private onTopicDeleted(topic: Topic, error: EastGuardError): void {
    topic.deleted = true
    const { name } = topic.route.view
    this.cluster.markRouteStale(topic.route)
    if (this.topics.get(name) === topic) this.topics.delete(name)
    for (const lane of topic.lanes) {
      lane?.queue.failAll(error)
      if (lane !== undefined) this.busy.delete(lane)
    }
  }

  /** Fails a record that is not in a batch. */
  private fail(outgoing: PendingSend, sizeBytes: number, error: EastGuardError): void {
    outgoing.failed(error)
    this.release(outgoing, sizeBytes)
  }

  private release(outgoing: PendingSend, sizeBytes: number): void {
    this.reservedBytes -= sizeBytes
    this.flushes.settle(outgoing.round, 1)
    this.countDown(1)
    this.takeWaiting()
  }

  private settled(batch: ProducerBatch): void {
    this.reservedBytes -= batch.reservedBytes
    for (const { round } of batch.completions) this.flushes.settle(round, 1)
    this.countDown(batch.count)
    // See SentBatch.
    batch.completions.length = 0
    this.takeWaiting()
  }

  /** Admits waiting records in order while the buffer has space, and drops aborted ones. */
  private takeWaiting(): void {
    if (this.ordering) return
    // Each dropped record calls this again, which would overflow the stack.
    this.ordering = true
    for (let next = this.waiting.peek(); next !== undefined; next = this.waiting.peek()) {
      if (!next.outgoing.done && (next.isSerializing || !this.fits(next.sizeBytes))) break
      this.waiting.shift()
      this.reservedBytes += next.sizeBytes
      const topic = this.topics.get(next.record.topic)
      if (topic !== undefined) this.appendWaiting(topic, next)
      else if (next.outgoing.done) this.release(next.outgoing, next.sizeBytes)
      else this.lookUp(next.record.topic).waiting.push(next)
    }
    this.ordering = false
  }

  private countDown(count: number): void {
    this.unsettled -= count
    if (this.unsettled > 0) return
    this.owner?.busy.delete(this)
    this.linger.onIdle?.()
    this.sweepTimer?.cancel()
    this.sweepTimer = undefined
  }

  private armSweep(): void {
    const everyMs = Math.min(
      DELIVERY_SWEEP_MS_MAX,
      Math.max(DELIVERY_SWEEP_MS_MIN, this.settings.deliveryTimeoutMs / 20),
    )
    this.sweepTimer = this.cluster.ports.clock.after(everyMs, () => this.sweep())
  }

  /** Fails records that are past their delivery deadline. */
  private sweep(): void {
    this.armSweep()
    const nowMs = this.cluster.ports.clock.monotonic()
    const { waitsWhileServed, deliveryTimeoutMs } = this.settings
    const isExtended = waitsWhileServed && nowMs < this.sender.servedMs + deliveryTimeoutMs
    const expiredByMs = isExtended ? -Infinity : nowMs
    for (const lane of this.busy) {
      const { queue, topic } = lane
      const lastError = this.sender.producerIdErrorOf(lane)
      if (lastError !== undefined) topic.stallReporter.onFailure(queue.partition, () => lastError)
      queue.expire(expiredByMs, (cause) => this.timeoutError(queue.topic, cause ?? lastError, lane))
      this.sender.ready(lane)
    }
    for (const [name, { waiting, startedMs }] of this.lookups)
      if (waiting.length > 0) this.lookupWarning.waiting(name, nowMs - startedMs)
    this.failWaiting(expiredByMs, ({ record, isSerializing }) =>
      isSerializing ? serializerTimeout(deliveryTimeoutMs) : this.timeoutError(record.topic),
    )
    this.takeWaiting()
  }

  /** Fails the records that are not in a batch yet, and whose deadline is at most `nowMs`. */
  private failWaiting(nowMs: number, errorOf: (record: WaitingRecord) => EastGuardError): void {
    for (let next = this.waiting.peek(); next !== undefined; next = this.waiting.peek()) {
      if (next.deadlineMs > nowMs) break
      next.outgoing.failed(errorOf(next))
      this.waiting.shift()
      this.flushes.settle(next.outgoing.round, 1)
      this.countDown(1)
    }
    for (const { waiting } of this.lookups.values()) {
      while (waiting.length > 0 && (waiting[0] as WaitingRecord).deadlineMs <= nowMs) {
        const first = waiting.shift() as WaitingRecord
        this.fail(first.outgoing, first.sizeBytes, errorOf(first))
      }
    }
  }

  private timeoutError(topic: string, lastError?: EastGuardError, lane?: Lane): EastGuardError {
    return deliveryTimeout(this.cluster, this.settings.deliveryTimeoutMs, topic, lastError, lane)
  }
}

/** The lanes that hold batches, so that a flush or a deadline check does not visit idle topics. */
class BusyLanes {
  private readonly lanes = new Set<Lane>()

  add(lane: Lane): void {
    this.lanes.add(lane)
  }

  /** A lane is dropped here and not with its last batch, which would add to the cost of each. */
  *[Symbol.iterator](): Generator<Lane> {
    for (const lane of this.lanes) {
      if (lane.queue.empty) this.lanes.delete(lane)
      else yield lane
    }
  }

  /** Releases the lanes of a deleted topic. */
  delete(lane: Lane): void {
    this.lanes.delete(lane)
  }
}

/**
 * Warns when records wait long for their topic to be looked up, as they do when no broker is
 * reachable. Lookups fail together, so there is one warning until a lookup succeeds again.
 */
class LookupWarning {
  private readonly cluster: Cluster
  private warned = false

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  waiting(topic: string, waitedMs: number): void {
    if (this.warned || waitedMs < STALL_WARNING_MS) return
    this.warned = true
    const { ports, settings } = this.cluster
    const error = this.cluster.lookupError(topic)
    const reason = error?.message ?? `no answer from ${settings.seeds.map(addressName).join(', ')}`
    const seconds = Math.round(waitedMs / 1000)
    ports.log.warn(`'${topic}' could not be written for ${seconds} s, still retrying: ${reason}`, {
      code: error?.code ?? 'TIMEOUT',
    })
  }

  found(topic: string): void {
    if (this.warned) this.cluster.ports.log.info(`a broker has answered; writing to '${topic}'`)
    this.warned = false
  }
}
