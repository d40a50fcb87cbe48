// Runs deferred deliveries concurrently, and those with the same key one at a time in order.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { DeferredRecords } from '../group/api.ts'
import { isDeserializerError } from '../record-conversion.ts'

export interface Task {
  readonly key: string
  readonly bytes: number
  readonly run: (deferred: DeferredRecords) => Promise<unknown>
}

interface Queued extends Abortable {
  readonly task: Task
  /** Counts the tasks in the order of their delivery. */
  readonly serial: number
  readonly deferred: DeferredRecords
  /** The following task of the same key. */
  next?: Queued
}

/** Limits on reading ahead to find work for free slots. */
const TASKS_MAX = 20_000
const BYTES_MAX = 32 * 1024 * 1024

export class KeyedQueue {
  private readonly clock: Clock
  private readonly concurrency: number
  private readonly failureWaitMs: number
  private readonly onError: (error: unknown) => void
  private readonly lastByKey = new Map<string, Queued>()
  private running = 0
  private size = 0
  private bytes = 0
  private added = 0
  /** After a failure, the tasks from this serial on are not started. */
  private stopAt = Infinity
  /** Reported when the queue is empty, or when no task has ended for `failureWaitMs`. */
  private pendingFailure: unknown
  private failureTimer: Timer | undefined
  private waiters: (() => void)[] = []

  constructor(
    clock: Clock,
    concurrency: number,
    failureWaitMs: number,
    onError: (error: unknown) => void,
  ) {
    this.clock = clock
    this.concurrency = concurrency
    this.failureWaitMs = failureWaitMs
    this.onError = onError
  }

  get isEmpty(): boolean {
    return this.size === 0
  }

  get isFull(): boolean {
    if (this.stopAt !== Infinity) return true
    return this.running >= this.concurrency || this.size >= TASKS_MAX || this.bytes >= BYTES_MAX
  }

  /** The queue must not be full. */
  add(task: Task, deferred: DeferredRecords): void {
    const queued: Queued = {
      task,
      serial: this.added++,
      deferred,
      onAbort: () => deferred.abandon(),
    }
    const previous = this.lastByKey.get(task.key)
    this.lastByKey.set(task.key, queued)
    this.size++
    this.bytes += task.bytes
    if (previous === undefined) void this.runKey(queued)
    else {
      previous.next = queued
      if (!deferred.signal.aborted) watchAbort(deferred.signal, queued)
    }
  }

  /**
   * Reports an unreadable record once the tasks before it have ended, so that the group can resume
   * after it without a gap. By default, all queued tasks are before it.
   */
  failAfterEarlier(error: unknown, serial: number = this.added): void {
    if (serial >= this.stopAt) return
    this.stopAt = serial
    this.pendingFailure = error
    this.checkFailure()
  }

  /** Resolves when the next task ends, or on `wake`. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.waiters.push(resolve))
  }

  wake(): void {
    for (const resolve of this.waiters.splice(0)) resolve()
  }

  private async runKey(queued: Queued): Promise<void> {
    const { task, deferred } = queued
    this.running++
    unwatchAbort(deferred.signal, queued)
    await this.attempt(queued)
    this.running--
    this.size--
    this.bytes -= task.bytes
    if (queued.next === undefined) this.lastByKey.delete(task.key)
    else void this.runKey(queued.next)
    if (this.pendingFailure !== undefined) this.checkFailure()
    this.wake()
  }

  /** An earlier task may retry without limit, and must not hide the failure for that long. */
  private checkFailure(): void {
    this.failureTimer?.cancel()
    const report = (): void => this.fail(this.pendingFailure)
    if (this.isEmpty) report()
    else this.failureTimer = this.clock.after(this.failureWaitMs, report)
  }

  private fail(error: unknown): void {
    this.stopAt = 0
    this.pendingFailure = undefined
    this.failureTimer?.cancel()
    this.onError(error)
  }

  private async attempt({ task, serial, deferred }: Queued): Promise<void> {
    if (serial >= this.stopAt || deferred.signal.aborted) return deferred.abandon()
    try {
      await task.run(deferred)
      deferred.finish()
    } catch (error) {
      deferred.abandon()
      // The partition's next owner handles an interrupted record again.
      if (deferred.signal.aborted) return
      if (isDeserializerError(error)) this.failAfterEarlier(error, serial)
      else this.fail(error)
    }
  }
}
