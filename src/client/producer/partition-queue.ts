// The send queue of one partition: ordering, retries and idempotent sequence numbers. Sans-IO.
//
//      open ──> closed ──> in flight (up to 5) ──> stored
//                 ^            │
//              retries <───────┘ rejected, or response lost
//
// Ordering. After a failure nothing is sent until every in-flight batch has an outcome. Failed
// batches are then resent first, in their original order. The leader accepts only the next sequence
// number (docs/internals/replication.md), so batches after a rejected one get OUT_OF_ORDER_SEQUENCE
// and are retried too.
//
// Idempotence. A batch keeps its producer id, epoch and sequence across retries, so the leader can
// deduplicate it. A sequence gap arises when a batch fails permanently or the leader loses the
// producer's state. The queue then bumps the epoch and restarts at sequence 0. A batch is
// renumbered only if every attempt was definitely rejected. A batch in doubt may be stored under
// its old number, so it fails with `maybeStored: true`: only the caller knows whether a loss or a
// duplicate is worse. Delayed copies are fenced once the leader has seen the new epoch.
//
// Deduplication. The leader may refuse a batch for its ids, and the rest of it is then sent under
// the same first sequence. That changes all later sequences, so such a batch is in flight alone.
//
// Epochs are per partition, like the leader's producer state, so a gap affects no other partition.

import { EastGuardError } from '../../base/errors.ts'
import type { DuplicateRecord } from '../../model/batch/deduplication.ts'
import type { ProducerBatch, ProducerIdentity } from './batch.ts'
import { refusesIds, withoutDuplicates, withoutIds } from './refused-ids.ts'

const SEQUENCES = 2 ** 31
export const EPOCH_MAX = 0x7fff
/** A batch fails if it still hits a sequence gap after this many epoch bumps. */
const RESTARTS_MAX = 3

/**
 * Errors that guarantee that the attempt was not stored. NOT_ENOUGH_REPLICAS is excluded: it is
 * also returned for an appended entry, which may commit when brokers return.
 */
const NOT_STORED_CODES: ReadonlySet<string> = new Set([
  'BATCH_TOO_LARGE',
  'CORRUPT_BATCH',
  'FRAME_TOO_LARGE',
  'IDEMPOTENCE_REQUIRED',
  'INVALID_ACKS',
  'INVALID_SCHEDULE',
  'INVALID_TIMESTAMP',
  'MALFORMED_REQUEST',
  'NOT_AUTHORIZED',
  'NOT_READY',
  'OUT_OF_ORDER_SEQUENCE',
  'PRODUCER_FENCED',
  'RECORD_TOO_LARGE',
  'SCHEDULES_FULL',
  'STORAGE_FULL',
  'TOO_MANY_REQUESTS',
  'TOPIC_PROTECTED',
  'TRANSACTION_ABORTED',
  'TRANSACTIONS_DISABLED',
  'UNKNOWN_OPERATION',
  'UNKNOWN_PARTITION',
  'UNKNOWN_PRODUCER_ID',
  'UNKNOWN_TOPIC',
  'UNSUPPORTED_BATCH',
  'KEY_REQUIRED',
])

export interface PartitionQueueOptions {
  readonly topic: string
  readonly partition: number
  readonly idempotent: boolean
  /** A named or transactional producer must not raise its epoch, or it would share one with its successor. */
  readonly named?: boolean
  /** Maximum batches in flight. */
  readonly window: number
  /** A batch has its outcome and leaves the queue. Called once for each. */
  settled(batch: ProducerBatch): void
}

export class PartitionQueue {
  readonly topic: string
  readonly partition: number
  /** The batch that accepts new records. */
  open: ProducerBatch | undefined
  /** True during the back-off after a failure. */
  backingOff = false
  /** The latest rejection since a batch was stored. It also holds up the batches behind its own. */
  private rejection: EastGuardError | undefined
  private readonly options: PartitionQueueOptions
  private readonly closed: ProducerBatch[] = []
  private retries: ProducerBatch[] = []
  private inFlight: ProducerBatch[] = []
  private identity: ProducerIdentity | undefined
  private nextSequence = 0
  private nextOrder = 0
  private recovering = false
  private hasSequenceGap = false
  private lastBatchAtMs = Infinity

  constructor(options: PartitionQueueOptions) {
    this.topic = options.topic
    this.partition = options.partition
    this.options = options
  }

  get idempotent(): boolean {
    return this.options.idempotent
  }

  get empty(): boolean {
    return (
      this.open === undefined &&
      this.closed.length + this.retries.length + this.inFlight.length === 0
    )
  }

  /**
   * The producer id is missing, fenced or out of epochs. `take` yields nothing until `identify`.
   */
  get needsIdentity(): boolean {
    return this.options.idempotent && this.identity === undefined
  }

  identify(identity: ProducerIdentity): void {
    this.identity = identity
    this.nextSequence = 0
  }

  /**
   * Starts a new epoch if the leader may have forgotten this idle producer. Otherwise a batch that is
   * in doubt, as after a redirect, would meet a sequence gap and fail.
   */
  beforeBatch(nowMs: number, expiryMs: number = Infinity): void {
    if (nowMs - this.lastBatchAtMs > expiryMs / 2 && this.empty && this.options.named !== true)
      this.bumpEpoch()
    this.lastBatchAtMs = nowMs
  }

  /** Closes and queues the open batch, and returns it for compression. */
  closeBatch(): ProducerBatch | undefined {
    const batch = this.open
    if (batch === undefined) return undefined
    this.open = undefined
    batch.order = this.nextOrder++
    this.closed.push(batch)
    return batch
  }

  /** Whether another batch could be sent now, so that the open one may be closed early. */
  get hasCapacity(): boolean {
    return (
      !this.backingOff &&
      !this.recovering &&
      this.retries.length + this.closed.length === 0 &&
      this.inFlight.length < this.options.window &&
      this.mayJoinFlight(this.open)
    )
  }

  /** The next batch to send, now in flight; undefined when it must wait. */
  take(): ProducerBatch | undefined {
    if (this.backingOff || this.inFlight.length >= this.options.window) return undefined
    if (this.recovering) {
      if (this.inFlight.length > 0) return undefined
      this.recovering = false
      if (this.hasSequenceGap) this.bumpEpoch()
    }
    if (this.needsIdentity) return undefined
    const batch = this.retries[0] ?? this.closed[0]
    if (batch === undefined || batch.compressing || !this.withinWindow(batch)) return undefined
    if (!this.mayJoinFlight(batch)) return undefined
    if (this.retries[0] === batch) this.retries.shift()
    else this.closed.shift()
    if (this.identity !== undefined && !batch.sequenced) this.number(batch, this.identity)
    this.inFlight.push(batch)
    return batch
  }

  /**
   * The leader remembers only a producer's latest batches. Running too far ahead of an
   * unacknowledged batch would evict it, and a retry could not learn its offset.
   */
  private withinWindow(batch: ProducerBatch): boolean {
    for (const other of this.inFlight) {
      if (batch.order - other.order >= this.options.window) return false
    }
    return true
  }

  private mayJoinFlight(batch: ProducerBatch | undefined): boolean {
    const first = this.inFlight[0]
    return first === undefined || (!first.hasIds && !first.endsEpoch && batch?.hasIds !== true)
  }

  bytesOf(batch: ProducerBatch): Uint8Array {
    return batch.bytes(this.identity)
  }

  onStored(batch: ProducerBatch, baseOffset: number): void {
    if (!this.leaveFlight(batch)) return
    this.rejection = undefined
    if (batch.endsEpoch) this.endEpoch()
    batch.stored(this.partition, baseOffset)
    this.options.settled(batch)
  }

  onDuplicates(batch: ProducerBatch, duplicates: readonly DuplicateRecord[]): void {
    this.replace(batch, () => withoutDuplicates(batch, this.partition, duplicates))
  }

  /** The leader has refused the batch for its ids, and `rest` returns the records to send again. */
  private replace(batch: ProducerBatch, rest: () => readonly ProducerBatch[]): void {
    if (!this.leaveFlight(batch)) return
    this.rejection = undefined
    if (batch.sequenced) this.nextSequence = batch.sequence
    const [next, ...later] = batch.settled ? [] : rest()
    // These are not in doubt: a batch is divided only if it repeats an id, so no attempt is stored.
    this.closed.unshift(...later)
    if (next !== undefined) {
      // A delayed attempt and the rest start at one sequence, so the leader stores only one of them.
      next.inDoubt = batch.inDoubt
      next.endsEpoch = batch.inDoubt
      if (this.identity !== undefined) this.number(next, this.identity)
      this.retries.unshift(next)
    } else if (batch.inDoubt) this.endEpoch()
    this.options.settled(batch)
  }

  private number(batch: ProducerBatch, identity: ProducerIdentity): void {
    batch.assignSequence(identity, this.nextSequence)
    this.nextSequence = (this.nextSequence + batch.count) % SEQUENCES
  }

  private endEpoch(): void {
    this.hasSequenceGap = true
    this.recovering = true
  }

  /** Handles an error response. Returns true if the sender should back off and retry. */
  onRejected(batch: ProducerBatch, error: EastGuardError): boolean {
    if (error.code === 'DUPLICATE_SEQUENCE') {
      this.onStored(batch, -1)
      return false
    }
    if (batch.hasIds && refusesIds(error)) {
      // A delayed attempt may yet be accepted, and resending its other records would repeat them.
      if (batch.inDoubt) return this.leaveFlight(batch) && this.abandon(batch, error)
      this.replace(batch, () => withoutIds(batch, withMaybeStored(error, false)))
      return false
    }
    const isOutOfSequence =
      error.code === 'OUT_OF_ORDER_SEQUENCE' || error.code === 'UNKNOWN_PRODUCER_ID'
    if (!isOutOfSequence && error.retriable) this.rejection = error
    batch.lastError = isOutOfSequence ? (this.rejection ?? error) : error
    if (!NOT_STORED_CODES.has(error.code)) batch.inDoubt = true
    const wasFirst = this.isFirst(batch)
    if (!this.leaveFlight(batch)) return false
    if (isOutOfSequence) {
      if (wasFirst && batch.restarts >= RESTARTS_MAX) return this.abandon(batch, error)
      if (wasFirst) this.hasSequenceGap = true
      return this.requeue(batch)
    }
    if (error.code === 'PRODUCER_FENCED') this.identity = undefined
    return error.retriable ? this.requeue(batch) : this.abandon(batch, error)
  }

  /** Handles a request without a response. `maybeArrived`: the broker may have received it. */
  onNoResponse(batch: ProducerBatch, error: EastGuardError, maybeArrived: boolean): boolean {
    if (maybeArrived) batch.inDoubt = true
    this.rejection = undefined
    batch.lastError = error
    if (!this.leaveFlight(batch)) return false
    return error.retriable ? this.requeue(batch) : this.abandon(batch, error)
  }

  /** Fails batches past their deadline. In-flight ones stay tracked until their request ends. */
  expire(nowMs: number, timeoutError: (cause?: EastGuardError) => EastGuardError): void {
    const errorOf = ({ lastError }: ProducerBatch): EastGuardError =>
      timeoutError(lastError ?? this.rejection)
    for (const batch of this.inFlight) {
      if (batch.deadlineMs <= nowMs && !batch.settled)
        batch.failed(withMaybeStored(errorOf(batch), true))
    }
    for (const line of [this.retries, this.closed]) {
      while (line.length > 0 && (line[0] as ProducerBatch).deadlineMs <= nowMs) {
        const batch = line.shift() as ProducerBatch
        this.abandon(batch, errorOf(batch))
      }
    }
    const { open } = this
    if (open !== undefined && open.deadlineMs <= nowMs) {
      this.open = undefined
      this.abandon(open, errorOf(open))
    }
  }

  /** Fails every batch, for example because the topic was deleted. */
  failAll(error: EastGuardError): void {
    const all = [...this.inFlight, ...this.retries, ...this.closed]
    if (this.open !== undefined) all.push(this.open)
    for (const batch of this.inFlight) batch.inDoubt = true
    this.inFlight = []
    this.retries = []
    this.closed.length = 0
    this.open = undefined
    for (const batch of all) {
      batch.failed(withMaybeStored(error, batch.inDoubt))
      this.options.settled(batch)
    }
  }

  /** Returns false if `failAll` has already removed the batch; its response is then ignored. */
  private leaveFlight(batch: ProducerBatch): boolean {
    const at = this.inFlight.indexOf(batch)
    if (at < 0) return false
    this.inFlight.splice(at, 1)
    return true
  }

  /** Whether no earlier batch is in flight or awaiting a retry. */
  private isFirst(batch: ProducerBatch): boolean {
    for (const other of this.inFlight) if (other.order < batch.order) return false
    return this.retries.length === 0 || (this.retries[0] as ProducerBatch).order > batch.order
  }

  private requeue(batch: ProducerBatch): boolean {
    this.recovering = true
    if (batch.settled) {
      // The batch has already timed out. Drop it, which leaves a sequence gap.
      this.hasSequenceGap = true
      this.options.settled(batch)
      return true
    }
    let at = this.retries.length
    while (at > 0 && (this.retries[at - 1] as ProducerBatch).order > batch.order) at--
    this.retries.splice(at, 0, batch)
    return true
  }

  private abandon(batch: ProducerBatch, error: EastGuardError): boolean {
    if (batch.sequenced) this.endEpoch()
    batch.failed(withMaybeStored(error, batch.inDoubt))
    this.options.settled(batch)
    return false
  }

  /** Bumps the epoch after a sequence gap. No batch may be in flight. */
  private bumpEpoch(): void {
    this.hasSequenceGap = false
    if (!this.options.idempotent) return
    const { identity } = this
    if (identity !== undefined) {
      this.identity =
        identity.epoch < EPOCH_MAX && this.options.named !== true
          ? { producerId: identity.producerId, epoch: identity.epoch + 1 }
          : undefined
    }
    this.nextSequence = 0
    const retries = this.retries
    this.retries = []
    for (const batch of retries) {
      if (batch.inDoubt) this.abandonInDoubt(batch)
      else {
        batch.clearSequence()
        this.retries.push(batch)
      }
    }
  }

  private abandonInDoubt(batch: ProducerBatch): void {
    const { lastError } = batch
    const reason =
      lastError === undefined
        ? ''
        : `; the last attempt ended with ${lastError.code}: ${lastError.message}`
    const error = new EastGuardError(
      'OUT_OF_ORDER_SEQUENCE',
      `a batch for ${this.topic}/${this.partition} may or may not be stored: its response was lost and an earlier batch is missing${reason}`,
      {
        cause: lastError,
        hint: 'check the topic for the records, or resend them if duplicates are acceptable',
      },
    )
    batch.failed(withMaybeStored(error, true))
    this.options.settled(batch)
  }
}

function withMaybeStored(error: EastGuardError, maybeStored: boolean): EastGuardError {
  return new EastGuardError(error.code, error.message, {
    cause: error.cause,
    hint: error.hint,
    detail: { ...error.detail, maybeStored },
  })
}
