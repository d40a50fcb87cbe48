// Submits a connection's batches to the broker in arrival order. Uncompressed batches for known
// topics are submitted synchronously. Others are prepared first, and later requests wait for them.

import { fromHex } from '../../base/bytes.ts'
import { PrioritySemaphore } from '../../base/limits/priority-semaphore.ts'
import { nextTurn } from '../../base/timing.ts'
import {
  type Charge,
  KEY_HASH_MAX,
  type ProduceSink,
  type TransactionalWrite,
} from '../../broker/api.ts'
import { mayHaveMoved, type TopicView } from '../../model/topic/metadata.ts'
import { batchBytesMax } from '../../model/topic/stored-policy.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import {
  batchFailure,
  isCompressed,
  type ValidatedRequest,
  validateCompressed,
} from './batch-validation.ts'
import { type Failure, failure, failureOf } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import { mapInChunks } from './items.ts'
import { type SequencedBatch, SequenceGaps } from './sequence-gaps.ts'
import { findTopic, openSegment } from './topics.ts'

/** A connection with more failed producers than this is closed. */
const GAPS_MAX = 100_000
const GAP_BYTES = 512
/** Per connection, so that connections take turns at the broker's decompression budget. */
const DECOMPRESSIONS_MAX = 2
/** Batches that are submitted in one event loop turn. */
const SUBMIT_MAX = 1000
/** The errors after which a client sends the same batch again. */
const RETRIABLE: ReadonlySet<number> = new Set([
  KAFKA_ERROR.CORRUPT_MESSAGE,
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
])

const TIMED_OUT = failure(
  'REQUEST_TIMED_OUT',
  'the batch was not acknowledged in time, and may still be stored',
)

/** One partition's batch, with its outcome once `run` has resolved. */
export interface PartitionWrite extends SequencedBatch {
  /** Undefined while the topic has not been found. */
  view: TopicView | undefined
  failed: Failure | undefined
  baseOffset: number
  /** Set if it was refused because its predecessor may be on its way to a former leader. */
  mayHaveOvertaken?: true
}

interface WriteOptions {
  readonly acks: number
  /** When the request times out, on the monotonic clock. */
  readonly deadline: number
  readonly version: number
  readonly transaction: TransactionalWrite | undefined
}

/** The state that the batches of one request share. */
interface Preparation extends ValidatedRequest {
  readonly topics: Map<string, Promise<TopicView | Failure>>
}

export class ProducePipeline {
  private readonly session: KafkaClientSession
  private readonly gaps = new SequenceGaps()
  private readonly gapsCharge: Charge
  private readonly decompressions = new PrioritySemaphore(DECOMPRESSIONS_MAX)
  /** Resolves when all earlier requests have been submitted. Undefined if they already are. */
  private submitted: Promise<unknown> | undefined

  constructor(session: KafkaClientSession) {
    this.session = session
    this.gapsCharge = session.memory.lastingCharge('streams')
  }

  async run(writes: readonly PartitionWrite[], options: WriteOptions): Promise<void> {
    const unprepared = writes.filter(
      ({ view, failed, batch }) =>
        failed === undefined && (view === undefined || isCompressed(batch)),
    )
    // The connection commits after all requests of a received chunk.
    if (unprepared.length === 0 && this.submitted === undefined && writes.length <= SUBMIT_MAX)
      return await this.submit(writes, options)
    const shared: Preparation = {
      version: options.version,
      topics: new Map(),
      decompressedBytes: 0,
    }
    const prepared = mapInChunks(
      this.session,
      unprepared,
      (write) => this.prepare(write, shared),
      true,
    )
    const submitted = Promise.all([prepared, this.submitted]).then(async () => {
      const stored: Promise<void>[] = []
      for (let at = 0; at < writes.length; at += SUBMIT_MAX) {
        if (at > 0) await nextTurn(this.session.ports.clock)
        stored.push(this.submit(writes.slice(at, at + SUBMIT_MAX), options))
        this.session.broker.records.commit()
      }
      if (this.submitted === submitted) this.submitted = undefined
      this.session.isPreparingBatches = this.submitted !== undefined
      return stored
    })
    this.submitted = submitted
    this.session.isPreparingBatches = true
    await Promise.all(await submitted)
  }

  private async prepare(write: PartitionWrite, shared: Preparation): Promise<void> {
    const { topic: name } = write
    if (write.view === undefined && !shared.topics.has(name))
      shared.topics.set(name, findTopic(this.session, { name }))
    const found = write.view ?? (await (shared.topics.get(name) as Promise<TopicView | Failure>))
    if ('errorCode' in found) {
      write.failed = found
      return
    }
    write.view = found
    if (!isCompressed(write.batch)) return
    const { broker, context } = this.session
    const denial = broker.records.produceDenial(context, found.topicId)
    write.failed =
      denial === undefined
        ? await this.decompressions.run(() =>
            validateCompressed(this.session, write.batch, batchBytesMax(found.policy), shared),
          )
        : failureOf(denial, 'NOT_LEADER_OR_FOLLOWER')
  }

  private submit(
    writes: readonly PartitionWrite[],
    { acks, deadline, transaction }: WriteOptions,
  ): Promise<void> {
    const { broker, context, ports } = this.session
    return new Promise((resolve) => {
      let pending = writes.length
      if (pending === 0) return resolve()
      const timeoutMs = Math.max(0, Math.ceil(deadline - this.now()))
      const isSettled = writes.map(() => false)
      const at = (slot: number): PartitionWrite => writes[slot] as PartitionWrite
      const settle = (slot: number, failed?: Failure): void => {
        if (isSettled[slot] === true) return
        isSettled[slot] = true
        if (failed === undefined) this.gaps.onStored(at(slot))
        else this.onFailed(at(slot), failed)
        if (--pending > 0) return
        timer?.cancel()
        this.gapsCharge.set(Math.min(this.gapsCharge.bytes, this.gaps.size * GAP_BYTES))
        resolve()
      }
      const expire = (): void => {
        for (const slot of writes.keys()) settle(slot, TIMED_OUT)
      }
      // An appended batch has no time-out of its own: it waits for its replicas or for a roll.
      const timer = acks === 0 ? undefined : ports.clock.after(timeoutMs, expire)
      const sink: ProduceSink = {
        produced(slot, offset) {
          at(slot).baseOffset = offset
          settle(slot)
        },
        refused: (slot, code, message) =>
          settle(slot, batchFailure(at(slot).batch, { code, message })),
        allowsAnyFirstSequence: (slot) => this.mayBeFirst(at(slot)),
      }
      for (const [slot, { view, failed, partition, batch }] of writes.entries()) {
        if (view === undefined || failed !== undefined) {
          settle(slot, failed)
          continue
        }
        const request = {
          topicIdBytes: fromHex(view.topicId),
          topicIdAt: 0,
          partition,
          batch,
          leastKeyHash: 0,
          greatestKeyHash: KEY_HASH_MAX,
          acks,
          timeoutMs,
          deadline: 0,
          sink,
          slot,
          continuesRequest: slot > 0,
        }
        broker.records.produce(context, transaction ? { transaction, ...request } : request)
      }
    })
  }

  /**
   * A client that changes leader with its first batch in flight sends the second one here. That one
   * is refused once, after which the client sends its oldest unacknowledged batch. For other clients,
   * the broker waits until former leaders have forwarded their batches.
   */
  private mayBeFirst(write: PartitionWrite): boolean {
    const { view, partition } = write
    if (this.gaps.has(write)) return !this.gaps.isAfterGap(write, this.now())
    const hasMoved = view !== undefined && mayHaveMoved(view, openSegment(view, partition))
    if (!hasMoved || this.session.context.hidesMoves === true) return true
    write.mayHaveOvertaken = true
    return false
  }

  private onFailed(write: PartitionWrite, failed: Failure): void {
    const { gaps } = this
    const isOutOfOrder = failed.errorCode === KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER
    write.failed =
      isOutOfOrder && (write.mayHaveOvertaken || gaps.isAfterGap(write, this.now()))
        ? failure('NOT_LEADER_OR_FOLLOWER', "the producer's previous batch must be retried first")
        : failed
    if (!RETRIABLE.has(write.failed.errorCode)) return
    gaps.onRetriableError(write, this.now())
    if (gaps.size > GAPS_MAX || !this.gapsCharge.tryCover(gaps.size * GAP_BYTES))
      this.session.close(`${gaps.size} of its producers are failing`)
  }

  private now(): number {
    return this.session.ports.clock.monotonic()
  }
}
