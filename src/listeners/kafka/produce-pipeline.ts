// Submits a connection's batches to the broker in arrival order. Uncompressed batches for known
// topics are submitted synchronously. Others are prepared first, and later requests wait for them.

import { fromHex } from '../../base/bytes.ts'
import { KEY_HASH_MAX, type ProduceSink } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { batchFailure, isCompressed, validateCompressed } from './batch-validation.ts'
import { type Failure, failure } from './errors.ts'
import type { KafkaClientSession } from './handler.ts'
import { mapInChunks } from './items.ts'
import { type SequencedBatch, SequenceGaps } from './sequence-gaps.ts'
import { findTopic } from './topics.ts'

/** A connection with more failed producers than this is closed. */
const GAPS_MAX = 100_000
/** The errors after which a client sends the same batch again. */
const RETRIABLE: ReadonlySet<number> = new Set([
  KAFKA_ERROR.CORRUPT_MESSAGE,
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
])

/** One partition's batch, with its outcome once `run` has resolved. */
export interface PartitionWrite extends SequencedBatch {
  /** Undefined while the topic has not been found. */
  view: TopicView | undefined
  failed: Failure | undefined
  baseOffset: number
}

interface WriteOptions {
  readonly acks: number
  readonly timeoutMs: number
  readonly version: number
}

export class ProducePipeline {
  private readonly session: KafkaClientSession
  private readonly gaps = new SequenceGaps()
  /** Resolves when all earlier requests have been submitted. Undefined if they already are. */
  private submitted: Promise<unknown> | undefined

  constructor(session: KafkaClientSession) {
    this.session = session
  }

  async run(writes: readonly PartitionWrite[], options: WriteOptions): Promise<void> {
    const unprepared = writes.filter(
      ({ view, failed, batch }) =>
        failed === undefined && (view === undefined || isCompressed(batch)),
    )
    // The connection commits after all requests of a received chunk.
    if (unprepared.length === 0 && this.submitted === undefined)
      return await this.submit(writes, options)
    const prepared = mapInChunks(this.session, unprepared, (write) => this.prepare(write, options))
    const submitted = Promise.all([prepared, this.submitted]).then(() => {
      if (this.submitted === submitted) this.submitted = undefined
      const stored = this.submit(writes, options)
      this.session.broker.records.commit()
      return { stored }
    })
    this.submitted = submitted
    await (await submitted).stored
  }

  private async prepare(write: PartitionWrite, { version }: WriteOptions): Promise<void> {
    const found = write.view ?? (await findTopic(this.session, { name: write.topic }))
    if ('errorCode' in found) {
      write.failed = found
      return
    }
    write.view = found
    if (!isCompressed(write.batch)) return
    write.failed = await validateCompressed(
      this.session,
      write.batch,
      found.policy.maxMessageBytes,
      version,
    )
  }

  private submit(
    writes: readonly PartitionWrite[],
    { acks, timeoutMs }: WriteOptions,
  ): Promise<void> {
    const { broker, context } = this.session
    return new Promise((resolve) => {
      let pending = writes.length
      if (pending === 0) resolve()
      const at = (slot: number): PartitionWrite => writes[slot] as PartitionWrite
      const settle = (slot: number, failed?: Failure): void => {
        if (failed === undefined) this.gaps.onStored(at(slot))
        else this.onFailed(at(slot), failed)
        if (--pending === 0) resolve()
      }
      const sink: ProduceSink = {
        produced(slot, offset) {
          at(slot).baseOffset = offset
          settle(slot)
        },
        refused: (slot, code, message) =>
          settle(slot, batchFailure(at(slot).batch, { code, message })),
        allowsAnyFirstSequence: (slot) => !this.gaps.isAfterGap(at(slot), this.now()),
      }
      for (const [slot, { view, failed, partition, batch }] of writes.entries()) {
        if (view === undefined || failed !== undefined) settle(slot, failed)
        else
          broker.records.produce(context, {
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
          })
      }
    })
  }

  private onFailed(write: PartitionWrite, failed: Failure): void {
    const { gaps } = this
    const isOutOfOrder = failed.errorCode === KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER
    write.failed =
      isOutOfOrder && gaps.isAfterGap(write, this.now())
        ? failure('NOT_LEADER_OR_FOLLOWER', "the producer's previous batch must be retried first")
        : failed
    if (!RETRIABLE.has(failed.errorCode)) return
    gaps.onRetriableError(write, this.now())
    if (gaps.size > GAPS_MAX) this.session.close(`over ${GAPS_MAX} of its producers are failing`)
  }

  private now(): number {
    return this.session.ports.clock.monotonic()
  }
}
