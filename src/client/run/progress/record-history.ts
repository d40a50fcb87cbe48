// Decides from the committed history of a record or batch when, and whether, its handler is called.

import { EastGuardError } from '../../../base/errors.ts'
import { RECORD_ERROR_CHARS_MAX, type TrackedRecord } from '../../../model/group/progress.ts'
import { errorText } from '../../error-summary.ts'
import type { RunningTask } from '../keyed-queue.ts'
import type { AttemptHistory } from '../retry.ts'
import type { Round } from './start-lock.ts'
import { SuspectCall, type SuspectPartition } from './suspect-call.ts'
import { hasFailed, totalCrashesOf, waitsWithoutSlot } from './suspect-rules.ts'
import type { RecordSpan } from './tracked-records.ts'

/** Ends a task whose record has moved to the backlog, where it waits without a slot. */
export const MOVED_TO_BACKLOG: Error = new Error('the record waits in the backlog')
/** Ends the attempts of a batch that has to be divided, because one of its records was given up. */
export const BATCH_DIVIDED: Error = new Error('a record of the batch was given up')

export interface HistoryPartition extends SuspectPartition {
  onCallEnded(span: RecordSpan): void
  onCallSucceeded(): void
  /** The suspect is about to free the only slot. */
  holdFor(suspect: TrackedRecord): void
}

interface HistoryDelivery {
  /** Returns false if the record has to wait in its slot. */
  moveToBacklog(task: RunningTask): boolean
}

export class RecordHistory implements AttemptHistory {
  private readonly partition: HistoryPartition
  private readonly delivery: HistoryDelivery
  private readonly task: RunningTask
  private readonly span: RecordSpan
  /** The attempt's hold on the partition's lock, from `begin` until `end`. */
  private running: Round | SuspectCall | undefined
  /** Commits name the record as running, although it is no suspect. */
  private isWatched = false

  constructor(
    partition: HistoryPartition,
    delivery: HistoryDelivery,
    task: RunningTask,
    span: RecordSpan,
  ) {
    this.partition = partition
    this.delivery = delivery
    this.task = task
    this.span = span
  }

  get attempts(): number {
    return this.partition.tracked.get(this.span.offset)?.attempts ?? 0
  }

  get crashes(): number {
    return totalCrashesOf(this.partition.tracked.get(this.span.offset))
  }

  /** Whether the record has no history, and the partition is not looking for the cause of a crash. */
  get isPlain(): boolean {
    const { tracked, watch } = this.partition
    const { offset } = this.span
    return watch.crashes === 0 && tracked.get(offset) === undefined && !tracked.isSuspect(offset)
  }

  untilDue(): Promise<void> | undefined {
    const { tracked, host } = this.partition
    if (tracked.size === 0) return undefined
    const { offset, lastOffset } = this.span
    if (lastOffset > offset && tracked.firstGivenUp(offset) <= lastOffset) throw BATCH_DIVIDED
    const record = tracked.get(offset)
    if (record === undefined) return undefined
    if (record.state === 'given-up') throw this.givenUp(record.error)
    if (tracked.isDue(offset)) {
      if (hasFailed(host.run, record)) throw this.crashed(record.crashes)
      return undefined
    }
    if (this.delivery.moveToBacklog(this.task)) throw MOVED_TO_BACKLOG
    const freesSlot = record.state === 'suspect' && waitsWithoutSlot(host.run)
    if (freesSlot && host.run.concurrency === 1) this.partition.holdFor(record)
    const due = new Promise<void>((resolve) => tracked.whenDue(offset, this, resolve))
    return freesSlot ? this.task.waitWithoutSlot(due) : this.task.waitForRetry(due)
  }

  begin(): Promise<void> | undefined {
    if (this.running !== undefined) return undefined
    const { tracked, lock, signal } = this.partition
    if (tracked.isSuspect(this.span.offset)) return this.beginSuspect()
    const round = lock.tryAcquire()
    if (round !== undefined) return this.beginShared(round)
    return lock.acquire(undefined, signal).then((granted) => this.beginShared(granted))
  }

  end(): void {
    this.leave(true)
  }

  cancel(): void {
    this.leave(false)
  }

  onSucceeded(): void {
    this.partition.onCallSucceeded()
  }

  onFailed(attempts: number, delayMs: number, error: unknown): void {
    const { tracked } = this.partition
    tracked.update(this.span, { attempts, error: storedError(error) })
    tracked.delay(this.span, delayMs)
  }

  /** Lists a record that stops the run or is overdue, so that an operator can see it and give it up. */
  onLastError(error: unknown): void {
    const { tracked, signal } = this.partition
    if (!signal.aborted) tracked.update(this.span, { error: storedError(error) })
  }

  /** The halves of a failed batch have attempts of their own. */
  onHalved(): void {
    this.partition.tracked.update(this.span, { attempts: 0, dueAtMs: 0, error: '' })
  }

  private beginShared(round: Round): Promise<void> | undefined {
    const { host, tracked, watch } = this.partition
    this.running = round
    if (watch.crashes === 0) return undefined
    const nowMs = host.cluster.ports.clock.monotonic()
    if (!watch.isWatching(nowMs)) return undefined
    this.isWatched = true
    tracked.update(this.span, { state: 'started' })
    return watch.onStart(nowMs) ? this.partition.untilCommitted() : undefined
  }

  private async beginSuspect(): Promise<void> {
    const call = new SuspectCall(this.partition, this.span)
    await call.begin(this.logFields())
    this.running = call
  }

  private leave(hasRun: boolean): void {
    const { running, partition } = this
    if (running === undefined) return
    this.running = undefined
    if (hasRun) partition.onCallEnded(this.span)
    if (running instanceof SuspectCall) return void running.end(hasRun)
    if (this.isWatched) {
      this.isWatched = false
      partition.watch.onEnd()
      partition.tracked.update(this.span, { state: 'waiting' })
    }
    partition.lock.release(running)
  }

  private givenUp(lastError: string): EastGuardError {
    const reason = lastError === '' ? '' : `; its last error was ${lastError}`
    return this.failure('RECORD_GIVEN_UP', `was given up by an operator${reason}`)
  }

  private crashed(crashes: number): EastGuardError {
    const what = `ended the process ${crashes} times while it ran alone`
    const { log } = this.partition.host.cluster.ports
    log.error(`a record ${what}, and is treated as failed`, this.logFields())
    return this.failure('HANDLER_CRASHED', what)
  }

  private failure(code: 'RECORD_GIVEN_UP' | 'HANDLER_CRASHED', what: string): EastGuardError {
    const { topic, partition } = this.partition.owned
    const { offset } = this.span
    const message = `the record at offset ${offset} of ${topic}/${partition} ${what}`
    return new EastGuardError(code, message, { detail: { topic, partition, offset } })
  }

  private logFields(): Record<string, unknown> {
    const { host, owned } = this.partition
    const { topic, partition } = owned
    return { group: host.settings.group, topic, partition, offset: this.span.offset }
  }
}

function storedError(error: unknown): string {
  // A cut can leave half of a surrogate pair, which UTF-8 cannot store.
  return Buffer.from(errorText(error, RECORD_ERROR_CHARS_MAX)).toString()
}
