// Feeds the task queue of a `run` whose progress is committed, from the log and from the backlogs
// of its partitions, and fetches the requests of operators.

import { AsyncResource } from 'node:async_hooks'
import { Deque } from '../../../base/collections/deque.ts'
import { type Deadline, deadlineIn, sleep } from '../../../base/timing.ts'
import { partitionKey } from '../../../model/group/membership.ts'
import { decodeProgress } from '../../../model/group/progress-codec.ts'
import type { DescribedProgress } from '../../../model/group/progress-messages.ts'
import type { ConsumerRecord } from '../../api.ts'
import { isTransient } from '../../group/member-offsets.ts'
import type { OwnedPartition } from '../../group/owned-partition.ts'
import { BACKGROUND_CALL_TIMEOUT_MS } from '../../group/timings.ts'
import {
  fetchGroupProgress,
  fetchRecordRequests,
  type StoredProgress,
} from '../../offsets/progress.ts'
import type { KeyedQueue, Task } from '../keyed-queue.ts'
import { type BacklogKey, BacklogMemory } from './backlog.ts'
import type { WatchedStarts } from './crash-watch.ts'
import type { WorkHost } from './host.ts'
import { KeyBudget } from './key-budget.ts'
import { PartitionWork, type SharedWork } from './partition-work.ts'
import { StartLock } from './start-lock.ts'
import { type Ownership, reportSurvivedCalls } from './survived-calls.ts'
import { takesTurns } from './suspect-rules.ts'

const TICK_MS = 1000

export class WorkQueue implements SharedWork {
  readonly host: WorkHost
  readonly lock: StartLock
  readonly memory: BacklogMemory = new BacklogMemory()
  readonly budget: KeyBudget = new KeyBudget()
  readonly watchedStarts: WatchedStarts = { count: 0 }
  readonly partitions: Set<PartitionWork> = new Set()
  readonly queued: SharedWork['queued'] = { fromLog: 0, fromBacklog: 0 }
  successes = 0
  private readonly tasks: KeyedQueue
  private readonly taskOf: (record: ConsumerRecord, keyId: number) => Task
  /** Bounded by the keys in the backlogs. */
  private readonly ready = new Deque<{ readonly work: PartitionWork; readonly key: BacklogKey }>()
  /** By `partitionKey`: this consumer's latest ownership of the partition. */
  private readonly earlier = new Map<string, Ownership>()
  /** Gives the handlers of the backlogs the `AsyncLocalStorage` context in which `run` was called. */
  private readonly scope = new AsyncResource('EastGuardRun')
  private isFeeding = false

  constructor(host: WorkHost, tasks: KeyedQueue, taskOf: WorkQueue['taskOf']) {
    this.host = host
    this.tasks = tasks
    this.lock = new StartLock(host.cluster.ports.clock, () => this.suspects)
    this.taskOf = taskOf
  }

  get hasBacklog(): boolean {
    for (const work of this.partitions) if (work.hasBacklog) return true
    return false
  }

  /** The log may always have one record in the queue, or a long backlog would keep it out. */
  get isOpenToLog(): boolean {
    return this.queued.fromLog === 0 && this.queued.fromBacklog > 0 && !this.tasks.hasFailed
  }

  /** Starts the progress of a claimed partition. */
  restore(owned: OwnedPartition, { progress, requests }: StoredProgress): PartitionWork {
    const work = new PartitionWork(this, owned)
    const { epoch, survived = [] } = this.earlier.get(partitionKey(owned)) ?? {}
    // A consumer that was evicted could not release the partition, but it has not crashed.
    const isOwn = progress?.epoch === epoch
    const { topicId, partition } = owned
    this.earlier.set(partitionKey(owned), {
      topicId,
      partition,
      epoch: owned.epoch,
      survived: work.survived,
    })
    if (progress !== undefined) work.restore(progress, !progress.isReleased && !isOwn, survived)
    for (const request of requests) work.apply(request)
    return work
  }

  /** Never rejects. */
  async onLeave(deadline: Deadline): Promise<void> {
    const { cluster, settings } = this.host
    await reportSurvivedCalls(this.host, this.earlier.values(), deadline).catch((err: unknown) =>
      cluster.ports.log.debug('could not withdraw a crash', { group: settings.group, err }),
    )
  }

  private get suspects(): number {
    return [...this.partitions].reduce((sum, { tracked }) => sum + tracked.suspects().length, 0)
  }

  async hasSeveralSuspects(signal: AbortSignal): Promise<boolean> {
    if ([...this.partitions].reduce((sum, work) => sum + work.runnableSuspects, 0) > 1) return true
    const { cluster, settings } = this.host
    const own = new Set([...this.partitions].map(({ owned }) => partitionKey(owned)))
    const deadline = deadlineIn(cluster.ports.clock, BACKGROUND_CALL_TIMEOUT_MS, signal)
    // A failed lookup is no fault of the record, so it must neither fail it nor count against it.
    const all = await fetchGroupProgress(cluster, settings.group, deadline).catch(() => undefined)
    return all?.some((each) => !own.has(partitionKey(each)) && this.hasSuspect(each)) ?? true
  }

  private hasSuspect(stored: DescribedProgress[number]): boolean {
    const { records = [], crashes = 0 } = decodeProgress(stored.progress)?.progress ?? {}
    const hasOwner = this.host.hasOwner(partitionKey(stored))
    const wallMs = this.host.cluster.retryClock.wall()
    return records
      .filter((each) => each.lastOffset >= stored.committed && takesTurns(each, hasOwner, wallMs))
      .some(
        ({ state, totalCrashes = crashes - 1 }) =>
          state === 'suspect' || state === 'alone' || (state === 'started' && totalCrashes > 0),
      )
  }

  get isOverBudget(): boolean {
    return this.budget.isUsedUp(this.partitions.size / Math.max(1, this.host.groupPartitions()))
  }

  onReady(work: PartitionWork, key: BacklogKey): void {
    this.ready.push({ work, key })
  }

  onBacklogChanged(): void {
    this.tasks.wake()
  }

  onPauseChanged(): void {
    for (const work of this.partitions) work.checkPause()
    this.feedSoon()
  }

  /** Like `feed`, for a caller inside which no handler may start. */
  feedSoon(): void {
    if (this.ready.size > 0) void Promise.resolve().then(() => this.feed())
  }

  /** While both have records, the backlogs get half of the slots, and the log gets the others. */
  feed(): void {
    if (this.isFeeding || this.ready.size === 0) return
    this.isFeeding = true
    const { tasks, queued } = this
    const share = Math.max(1, this.host.run.concurrency >> 1)
    while (queued.fromBacklog < share || !(this.host.hasNewRecords() || tasks.isFull)) {
      const next = this.ready.shift()
      if (next === undefined) break
      const delivery = next.work.deliver(next.key)
      if (delivery === undefined) continue
      const task = this.taskOf(delivery.record, delivery.keyId)
      this.scope.runInAsyncScope(() => tasks.add(task, delivery))
    }
    this.isFeeding = false
  }

  /** Rejects when the signal fires. */
  async tickUntil(signal: AbortSignal): Promise<never> {
    const { clock } = this.host.cluster.ports
    for (;;) {
      await sleep(clock, TICK_MS, signal)
      for (const work of this.partitions) work.tick(clock.monotonic())
      await this.applyRequests(signal).catch((error: unknown) => {
        if (!isTransient(error)) throw error
      })
    }
  }

  private async applyRequests(signal: AbortSignal): Promise<void> {
    const { cluster, settings } = this.host
    const tracking = [...this.partitions].filter(({ tracked }) => tracked.size > 0)
    if (tracking.length === 0) return
    const deadline = deadlineIn(cluster.ports.clock, cluster.settings.requestTimeoutMs, signal)
    const requests = await fetchRecordRequests(cluster, settings.group, deadline)
    const byKey = new Map(tracking.map((work) => [partitionKey(work.owned), work]))
    for (const request of requests) {
      const work = byKey.get(partitionKey(request))
      if (work?.signal.aborted === false) work.apply(request)
    }
  }
}
