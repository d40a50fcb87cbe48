// Feeds the task queue of a `run` whose progress is committed, from the log and from the backlogs
// of its partitions, and fetches the requests of operators.

import { AsyncResource } from 'node:async_hooks'
import { Deque } from '../../../base/collections/deque.ts'
import { deadlineIn, sleep } from '../../../base/timing.ts'
import { partitionKey } from '../../../model/group/membership.ts'
import type { ConsumerRecord } from '../../api.ts'
import { isTransient } from '../../group/member-offsets.ts'
import type { OwnedPartition } from '../../group/owned-partition.ts'
import { fetchRecordRequests, type StoredProgress } from '../../offsets/progress.ts'
import type { KeyedQueue, Task } from '../keyed-queue.ts'
import type { BacklogKey, BacklogMemory } from './backlog.ts'
import type { WatchedStarts } from './crash-watch.ts'
import type { WorkHost } from './host.ts'
import { PartitionWork, type SharedWork } from './partition-work.ts'
import { StartLock } from './start-lock.ts'

const TICK_MS = 1000
const NOT_STORED =
  'the cluster is below feature level 4 and cannot store the progress of run(), so a restart or a rebalance repeats the records after the first one that waits'

export class WorkQueue implements SharedWork {
  readonly host: WorkHost
  readonly lock: StartLock = new StartLock()
  readonly memory: BacklogMemory = { bytes: 0 }
  readonly watchedStarts: WatchedStarts = { count: 0 }
  readonly partitions: Set<PartitionWork> = new Set()
  readonly queued: SharedWork['queued'] = { fromLog: 0, fromBacklog: 0 }
  storesDetails = false
  private readonly tasks: KeyedQueue
  private readonly taskOf: (record: ConsumerRecord, keyId: number) => Task
  /** Bounded by the keys in the backlogs. */
  private readonly ready = new Deque<{ readonly work: PartitionWork; readonly key: BacklogKey }>()
  /** By `partitionKey`: the epoch with which this consumer last owned the partition. */
  private readonly epochs = new Map<string, number>()
  /** Gives the handlers of the backlogs the `AsyncLocalStorage` context in which `run` was called. */
  private readonly scope = new AsyncResource('EastGuardRun')
  private isFeeding = false
  private hasWarned = false

  constructor(host: WorkHost, tasks: KeyedQueue, taskOf: WorkQueue['taskOf']) {
    this.host = host
    this.tasks = tasks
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

  /** Starts the progress of a claimed partition. `stored` is undefined below feature level 4. */
  restore(owned: OwnedPartition, stored: StoredProgress | undefined): PartitionWork {
    const { cluster, settings, run } = this.host
    if (stored === undefined && run.nonBlockingRetries && !this.hasWarned) {
      this.hasWarned = true
      cluster.ports.log.warn(NOT_STORED, { group: settings.group })
    }
    this.storesDetails ||= stored?.storesDetails === true
    const work = new PartitionWork(this, owned)
    const { progress, requests = [] } = stored ?? {}
    // A consumer that was evicted could not release the partition, but it has not crashed.
    const isOwn = progress?.epoch === this.epochs.get(partitionKey(owned))
    this.epochs.set(partitionKey(owned), owned.epoch)
    if (progress !== undefined) work.restore(progress, !progress.isReleased && !isOwn)
    for (const request of requests) work.apply(request)
    return work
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
