// The group consumer: delivers the records of the member's partitions while its lease is valid,
// and tracks which of them the application has finished.

import { type Abortable, unwatchAbort, watchAbort } from '../../base/aborts.ts'
import { EastGuardError } from '../../base/errors.ts'
import { aborted, deadlineIn, nextTurn } from '../../base/timing.ts'
import type { TopicId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { CallOptions, CloseOptions, ConsumerBatch, ConsumerRecord } from '../api.ts'
import { closeRefusal, closeWithin } from '../closing.ts'
import { IdleTimer } from '../consumer/idle-timer.ts'
import { OPEN_TRANSACTION_CHECK_MS } from '../consumer/timings.ts'
import type { Cluster } from '../network/cluster.ts'
import type { Delivery, KeyedQueue } from '../run/keyed-queue.ts'
import type { InputConsumer } from '../transaction/consumed-records.ts'
import {
  objectArgument,
  optionalList,
  topicArgument,
  wholeArgument,
} from '../validation/arguments.ts'
import { checkNoOptions } from '../validation/call-options.ts'
import type {
  ConsumerStatus,
  DeferredRecords,
  GroupCloseOptions,
  GroupConsumer,
  TopicPartition,
  TopicPartitionOffset,
} from './api.ts'
import { Member } from './member.ts'
import type { Commit } from './member-offsets.ts'
import type { OwnedPartition } from './owned-partition.ts'
import { isCalledByStream, readsAhead } from './read-ahead.ts'
import type { GroupSettings } from './settings.ts'
import { partitionStatuses, statusDeadline, total } from './status.ts'
import { HEARTBEAT_YIELD_MS } from './timings.ts'
import {
  type ReaderHost,
  type ReadyBatch,
  TopicReader,
  takeBatch,
  takeRecord,
} from './topic-reader.ts'

type Result<T> = IteratorResult<T, undefined>
const END: Result<never> = { done: true, value: undefined }
/** Kafka's default for `max.poll.records`. */
const MERGED_RECORDS_DEFAULT = 500

export class GroupLogConsumer implements Omit<GroupConsumer, 'run' | 'writeTo'>, Abortable {
  protected readonly cluster: Cluster
  private readonly clock: Clock
  protected readonly settings: GroupSettings
  private readonly onClosed: () => void
  protected readonly member: Member
  /** By `nameOf`. */
  protected readonly assigned: Map<string, OwnedPartition> = new Map()
  protected readonly readers: Map<TopicId, TopicReader> = new Map()
  /** The readers to poll, in turn. Replaced whenever it empties, for the reason in PendingCalls. */
  protected pollable: Set<TopicReader> = new Set()
  private reader: TopicReader | undefined
  /** By `nameOf`: the highest `deliveredEnd` of earlier ownerships. Kept only without `autoCommit`. */
  private readonly earlierEnds = new Map<string, number>()
  /** The partition of the record or batch that the loop is processing. */
  private delivered: OwnedPartition | undefined
  private pausedAll = false
  /** Exceptions to `pausedAll`, by `nameOf`. They outlast rebalances. */
  private readonly paused = new Map<string, boolean>()
  protected started = false
  private startedMs: number | undefined
  /** The work of `run`. `stopAtEnd` and `idleTimeoutMs` wait for it. */
  protected tasks: KeyedQueue | undefined
  /** The `handlerGraceMs` of a `run` with `eachRecord`. */
  protected graceMs = 0
  /** The application is waiting for `next()`. */
  private waiting = false
  /** A stream pulls the records, so asking for the next one finishes none. */
  private isReadByStream = false
  private mergedRecordsMax = 0
  /** When a record was last finished. */
  protected progressMs: number | undefined
  /** When the consumer started, or `status` last found nothing for it to process. */
  private caughtUpMs = 0
  /** When `status` last found that the consumer only waits for retries. */
  private onlyWaitingMs = 0
  private yieldAtMs = 0
  private wake: (() => void) | undefined
  private waitsForTasks = false
  private failure: { readonly error: unknown } | undefined
  protected closing: Promise<void> | undefined
  protected readonly host: ReaderHost = {
    isPaused: (owned) =>
      (this.paused.size === 0 ? undefined : this.paused.get(nameOf(owned))) ?? this.pausedAll,
    prefetchBytes: () => Math.ceil(this.settings.reading.prefetchBytes / this.member.topicCount),
    mergedRecordsMax: () => this.mergedRecordsMax,
    startedMs: () => this.startedMs,
    onReady: (reader) => {
      this.pollable.add(reader)
      this.wake?.()
    },
    onUnreadable: (error) => this.onUnreadable(error),
    onResetToLatest: (owned) => this.member.commitSoon(owned),
    onError: (error) => this.fail(error),
  }

  protected readonly hasLease = (): boolean => this.member.hasLease(this.clock.monotonic())
  /** A handler that has caught its transaction's abort gets the records again, as a loop would. */
  private readonly onFinished = (owned: OwnedPartition, end: number): void => {
    if (owned.abortedFrom < end) this.seekOwned(owned, owned.abortedFrom, false)
    else this.progressMs = this.clock.monotonic()
  }

  constructor(cluster: Cluster, settings: GroupSettings, onClosed: () => void) {
    this.cluster = cluster
    this.clock = cluster.ports.clock
    this.settings = settings
    this.onClosed = onClosed
    this.member = new Member(cluster, settings, {
      onPartitions: (partitions) => this.onPartitions(partitions),
      graceMs: () => this.graceMs,
      onProgress: () => this.wake?.(),
      onError: (error) => this.fail(error),
    })
    const { signal } = settings.reading
    if (signal?.aborted === true) this.onAbort(signal)
    else if (signal !== undefined) watchAbort(signal, this)
  }

  [Symbol.asyncIterator](): AsyncIterator<ConsumerRecord, undefined> {
    return this.iterator(takeRecord)
  }

  batches(): AsyncIterable<ConsumerBatch> {
    const { maxBatchRecords } = this.settings
    const take = (ready: ReadyBatch): ConsumerBatch => takeBatch(ready, maxBatchRecords ?? Infinity)
    const iterator = (): AsyncIterator<ConsumerBatch, undefined> => {
      this.mergedRecordsMax = maxBatchRecords ?? MERGED_RECORDS_DEFAULT
      return this.iterator(take)
    }
    return { [Symbol.asyncIterator]: iterator }
  }

  defer(): DeferredRecords {
    return this.takeDelivered().defer(this.hasLease, this.onFinished)
  }

  /** Whether `run` has unfinished records outside `tasks`. */
  protected get hasBacklog(): boolean {
    return false
  }

  protected onUnreadable(error: EastGuardError): void {
    if (this.tasks === undefined) this.fail(error)
    else this.tasks.failAfterEarlier(error)
  }

  protected onPauseChanged(): void {}

  /** The loop has taken all fetched records. */
  protected onNoNewRecords(): void {}

  /** The partition of the loop's delivery, which the next `next()` then leaves alone. */
  protected takeDelivered(): OwnedPartition {
    const { delivered } = this
    if (delivered === undefined)
      throw new EastGuardError(
        'INVALID_ARGUMENT',
        'call defer() once per delivery, before requesting the next one',
      )
    this.delivered = undefined
    return delivered
  }

  /** Like `defer`, for the tasks of `run`. */
  protected deferTask(): Delivery {
    const owned = this.delivered as OwnedPartition
    const deferred = this.defer()
    const { position, previousEnd, seeks } = owned
    return {
      deferred,
      callSignal: owned.callSignal,
      queueShare: owned.queueShare,
      isPaused: () => this.host.isPaused(owned),
      followsUnfinished: () => !deferred.signal.aborted && owned.hasDeferredBefore(position),
      onSkipped: (offset, previous) => {
        if (this.settings.autoCommit || owned.seeks !== seeks) return
        owned.onSkipped(offset, previous === undefined ? previousEnd : previous + 1)
        this.member.commitSoon(owned)
      },
    }
  }

  async commit(offsets?: readonly TopicPartitionOffset[], ...further: unknown[]): Promise<void> {
    checkNoOptions('commit', further)
    const commits = optionalList(offsets, (input) => this.commitOf(input)) ?? this.finishedOffsets()
    // The loop's record may belong to an earlier ownership, or to a topic that was since recreated.
    const { delivered } = this
    const isLost = offsets !== undefined && delivered?.assigned === false
    if (isLost && commits.some(({ owned }) => nameOf(owned) === nameOf(delivered)))
      throw notOwned(this.settings.group, delivered)
    await this.member.offsets.commit(
      commits,
      deadlineIn(this.clock, this.cluster.settings.requestTimeoutMs),
    )
  }

  pause(partitions?: readonly TopicPartition[]): void {
    this.setPaused(partitions, true)
  }

  resume(partitions?: readonly TopicPartition[]): void {
    this.setPaused(partitions, false)
    this.tasks?.resume()
  }

  seek(to: TopicPartitionOffset): void {
    const { owned, offset } = this.commitOf(to)
    this.seekOwned(owned, offset, true)
  }

  private seekOwned(owned: OwnedPartition, offset: number, mayRewind: boolean): void {
    owned.seek(offset, mayRewind)
    this.readers.get(owned.topicId)?.reset()
  }

  asTransactionInput(): InputConsumer {
    const { group, autoCommit } = this.settings
    if (autoCommit) {
      const error = commitsByItself(group)
      // Every record would fail alike, so `run` must not dead-letter them.
      if (this.tasks !== undefined) this.fail(error)
      throw error
    }
    this.member.offsets.commitsGaps = true
    return {
      group,
      fail: (error) => this.fail(error),
      isRunning: this.tasks !== undefined,
      earlierEnd: (partition) => this.earlierEnds.get(nameOf(partition)) ?? 0,
      ownedOf: (partition) => this.assigned.get(nameOf(partition)),
      moveTo: (owned, offset) => this.seekOwned(owned, offset, false),
      settled: () => this.member.offsets.settled(),
      release: (partitions) => {
        for (const owned of partitions) owned.fence()
        this.member.rebalancer?.reconcile()
      },
    }
  }

  /** Unlike `seek`, leaves earlier unfinished records unfinished. */
  putBack({ offset }: ConsumerRecord): void {
    const { delivered } = this
    if (delivered === undefined) return
    this.readers.get(delivered.topicId)?.reset()
    delivered.putBack(offset)
  }

  withhold(first: ConsumerRecord): () => boolean {
    const owned = this.delivered as OwnedPartition
    const { seeks } = owned
    this.waiting = true
    return () => {
      this.waiting = false
      if (owned.seeks !== seeks) return false
      if (owned.assigned && this.closing === undefined && !this.host.isPaused(owned)) return true
      this.putBack(first)
      return false
    }
  }

  position(partition: TopicPartition): number | undefined {
    return this.assigned.get(nameOf(partitionArgument(partition)))?.position
  }

  assignment(): readonly TopicPartition[] {
    return [...this.assigned.values()].map(({ topic, partition }) => ({ topic, partition }))
  }

  async status(options?: CallOptions): Promise<ConsumerStatus> {
    const { cluster, clock, host } = this
    const deadline = statusDeadline(cluster, options)
    const { isolation } = this.settings.reading
    const query = { isolation, isPaused: host.isPaused, deadline }
    const partitions = await partitionStatuses(cluster, [...this.assigned.values()], query)
    const nowMs = clock.monotonic()
    const member = this.hasLease()
    const isKnown = member && partitions.every(({ lag }) => lag !== null)
    const hasWork = partitions.some(({ lag, paused }) => !paused && lag !== 0)
    if (!this.started || (isKnown && !hasWork)) this.caughtUpMs = nowMs
    const { progressMs, failure, tasks } = this
    if (isKnown && tasks?.isBusy === false && (tasks.waitingForRetry > 0 || this.hasBacklog))
      this.onlyWaitingMs = nowMs
    const stalledSinceMs = Math.max(this.caughtUpMs, progressMs ?? 0)
    const [overdueMs = Infinity] = tasks?.overdueCalls.values() ?? []
    const activeMs = Math.max(stalledSinceMs, this.onlyWaitingMs, tasks?.retriedMs ?? 0)
    const progress = [...this.assigned.values()].flatMap((owned) => owned.progress ?? [])
    const open = this.started ? 'running' : 'new'
    return {
      state: failure !== undefined ? 'failed' : this.closing === undefined ? open : 'closed',
      error: failure?.error,
      connected: isKnown,
      member,
      lastProgressAt:
        progressMs === undefined ? null : Math.round(clock.wall() - nowMs + progressMs),
      stalledMs: Math.round(nowMs - stalledSinceMs),
      stuckMs: Math.round(nowMs - Math.min(activeMs, overdueMs)),
      waiting:
        progress.length === 0
          ? (tasks?.waitingForRetry ?? 0)
          : progress.reduce((sum, each) => sum + each.waitingRecords, 0),
      fullPartitions: progress.filter(({ isFull }) => isFull).length,
      lag: isKnown ? total(partitions, 'lag') : null,
      heldBack: isKnown ? total(partitions, 'heldBack') : null,
      unfinished:
        member && partitions.every(({ unfinished }) => unfinished !== null)
          ? total(partitions, 'unfinished')
          : null,
      partitions,
    }
  }

  close(options?: GroupCloseOptions): Promise<void> {
    const refusal = closeRefusal(options, ['leaveGroup'])
    if (refusal !== undefined) return Promise.reject(refusal)
    // The loop itself may be the caller, so its record cannot be waited for.
    this.delivered?.endDelivery()
    this.tasks?.reportFailure()
    const keepsMembership = options?.leaveGroup === false && this.settings.instanceId !== ''
    return closeWithin(this.cluster, 'closing the consumer', limitsOf(options), {
      close: () => this.shutDown(keepsMembership),
      endGrace: () => this.endGrace(),
      stopWaiting: () => this.stopWaiting(),
      abandon: () => this.abandon(),
      isInTransaction: false,
    })
  }

  endGrace(): void {
    this.member.rebalancer?.endGrace()
  }

  stopWaiting(): boolean {
    return this.member.rebalancer?.stopWaiting() === true
  }

  /** Makes `close` end without waiting for the application or the brokers. */
  abandon(): number {
    this.member.session?.stop()
    return 0
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  onAbort(signal: AbortSignal): void {
    this.fail(aborted(signal, `consuming in group '${this.settings.group}'`))
  }

  protected fail(error: unknown): void {
    if (this.closing === undefined) this.failure = { error }
    else
      this.cluster.ports.log.warn('a group consumer failed while closing', {
        group: this.settings.group,
        err: error,
      })
    void this.shutDown(false)
  }

  private shutDown(keepMembership: boolean): Promise<void> {
    const { signal } = this.settings.reading
    if (signal !== undefined) unwatchAbort(signal, this)
    this.closing ??= this.member.close(keepMembership).then(this.onClosed)
    this.wake?.()
    this.tasks?.wake()
    return this.closing
  }

  private iterator<T>(take: (ready: ReadyBatch) => T): AsyncIterator<T, undefined> {
    let isFirst = true
    const next = (): Promise<Result<T>> => {
      if (isFirst) {
        isFirst = false
        this.isReadByStream ||= this.tasks === undefined && isCalledByStream()
        if (this.isReadByStream && this.settings.autoCommit) return this.refuseStream()
      }
      return this.next(take)
    }
    // `return` cannot tell a break from an exception, so it leaves the last record unfinished.
    return { next, return: () => this.close().then(() => END) }
  }

  private async refuseStream(): Promise<never> {
    const error = readsAhead(this.settings.group)
    this.delivered?.endDelivery()
    this.delivered = undefined
    this.fail(error)
    await this.closing
    throw error
  }

  private next<T>(take: (ready: ReadyBatch) => T): Promise<Result<T>> {
    if (this.waiting)
      return Promise.reject(
        new EastGuardError(
          'INVALID_ARGUMENT',
          'calls to next() must not overlap; use defer() for concurrency',
        ),
      )
    const nowMs = this.clock.monotonic()
    // After an abort, the same records come again.
    if (this.delivered !== undefined && this.delivered.deliveredFrom !== Infinity)
      this.progressMs = nowMs
    this.delivered?.acknowledge()
    this.delivered?.endDelivery()
    this.delivered = undefined
    const ready = this.reader?.current
    if (ready === undefined || nowMs >= this.yieldAtMs || !this.member.hasLease(nowMs))
      return this.waitForNext(take, nowMs)
    this.delivered = ready.owned
    return Promise.resolve({ done: false, value: take(ready) })
  }

  private async waitForNext<T>(
    take: (ready: ReadyBatch) => T,
    startMs: number,
  ): Promise<Result<T>> {
    const { clock } = this
    const idle = new IdleTimer(this.cluster, this.settings.reading.idleTimeoutMs, startMs)
    let isIdle = false
    if (!this.started && this.closing === undefined) this.member.start()
    if (!this.started) this.caughtUpMs = startMs
    this.started = true
    this.startedMs ??= startMs
    this.waiting = true
    if (startMs >= this.yieldAtMs) {
      await nextTurn(clock)
      this.yieldAtMs = clock.monotonic() + HEARTBEAT_YIELD_MS
    }
    while (this.closing === undefined) {
      const nowMs = clock.monotonic()
      const ready = this.member.hasLease(nowMs) ? this.poll() : undefined
      if (ready !== undefined) {
        this.waiting = false
        this.delivered = ready.owned
        return { done: false, value: take(ready) }
      }
      if (
        (nowMs >= idle.checkAtMs || this.atEnd()) &&
        (this.tasks?.isEmpty === false || this.hasBacklog)
      )
        await this.waitForChange(Infinity, true)
      else if (this.atEnd() || isIdle) void this.shutDown(false)
      else if (nowMs < idle.checkAtMs) await this.waitForChange(idle.checkAtMs - nowMs)
      else {
        idle.tolerateFrom(this.member.rebalancer?.gainedAtMs ?? Number.NEGATIVE_INFINITY)
        const checked = idle.isIdle(this.idleWaitMs(nowMs))
        isIdle = (await checked.catch((error: unknown) => this.fail(error))) === true
      }
    }
    this.waiting = false
    await this.closing
    if (this.failure !== undefined) throw this.failure.error
    return END
  }

  private poll(): ReadyBatch | undefined {
    for (const reader of this.pollable) {
      this.reader = reader
      const ready = reader.poll()
      this.pollable.delete(reader)
      if (ready === undefined) continue
      // To the back, so that a busy topic cannot starve the others.
      this.pollable.add(reader)
      return ready
    }
    this.pollable = new Set()
    this.onNoNewRecords()
    return undefined
  }

  protected onTasksChanged(): void {
    if (this.waitsForTasks) this.wake?.()
  }

  private waitForChange(timeoutMs: number, includesTasks: boolean = false): Promise<void> {
    this.waitsForTasks = includesTasks
    return new Promise((resolve) => {
      const timer = timeoutMs === Infinity ? undefined : this.clock.after(timeoutMs, resolve)
      this.wake = () => {
        this.wake = undefined
        timer?.cancel()
        resolve()
      }
    })
  }

  /** Waits for unconfirmed peers, because a crashed one's partitions would be left unread. */
  private atEnd(): boolean {
    const { session, rebalancer } = this.member
    if (!this.settings.reading.stopAtEnd || session?.peersConfirmed !== true) return false
    return [...this.readers.values()].every(({ atEnd }) => atEnd) && rebalancer?.settled === true
  }

  /**
   * The idle timeout is an error unless every assigned partition has been read to its end. Resolves
   * with the time until the next check, or with 0 if the consumer is idle.
   */
  private async idleWaitMs(nowMs: number): Promise<number> {
    const { rebalancer } = this.member
    const hasLease = this.member.hasLease(nowMs)
    // After a crash loop, the peers keep a new member's partitions on purpose.
    if (hasLease && rebalancer?.waitsForPeer === true) return OPEN_TRANSACTION_CHECK_MS
    if (!hasLease || rebalancer?.settled !== true)
      throw new EastGuardError(
        'TIMEOUT',
        `waiting for partitions from group '${this.settings.group}' timed out`,
      )
    const waits = await Promise.all([...this.readers.values()].map((each) => each.idleWaitMs()))
    return waits.reduce((longest, waitMs) => Math.max(longest, waitMs), 0)
  }

  private onPartitions(partitions: readonly OwnedPartition[]): void {
    for (const owned of partitions) {
      const name = nameOf(owned)
      if (owned.phase === 'starting') this.assigned.set(name, owned)
      else if (!owned.assigned && this.assigned.get(name) === owned) this.assigned.delete(name)
      if (!this.settings.autoCommit && owned.deliveredEnd > (this.earlierEnds.get(name) ?? 0))
        this.earlierEnds.set(name, owned.deliveredEnd)
      this.updateReader(owned)
    }
  }

  private updateReader(owned: OwnedPartition): void {
    const { topicId, partition } = owned
    const reader =
      this.readers.get(topicId) ?? new TopicReader(this.cluster, this.settings, this.host)
    if (owned.phase === 'active') reader.partitions.set(partition, owned)
    else if (reader.partitions.get(partition) === owned) reader.partitions.delete(partition)
    else return
    if (reader.partitions.size > 0) this.readers.set(topicId, reader)
    else this.readers.delete(topicId)
    reader.reset()
  }

  private setPaused(partitions: unknown, paused: boolean): void {
    const named = optionalList(partitions, partitionArgument)
    const before = [...this.assigned.values()].filter(
      (owned) => this.host.isPaused(owned) !== paused,
    )
    if (named === undefined) {
      this.pausedAll = paused
      this.paused.clear()
    }
    for (const partition of named ?? []) this.paused.set(nameOf(partition), paused)
    for (const owned of before)
      if (this.host.isPaused(owned) === paused) this.readers.get(owned.topicId)?.reset()
    this.onPauseChanged()
  }

  private finishedOffsets(): Commit[] {
    const { delivered } = this
    if (this.isReadByStream) throw readsAhead(this.settings.group)
    if (this.closing !== undefined && this.assigned.size === 0)
      throw new EastGuardError(
        'CLOSED',
        'the consumer is closed; commit before leaving the loop, or in onRevoked',
      )
    // A commit in a callback says nothing about the record that the loop is processing.
    if (delivered !== undefined && !this.waiting && this.member.rebalancer?.inCallback !== true) {
      if (!delivered.assigned) throw notOwned(this.settings.group, delivered)
      delivered.acknowledge()
    }
    return [...this.assigned.values()].map((owned) => ({ owned, offset: owned.finished }))
  }

  private commitOf(input: unknown): Commit {
    const { offset, ...partition } = offsetArgument(input)
    const owned = this.assigned.get(nameOf(partition))
    if (owned === undefined) throw notOwned(this.settings.group, partition)
    return { owned, offset }
  }
}

function nameOf({ topic, partition }: TopicPartition): string {
  return `${topic}:${partition}`
}

function partitionArgument(input: unknown): TopicPartition {
  const { topic, partition } = objectArgument('a { topic, partition } argument', input)
  return { topic: topicArgument(topic), partition: wholeArgument('partition', partition) }
}

function offsetArgument(input: unknown): TopicPartitionOffset {
  const partition = partitionArgument(input)
  const { offset } = objectArgument('an offset', input)
  return { offset: wholeArgument('offset', offset, Number.MAX_SAFE_INTEGER), ...partition }
}

/** Undefined if there are none. */
function limitsOf(options: GroupCloseOptions | undefined): CloseOptions | undefined {
  const { timeoutMs, signal } = options ?? {}
  if (timeoutMs === undefined && signal === undefined) return undefined
  return { ...(timeoutMs !== undefined && { timeoutMs }), ...(signal && { signal }) }
}

function notOwned(group: string, { topic, partition }: TopicPartition): EastGuardError {
  const message = `partition ${partition} of '${topic}' is not assigned to this member of group '${group}'`
  return new EastGuardError('PARTITION_NOT_OWNED', message, { detail: { group, topic, partition } })
}

function commitsByItself(group: string): EastGuardError {
  const message = `the consumer of group '${group}' commits by itself`
  const hint = 'create it with autoCommit: false to commit its offsets in transactions'
  return new EastGuardError('INVALID_ARGUMENT', message, { hint })
}
