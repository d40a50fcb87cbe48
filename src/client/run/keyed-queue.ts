// Runs deferred deliveries concurrently, and those with the same key one at a time in order. A key
// whose partition is paused gives up its slot, and its tasks do not count towards the limits.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { DeferredRecords } from '../group/api.ts'
import { isDeserializerError } from '../record-conversion.ts'
import type { CallGate } from './call-gate.ts'
import { KeyMap, type TaskKey } from './key-map.ts'
import { QueueLimits, type QueueShare, type QueueSources } from './queue-limits.ts'

/** A deferred record or batch, and its partition. */
export interface Delivery {
  readonly deferred: DeferredRecords
  /** For running calls. It fires with `deferred.signal`, or after their grace time. */
  readonly callSignal: AbortSignal
  readonly queueShare: QueueShare
  isPaused(): boolean
  /** Whether an earlier delivery of the partition is unfinished. */
  followsUnfinished(): boolean
  /** A failed record needs no more work. `previous` is the offset before it in its batch, if any. */
  onSkipped?(offset: number, previous: number | undefined): void
}

export interface RunningTask {
  readonly delivery: Delivery
  /** Undefined unless the partition is paused. Resolves when the task has a slot again. */
  whilePaused(): Promise<void> | undefined
  /** Removes the later tasks of the same key, and returns their deliveries, which are not settled. */
  takeFollowing(): Delivery[]
  readonly overdueCalls: KeyedQueue['overdueCalls']
  readonly gate: CallGate
  onAttemptFailed(): void
  /** Counts the task as waiting for a retry until `wait` settles. It keeps its slot. */
  waitForRetry(wait: Promise<void>): Promise<void>
  /** The same, but others may use its slot. Call `whilePaused` afterwards to get one again. */
  waitWithoutSlot(wait: Promise<void>): Promise<void>
}

interface QueueEvents extends QueueSources {
  /** A slot may have become free, or `wake` was called. */
  onChange(): void
  onError(error: unknown): void
}

export interface Task extends TaskKey {
  readonly bytes: number
  readonly run: (running: RunningTask) => Promise<unknown>
}

interface Queued extends Abortable, RunningTask {
  readonly task: Task
  /** Counts the tasks in the order of their delivery. */
  readonly serial: number
  /** The following task of the same key. */
  next: Queued | undefined
}

/** The first task of a key that waits for `resume`, and the totals of that key's tasks. */
interface Paused extends Abortable {
  readonly delivery: Delivery
  readonly size: number
  readonly bytes: number
  readonly proceed: () => void
}

/** An error that waits for earlier tasks. */
interface PendingFailure {
  readonly error: unknown
  /** If set, only the earlier tasks of its partition are waited for. */
  readonly delivery: Delivery | undefined
}

/** In an outage, each task that frees its slot lets one more record become a suspect. */
const WITHOUT_SLOT_MAX = 500

export class KeyedQueue {
  /** When an attempt last failed that will be repeated. */
  retriedMs = 0
  /** The tasks that wait for a retry. */
  waitingForRetry = 0
  /** When each running call passed `handlerTimeoutMs`, oldest first. */
  readonly overdueCalls: Map<object, number> = new Map()
  readonly gate: CallGate
  private readonly clock: Clock
  private readonly concurrency: number
  private readonly failureWaitMs: number
  private readonly events: QueueEvents
  private readonly lastByKey = new KeyMap<Queued>()
  private readonly paused = new Set<Paused>()
  /** No longer paused, and waiting for a slot. */
  private readonly resumed = new Set<Paused>()
  private running = 0
  /** A part of `waitingForRetry`. */
  private withoutSlot = 0
  private readonly limits: QueueLimits
  private added = 0
  /** After a failure, the tasks from this serial on are not started. */
  private stopAt = Infinity
  /** Reported when the earlier tasks have ended, or after `failureWaitMs`; see `checkFailure`. */
  private pendingFailure: PendingFailure | undefined
  private failureTimer: Timer | undefined
  private waiters: (() => void)[] = []

  constructor(
    clock: Clock,
    gate: CallGate,
    concurrency: number,
    failureWaitMs: number,
    events: QueueEvents,
  ) {
    this.clock = clock
    this.concurrency = concurrency
    this.failureWaitMs = failureWaitMs
    this.events = events
    this.gate = gate
    this.limits = new QueueLimits(clock, events)
  }

  get isEmpty(): boolean {
    return this.lastByKey.size === 0
  }

  get hasFailed(): boolean {
    return this.stopAt !== Infinity
  }

  /** Whether a task has a slot, and does not wait for a retry. */
  get isBusy(): boolean {
    return this.running > this.waitingForRetry - this.withoutSlot
  }

  get isFull(): boolean {
    if (this.hasFailed) return true
    return this.running >= this.concurrency || this.limits.areReached
  }

  /** Resumed keys may have taken the slots since `isFull` was false. The task then waits for one. */
  add(task: Task, delivery: Delivery): void {
    const { deferred } = delivery
    const queued: Queued = {
      task,
      serial: this.added++,
      delivery,
      next: undefined,
      onAbort: () => deferred.abandon(),
      whilePaused: () => this.whilePaused(queued),
      takeFollowing: () => this.takeFollowing(queued),
      gate: this.gate,
      overdueCalls: this.overdueCalls,
      onAttemptFailed: this.onAttemptFailed,
      waitForRetry: this.waitForRetry,
      waitWithoutSlot: this.waitWithoutSlot,
    }
    const previous = this.lastByKey.replace(task, queued)
    this.limits.count(delivery.queueShare, 1, task.bytes)
    if (previous === undefined) void this.runKey(queued)
    else {
      previous.next = queued
      if (!deferred.signal.aborted) watchAbort(deferred.signal, queued)
    }
  }

  /** Continues the tasks whose partitions are no longer paused. */
  resume(): void {
    for (const each of this.paused) {
      if (each.delivery.isPaused()) continue
      this.paused.delete(each)
      this.resumed.add(each)
    }
    this.fillSlots()
  }

  /**
   * Reports a failed record once the tasks before it have ended, so that the group can resume
   * after it without a gap. By default, all queued tasks are before it.
   */
  failAfterEarlier(error: unknown, serial: number = this.added, delivery?: Delivery): void {
    if (serial >= this.stopAt) return
    this.stopAt = serial
    this.pendingFailure = { error, delivery }
    this.checkFailure()
  }

  /** Reports a failure that waits for earlier tasks at once. */
  reportFailure(): void {
    const { pendingFailure } = this
    if (pendingFailure === undefined) return
    this.stopAt = 0
    this.pendingFailure = undefined
    this.failureTimer?.cancel()
    this.events.onError(pendingFailure.error)
  }

  /** Resolves when the next task ends, or on `wake`. */
  changed(): Promise<void> {
    return new Promise((resolve) => this.waiters.push(resolve))
  }

  wake(): void {
    if (this.waiters.length > 0) for (const resolve of this.waiters.splice(0)) resolve()
    this.events.onChange()
  }

  private readonly onAttemptFailed = (): void => {
    this.retriedMs = this.clock.monotonic()
  }

  private readonly waitForRetry = (wait: Promise<void>): Promise<void> => {
    this.waitingForRetry++
    return wait.finally(() => this.waitingForRetry--)
  }

  private readonly waitWithoutSlot = (wait: Promise<void>): Promise<void> => {
    if (this.withoutSlot >= WITHOUT_SLOT_MAX) return this.waitForRetry(wait)
    this.withoutSlot++
    this.running--
    this.fillSlots()
    this.wake()
    return this.waitForRetry(wait).finally(() => {
      this.withoutSlot--
      this.running++
    })
  }

  private takeFollowing(queued: Queued): Delivery[] {
    const following: Delivery[] = []
    for (let each = queued.next; each !== undefined; each = each.next) {
      unwatchAbort(each.delivery.deferred.signal, each)
      this.limits.count(each.delivery.queueShare, -1, -each.task.bytes)
      following.push(each.delivery)
    }
    queued.next = undefined
    this.lastByKey.replace(queued.task, queued)
    return following
  }

  private whilePaused(queued: Queued): Promise<void> | undefined {
    const { delivery } = queued
    const isPaused = delivery.isPaused()
    if (!isPaused && this.running <= this.concurrency) return undefined
    let [size, bytes] = [0, 0]
    for (let each: Queued | undefined = queued; each !== undefined; each = each.next) {
      size++
      bytes += each.task.bytes
    }
    return new Promise((proceed) => {
      const paused: Paused = { delivery, size, bytes, proceed, onAbort: () => this.unpause(paused) }
      watchAbort(delivery.deferred.signal, paused)
      if (isPaused) this.paused.add(paused)
      else this.resumed.add(paused)
      this.running--
      this.limits.count(delivery.queueShare, -size, -bytes)
      this.fillSlots()
      this.wake()
    })
  }

  private fillSlots(): void {
    for (const each of this.resumed) {
      if (this.running >= this.concurrency) return
      this.unpause(each)
    }
  }

  private unpause(paused: Paused): void {
    unwatchAbort(paused.delivery.deferred.signal, paused)
    this.paused.delete(paused)
    this.resumed.delete(paused)
    this.running++
    this.limits.count(paused.delivery.queueShare, paused.size, paused.bytes)
    paused.proceed()
  }

  private async runKey(queued: Queued): Promise<void> {
    const { task, delivery } = queued
    this.running++
    unwatchAbort(delivery.deferred.signal, queued)
    await this.attempt(queued)
    this.running--
    this.limits.count(delivery.queueShare, -1, -task.bytes)
    if (queued.next === undefined) this.lastByKey.delete(task)
    else void this.runKey(queued.next)
    if (this.resumed.size > 0) this.fillSlots()
    if (this.pendingFailure !== undefined) this.checkFailure()
    this.wake()
  }

  /** An earlier task may retry without limit, and must not hide the failure for that long. */
  private checkFailure(): void {
    const delivery = this.pendingFailure?.delivery
    if (this.isEmpty || delivery?.followsUnfinished() === false) return this.reportFailure()
    // A long queue of one key must not hide a handler's error either, so its wait is not extended.
    if (delivery !== undefined && this.failureTimer !== undefined) return
    this.failureTimer?.cancel()
    this.failureTimer = this.clock.after(this.failureWaitMs, () => this.reportFailure())
  }

  private async attempt(queued: Queued): Promise<void> {
    const { task, serial } = queued
    const { deferred } = queued.delivery
    if (serial >= this.stopAt || deferred.signal.aborted) return deferred.abandon()
    try {
      await task.run(queued)
      deferred.finish()
    } catch (error) {
      deferred.abandon()
      // The partition's next owner handles an interrupted record again.
      if (deferred.signal.aborted) return
      this.failAfterEarlier(error, serial, isDeserializerError(error) ? undefined : queued.delivery)
    }
  }
}
