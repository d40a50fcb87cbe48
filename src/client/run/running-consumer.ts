// Adds `run` to the group consumer: a loop that hands each delivery to a keyed queue.

import { EastGuardError } from '../../base/errors.ts'
import type { ConsumerBatch, ConsumerRecord } from '../api.ts'
import type { GroupConsumer } from '../group/api.ts'
import { GroupLogConsumer } from '../group/group-consumer.ts'
import type { Destination, RateLimit, RunOptions } from './api.ts'
import { CallGate, type CallLimit } from './call-gate.ts'
import { FailedRecords } from './failed-records.ts'
import { GroupShare } from './group-share.ts'
import { type Delivery, KeyedQueue, type Task } from './keyed-queue.ts'
import type { WorkHost } from './progress/host.ts'
import type { PartitionWork } from './progress/partition-work.ts'
import { removalOf, withGiveUpHint } from './progress/removed-records.ts'
import { WorkQueue } from './progress/work-queue.ts'
import { independentId, keyId } from './records.ts'
import { type RunSettings, runSettings } from './settings.ts'
import { writeToStream } from './stream-destination.ts'
import { HandlerTasks } from './tasks.ts'
import { WatchedSignal } from './watched-signal.ts'

const SIGNALS_NOT_WATCHED =
  'this runtime does not show whether a handler has seen its signal fire, so every call that takes the signal and outlives it is repeated'

export class RunningConsumer extends GroupLogConsumer implements GroupConsumer {
  /** Set by a `run` with `autoCommit`, whose progress is committed. */
  private work: WorkQueue | undefined

  async run(options: RunOptions): Promise<void> {
    const { cluster } = this
    const { group, autoCommit } = this.settings
    const { telemetry } = cluster.settings
    const settings = runSettings(options, this.settings)
    const failures = new FailedRecords(cluster, group, settings)
    const tasks = new HandlerTasks(cluster, this.settings, settings, failures)
    await this.prepare(failures.check())
    const queue = this.startQueue(settings.concurrency)
    queue.gate.limit = this.limitOf(settings.rateLimit, queue.gate)
    if (settings.eachRecord !== undefined) this.graceMs = settings.handlerGraceMs
    if (autoCommit) this.trackProgress(queue, settings, tasks)
    // The base class's iterators yield the raw bytes, which dead letters need.
    if (settings.eachBatch !== undefined)
      return this.fill(queue, super.batches(), (batch) => {
        telemetry?.onConsumed(group, batch, batch.records.length)
        const delivery = this.admit(batch.records[0] as ConsumerRecord, 0)
        if (delivery !== undefined) queue.add(tasks.ofBatch(batch), delivery)
      })
    const records = { [Symbol.asyncIterator]: () => super[Symbol.asyncIterator]() }
    return this.fill(queue, records, (record) => {
      telemetry?.onConsumed(group, record, 1)
      const isIndependent = record.key === null && settings.nonBlockingRetries
      const id = isIndependent ? independentId(record) : keyId(record)
      const delivery = this.admit(record, id)
      if (delivery !== undefined) queue.add(tasks.ofRecord(record, id), delivery)
    })
  }

  writeTo(destination: Destination, format: (batch: ConsumerBatch) => unknown): Promise<void> {
    const source = { run: this.run.bind(this), fail: this.fail.bind(this) }
    return writeToStream(source, destination, format)
  }

  /** Awaits a step before the first join. Closing the client fails it, which is no error of the run. */
  async prepare(step: Promise<void>): Promise<void> {
    await step.catch((error: unknown) => {
      if (this.closing === undefined) throw error
    })
  }

  /** Resolves when the consumer has closed. A task's failure closes it and is rethrown. */
  async runBatches(concurrency: number, taskOf: (batch: ConsumerBatch) => Task): Promise<void> {
    const queue = this.startQueue(concurrency)
    await this.fill(queue, super.batches(), (batch) => queue.add(taskOf(batch), this.deferTask()))
  }

  protected override get hasBacklog(): boolean {
    return this.work?.hasBacklog === true
  }

  /** A record that waited in its slot is read again from the log, and not through the backlog. */
  protected override onUnreadable(error: EastGuardError): void {
    const removal = removalOf(error)
    const { topic, partition } = error.detail
    const work = [...(this.work?.partitions ?? [])].find(
      ({ owned }) => owned.topic === topic && owned.partition === partition,
    )
    const record = work?.tracked.get(work.owned.position)
    if (work === undefined || record === undefined || removal?.offset !== record.offset)
      return super.onUnreadable(error)
    if (!work.onRemoved(record))
      return super.onUnreadable(withGiveUpHint(removal, this.settings.group))
    // Another listed record needs a decision of its own.
    const listed = [...work.tracked.values()]
      .map(({ offset }) => offset)
      .filter((offset) => offset > record.offset)
    const next = Math.min(removal.earliest, ...listed)
    if (next > record.offset + 1)
      this.cluster.ports.log.warn('skipped the removed records behind one that was given up', {
        group: this.settings.group,
        topic,
        partition,
        from: record.offset + 1,
        to: next - 1,
      })
    work.owned.moveTo(next)
    this.readers.get(work.owned.topicId)?.reset()
  }

  protected override onPauseChanged(): void {
    this.work?.onPauseChanged()
  }

  protected override onNoNewRecords(): void {
    this.work?.feedSoon()
  }

  private startQueue(concurrency: number): KeyedQueue {
    if (this.started)
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'run() needs a consumer that has not been run or iterated',
      )
    const { clock, log } = this.cluster.ports
    if (!WatchedSignal.isExact) log.warn(SIGNALS_NOT_WATCHED, { group: this.settings.group })
    const gate = new CallGate(clock, this.cluster.retryClock)
    this.tasks = new KeyedQueue(clock, gate, concurrency, this.settings.releaseTimeoutMs, {
      shares: () => Array.from(this.assigned.values(), ({ queueShare }) => queueShare),
      onStopChanged: (share) => {
        for (const { topicId, queueShare } of this.assigned.values())
          if (queueShare === share) this.readers.get(topicId)?.reset()
        if (share.stoppedAbove > 0) this.tasks?.wake()
      },
      onChange: () => {
        this.work?.feed()
        this.onTasksChanged()
      },
      onError: (error) => {
        for (const partition of this.work?.partitions ?? []) partition.clearAttempts()
        this.fail(error)
      },
    })
    return this.tasks
  }

  private limitOf(limit: RateLimit | undefined, gate: CallGate): CallLimit | undefined {
    if (limit?.scope !== 'group') return limit
    const share = new GroupShare(this.cluster.ports, this.settings, limit, () => gate.schedule())
    this.member.policy = share
    return share
  }

  private trackProgress(queue: KeyedQueue, run: RunSettings, tasks: HandlerTasks): void {
    const { cluster, settings, member } = this
    const host: WorkHost = {
      cluster,
      settings,
      run,
      hasLease: this.hasLease,
      mayHaveBlockedPeers: (count) => member.mayHaveBlockedPeers(count),
      groupPartitions: () => member.session?.state.owners.size ?? 0,
      hasOwner: (key) => member.session?.state.owners.has(key) ?? true,
      hasNewRecords: () => this.pollable.size > 0,
      isPaused: this.host.isPaused,
      commitSoon: (owned) => member.commitSoon(owned),
      onFinished: () => {
        this.progressMs = cluster.ports.clock.monotonic()
      },
      onRetryRequested: () => queue.gate.resume(),
      onFullChanged: ({ topicId }) => this.readers.get(topicId)?.reset(),
      onUnreadable: (error) => queue.failAfterEarlier(error),
    }
    const work = new WorkQueue(host, queue, (record, id) => tasks.ofRecord(record, id))
    this.work = work
    member.offsets.restoreProgress = (owned, stored) => work.restore(owned, stored)
    member.onLeave = (deadline) => work.onLeave(deadline)
    member.untilClosed((signal) => work.tickUntil(signal))
  }

  /** Takes the loop's delivery, which starts with `record`. Undefined if it needs no task now. */
  private admit(record: ConsumerRecord, id: number): Delivery | undefined {
    if (this.work === undefined) return this.deferTask()
    const owned = this.takeDelivered()
    // A seek since the loop took the record has dropped it.
    const isCurrent = owned.deliveredFrom <= record.offset
    const delivery = isCurrent ? (owned.progress as PartitionWork).admit(record, id) : undefined
    owned.acknowledge()
    owned.endDelivery()
    return delivery
  }

  private async fill<T>(
    queue: KeyedQueue,
    deliveries: AsyncIterable<T>,
    add: (item: T) => void,
  ): Promise<void> {
    const { work } = this
    for await (const item of deliveries) {
      add(item)
      while (queue.isFull && this.closing === undefined && work?.isOpenToLog !== true)
        await queue.changed()
    }
  }
}
