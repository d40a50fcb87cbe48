// Forwards batches to the partition leader, which may be this broker, and retries across fail-overs.
// A batch without a producer id borrows one, so that the leader recognises a retry. Each connection
// has one call in flight per partition, which keeps its batches in order.
//
// A borrowed id does not cover a retry by the client, so it does not satisfy `idempotence: required`.
//
// A batch with deduplication ids is sent alone, because its refusal would fail those after it. The
// caller sends the rest of a refused batch, so it must hold back its later batches until then.

import { Deque } from '../../base/collections/deque.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import { isDeduplicated } from '../../model/batch/deduplication.ts'
import { baseSequence, NO_PRODUCER, producerId } from '../../model/batch/header.ts'
import { validateProducedBatch } from '../../model/batch/validate.ts'
import type { NodeId } from '../../model/ids.ts'
import { PRODUCER_WINDOW } from '../../model/limits.ts'
import { MIB } from '../../model/topic/policy.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import { duplicatesIn } from '../api/append.ts'
import { toEastGuardError } from '../common/errors.ts'
import type { ProduceRequest } from '../common/sinks.ts'
import type { Condition } from '../rpc/peer-calls.ts'
import { openReplicas, type PartitionRef, partitionName } from './locations.ts'
import { assignSequence, type PooledProducer, type ProducerPool } from './producer-pool.ts'
import { PRODUCE } from './record-methods.ts'
import type { Router } from './router.ts'
import { SHARED_DEADLINE_SPREAD_MS } from './timings.ts'

/** Limit on unacknowledged batches of all connections. One batch may exceed it. */
const QUEUED_BYTES_MAX = 64 * MIB
/** Charged per batch for its bookkeeping. */
const OVERHEAD_BYTES = 512
/** Batches share a call only if they are this small and their deadlines are this close. */
const GROUPED_BYTES_MAX = MIB
/** The refusals of a batch for its ids, which use up no sequence. */
const ID_REFUSALS: ReadonlySet<ErrorCode> = new Set([
  'DUPLICATE_IDS',
  'DEDUPLICATION_CONFLICT',
  'DEDUPLICATION_DISABLED',
  'DEDUPLICATION_FULL',
])

/** Batches that are sent and retried together. */
interface Group {
  readonly ref: PartitionRef
  readonly acks: number
  readonly borrowsId: boolean
  /** The batches not yet acknowledged. */
  readonly batches: ProduceRequest[]
  producer: PooledProducer | undefined
  attempts: number
}

export class Forwarder {
  private readonly router: Router
  private readonly producers: ProducerPool
  private readonly queues = new WeakMap<object, Map<string, Deque<ProduceRequest>>>()
  private bytes = 0

  constructor(router: Router, producers: ProducerPool) {
    this.router = router
    this.producers = producers
  }

  /** `connection` is any object that identifies the client connection. */
  produce(connection: object, ref: PartitionRef, request: ProduceRequest): void {
    const { name, policy } = ref.runtime.topic
    const fault =
      this.bytes >= QUEUED_BYTES_MAX
        ? new EastGuardError('TOO_MANY_REQUESTS', 'too many batches are waiting to be forwarded')
        : validateProducedBatch(request.batch, batchBytesMax(policy), name)
    if (fault !== undefined) {
      request.sink.refused(request.slot, fault.code, fault.message)
      return
    }
    request.deadline = this.router.clock.monotonic() + request.timeoutMs
    this.bytes += costOf(request)
    const queues = this.queues.get(connection) ?? new Map<string, Deque<ProduceRequest>>()
    this.queues.set(connection, queues)
    const key = keyOf(ref)
    const queue = queues.get(key) ?? new Deque()
    queue.push(request)
    if (queues.has(key)) return
    queues.set(key, queue)
    void this.drain(ref, queue, () => queues.delete(key))
  }

  private async drain(
    ref: PartitionRef,
    queue: Deque<ProduceRequest>,
    onEmpty: () => void,
  ): Promise<void> {
    for (let first = queue.shift(); first !== undefined; first = queue.shift()) {
      const batches = [first]
      while (batches.length < PRODUCER_WINDOW && canGroup(first, queue.peek())) {
        batches.push(queue.shift() as ProduceRequest)
      }
      const group = {
        ref,
        acks: first.acks,
        borrowsId: needsId(first),
        batches,
        producer: undefined,
        attempts: 0,
      }
      try {
        await this.router.run({
          what: `the write to ${partitionName(ref)}, which may or may not be stored,`,
          timeoutMs: first.deadline - this.router.clock.monotonic(),
          ref,
          candidates: () => openReplicas(ref).slice(0, 1),
          attempt: (...attempt) => this.send(group, ...attempt),
        })
      } catch (thrown) {
        const error = toEastGuardError(thrown)
        for (const request of batches) {
          this.bytes -= costOf(request)
          request.sink.refused(
            request.slot,
            error.code,
            error.message,
            undefined,
            duplicatesIn(error),
          )
        }
      }
    }
    onEmpty()
  }

  private async send(
    group: Group,
    node: NodeId,
    timeoutMs: number,
    giveUp?: Condition,
  ): Promise<void> {
    const { ref, acks, batches } = group
    if (group.borrowsId && group.producer === undefined) {
      const { name, policy } = ref.runtime.topic
      if (policy.idempotence === 'required') throw idempotenceRequired(name)
      group.producer = await this.producers.take(keyOf(ref))
      for (const { batch } of batches) assignSequence(batch, group.producer)
    }
    const call = { topicId: ref.runtime.topic.topicId, partition: ref.partition, acks, batches }
    group.attempts++
    const { stored, error } = await this.router.calls.call(node, PRODUCE, call, timeoutMs, giveUp)
    for (const { baseOffset, logTimeMs } of stored) {
      const request = batches.shift() as ProduceRequest
      this.bytes -= costOf(request)
      request.sink.produced(request.slot, baseOffset, logTimeMs)
    }
    if (error === undefined) {
      if (group.producer !== undefined) this.producers.release(keyOf(ref), group.producer)
      return
    }
    if (ID_REFUSALS.has(error.code)) this.releaseUnused(group)
    const hasGap = error.code === 'UNKNOWN_PRODUCER_ID' || error.code === 'OUT_OF_ORDER_SEQUENCE'
    if (!group.borrowsId || !hasGap) throw error
    // The id expired, or a fail-over lost an earlier acks=1 batch. Nothing after the gap is stored.
    this.producers.clear(keyOf(ref))
    group.producer = undefined
    throw new EastGuardError(error.code, error.message, { retriable: true })
  }

  /** After a retry the id is dropped, because a delayed attempt could still take its sequences. */
  private releaseUnused({ ref, batches, producer, attempts }: Group): void {
    if (producer === undefined || attempts > 1 || batches.length > 1) return
    producer.nextSequence = baseSequence((batches[0] as ProduceRequest).batch)
    this.producers.release(keyOf(ref), producer)
  }
}

function idempotenceRequired(topic: string): EastGuardError {
  return new EastGuardError(
    'IDEMPOTENCE_REQUIRED',
    `topic '${topic}' accepts only idempotent writes, and this protocol cannot recognise a retry; use the SDK, eg-cli or an idempotent Kafka producer`,
  )
}

function keyOf({ runtime, partition }: PartitionRef): string {
  return `${runtime.topic.topicId}/${partition}`
}

function costOf({ batch }: ProduceRequest): number {
  return batch.length + OVERHEAD_BYTES
}

function needsId({ batch }: ProduceRequest): boolean {
  return producerId(batch) === NO_PRODUCER
}

function canGroup(first: ProduceRequest, next: ProduceRequest | undefined): boolean {
  return (
    next !== undefined &&
    next.acks === first.acks &&
    Math.abs(next.deadline - first.deadline) <= SHARED_DEADLINE_SPREAD_MS &&
    [first, next].every(
      (request) =>
        needsId(request) &&
        !isDeduplicated(request.batch) &&
        request.batch.length <= GROUPED_BYTES_MAX,
    )
  )
}
