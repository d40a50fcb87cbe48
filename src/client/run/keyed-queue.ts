// Runs deferred deliveries concurrently, and those with the same key one at a time in order.

import { type Abortable, unwatchAbort, watchAbort } from '../aborts.ts'
import type { DeferredRecords } from '../group/api.ts'

export interface Task {
  readonly key: string
  readonly bytes: number
  readonly run: (deferred: DeferredRecords) => Promise<unknown>
}

interface Queued extends Abortable {
  readonly task: Task
  readonly deferred: DeferredRecords
  /** The following task of the same key. */
  next?: Queued
}

/** Limits on reading ahead to find work for free slots. */
const TASKS_MAX = 20_000
const BYTES_MAX = 32 * 1024 * 1024

export class KeyedQueue {
  private readonly concurrency: number
  private readonly onError: (error: unknown) => void
  private readonly lastByKey = new Map<string, Queued>()
  private running = 0
  private size = 0
  private bytes = 0
  private failed = false
  private waiters: (() => void)[] = []

  constructor(concurrency: number, onError: (error: unknown) => void) {
    this.concurrency = concurrency
    this.onError = onError
  }

  get isEmpty(): boolean {
    return this.size === 0
  }

  get isFull(): boolean {
    return this.running >= this.concurrency || this.size >= TASKS_MAX || this.bytes >= BYTES_MAX
  }

  /** The queue must not be full. */
  add(task: Task, deferred: DeferredRecords): void {
    const queued: Queued = { task, deferred, onAbort: () => deferred.abandon() }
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
    await this.attempt(task, deferred)
    this.running--
    this.size--
    this.bytes -= task.bytes
    if (queued.next === undefined) this.lastByKey.delete(task.key)
    else void this.runKey(queued.next)
    this.wake()
  }

  private async attempt(task: Task, deferred: DeferredRecords): Promise<void> {
    if (this.failed || deferred.signal.aborted) return deferred.abandon()
    try {
      await task.run(deferred)
      deferred.finish()
    } catch (error) {
      deferred.abandon()
      // The partition's next owner handles an interrupted record again.
      if (deferred.signal.aborted) return
      this.failed = true
      this.onError(error)
    }
  }
}
