// A Produce request from the submission of its batches until each has an outcome. As on the native
// produce path, that takes no promise, closure or timer of its own.

import type { ErrorCode } from '../../base/errors.ts'
import type { ProduceSink, TransactionalWrite } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import { batchFailure, type ValidatedWrite } from './batch-validation.ts'
import { type Failure, failure } from './errors.ts'
import type { SequencedBatch } from './sequence-gaps.ts'
import { PRODUCE_TIMEOUT_MS_MIN } from './timings.ts'

const TIMED_OUT = failure(
  'REQUEST_TIMED_OUT',
  'the batch was not acknowledged in time, and may still be stored',
)

/** One partition's batch, and its outcome. */
export interface PartitionWrite extends SequencedBatch, ValidatedWrite {
  /** Undefined while the topic has not been found. */
  view: TopicView | undefined
  failed: Failure | undefined
  baseOffset: number
  isSettled: boolean
  /** Whether it was refused because its predecessor may be on its way to a former leader. */
  mayHaveOvertaken: boolean
}

export interface ProduceCall {
  readonly writes: readonly PartitionWrite[]
  readonly acks: number
  /** When the request times out, on the monotonic clock. */
  readonly deadline: number
  readonly version: number
  readonly transaction: TransactionalWrite | undefined
  /** Every write has its outcome. This may be called from within a commit. */
  onComplete(): void
  onFailure(error: unknown): void
}

export interface SubmissionOwner {
  mayBeFirst(write: PartitionWrite): boolean
  onSettled(write: PartitionWrite, failed: Failure | undefined): void
  onComplete(submission: Submission): void
}

export class Submission implements ProduceSink {
  readonly call: ProduceCall
  private readonly owner: SubmissionOwner
  private pending: number

  constructor(owner: SubmissionOwner, call: ProduceCall) {
    this.owner = owner
    this.call = call
    this.pending = call.writes.length
    if (this.pending === 0) call.onComplete()
  }

  get isComplete(): boolean {
    return this.pending === 0
  }

  produced(slot: number, baseOffset: number): void {
    this.at(slot).baseOffset = baseOffset
    this.settle(slot, undefined)
  }

  refused(slot: number, code: ErrorCode, message: string): void {
    this.settle(slot, batchFailure(this.at(slot).batch, { code, message }))
  }

  allowsAnyFirstSequence(slot: number): boolean {
    return this.owner.mayBeFirst(this.at(slot))
  }

  settle(slot: number, failed: Failure | undefined): void {
    const write = this.at(slot)
    if (write.isSettled) return
    write.isSettled = true
    this.owner.onSettled(write, failed)
    if (--this.pending > 0) return
    this.owner.onComplete(this)
    this.call.onComplete()
  }

  expire(): void {
    for (const slot of this.call.writes.keys()) this.settle(slot, TIMED_OUT)
  }

  private at(slot: number): PartitionWrite {
    return this.call.writes[slot] as PartitionWrite
  }
}

/**
 * Times out the submissions of a connection with one timer, which is not cancelled when they
 * complete. An appended batch has no time-out of its own: it waits for its replicas or for a roll.
 */
export class Deadlines {
  private readonly clock: Clock
  /** The connection's limit on requests in flight bounds them. */
  private readonly waiting: Submission[] = []
  /** When the timer fires; Infinity if there is none. */
  private checkAtMs = Infinity
  private timer: Timer | undefined

  constructor(clock: Clock) {
    this.clock = clock
  }

  add(submission: Submission): void {
    const { acks, deadline } = submission.call
    if (acks === 0 || submission.isComplete) return
    this.waiting.push(submission)
    this.checkBy(deadline)
  }

  delete(submission: Submission): void {
    const at = this.waiting.indexOf(submission)
    if (at === 0) this.waiting.shift()
    else if (at > 0) this.waiting.splice(at, 1)
  }

  /** A timer of at most PRODUCE_TIMEOUT_MS_MIN is early enough for later requests, and soon lets go of a closed connection. */
  private checkBy(deadline: number): void {
    if (this.checkAtMs <= deadline) return
    const nowMs = this.clock.monotonic()
    const waitMs = Math.min(PRODUCE_TIMEOUT_MS_MIN, Math.max(0, Math.ceil(deadline - nowMs)))
    this.checkAtMs = Math.min(deadline, nowMs + waitMs)
    this.timer?.cancel()
    this.timer = this.clock.after(waitMs, () => this.check())
  }

  private check(): void {
    const nowMs = this.clock.monotonic()
    this.checkAtMs = Infinity
    for (const submission of this.waiting.slice()) {
      if (submission.call.deadline <= nowMs) submission.expire()
      else this.checkBy(submission.call.deadline)
    }
  }
}
