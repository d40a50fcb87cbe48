// The unfinished work of one partition, from its claim or a seek until the next, and the progress
// that describes it. Each unfinished record that has been read is in `queued` or in `backlog`, and
// the records of one key are never in both.

import { watchAbort } from '../../../base/aborts.ts'
import { assert } from '../../../base/assert.ts'
import { ChurnMap } from '../../../base/collections/churn-map.ts'
import {
  ALL_RECORDS,
  countRecords,
  type Progress,
  type RecordRequest,
  type TrackedRecord,
  type UnfinishedKey,
  WAITING_KEYS_MAX,
} from '../../../model/group/progress.ts'
import type { ConsumerRecord } from '../../api.ts'
import type { OwnedPartition, PartitionProgress } from '../../group/owned-partition.ts'
import type { ProgressOutcome } from '../../offsets/progress.ts'
import { Backlog, type BacklogKey, type BacklogMemory } from './backlog.ts'
import { BacklogReader } from './backlog-reader.ts'
import { CrashWatch, type WatchedStarts } from './crash-watch.ts'
import type { WorkHost } from './host.ts'
import { type KeyBudget, type ListLengths, shortened } from './key-budget.ts'
import type { StartLock } from './start-lock.ts'
import { delayAfterCrash, RECORD_CRASHES_MAX } from './suspect-rules.ts'
import { type DeliveryPartition, TrackedDelivery } from './tracked-delivery.ts'
import { isRunning, type RecordSpan, TrackedRecords } from './tracked-records.ts'

/** The state that the partitions of one consumer share. */
export interface SharedWork {
  readonly host: WorkHost
  readonly lock: StartLock
  readonly memory: BacklogMemory
  readonly budget: KeyBudget
  readonly isOverBudget: boolean
  readonly watchedStarts: WatchedStarts
  readonly partitions: Set<PartitionWork>
  /** The numbers of deliveries in the task queue, without those of paused partitions. */
  readonly queued: { fromLog: number; fromBacklog: number }
  /** The handler calls that have succeeded. */
  successes: number
  /** In the whole group, without those that cannot run. */
  hasSeveralSuspects(signal: AbortSignal): Promise<boolean>
  /** The key's first record is due and in memory. */
  onReady(work: PartitionWork, key: BacklogKey): void
  /** Keys have become ready or have left the backlog, other than by the end of a task. */
  onBacklogChanged(): void
}

export class PartitionWork implements PartitionProgress, DeliveryPartition {
  readonly host: WorkHost
  readonly owned: OwnedPartition
  readonly signal: AbortSignal
  readonly callSignal: AbortSignal
  readonly lock: StartLock
  readonly tracked: TrackedRecords
  readonly watch: CrashWatch
  isFull = false
  isHeld = false
  /** The calls during which this member lost its lease or the partition, and stayed alive. */
  readonly survived: RecordSpan[] = []
  private readonly earlierSuccesses: number
  private readonly shared: SharedWork
  /** In offset order. An abandoned delivery stays, because its records are unfinished. */
  private readonly queued = new ChurnMap<TrackedDelivery, TrackedDelivery>()
  /** This partition's part of `shared.queued`, which it takes back while it is paused. */
  private readonly counts: SharedWork['queued'] = { fromLog: 0, fromBacklog: 0 }
  /** Set while the partition is paused: the ready keys whose turn has come. */
  private pausedKeys: BacklogKey[] | undefined
  private readonly backlog: Backlog
  private readonly reader: BacklogReader
  /** No record from this offset on has finished. */
  private finishedEnd = 0
  /** Grows with every change. The brokers use it to ignore a delayed commit. */
  private sequence: number
  private committedSequence = 0
  private commitWaiters: { readonly sequence: number; readonly resolve: () => void }[] = []
  private outcome: ProgressOutcome = 'stored'
  private isReleased = false
  private storedLengths: ListLengths = { keys: 0, records: 0 }
  /** The keys in the backlog at the latest snapshot, and at the latest one that was stored. */
  private snapshotKeys = 0
  private storedKeys = 0
  /** This partition's part of `shared.budget`. */
  private readonly charged = { keys: 0, storedKeys: 0 }
  /** The keys in the backlog when the partition became full. */
  private fullKeys = 0
  private hasWarned = false

  constructor(shared: SharedWork, owned: OwnedPartition) {
    const { host } = shared
    this.shared = shared
    this.host = host
    this.owned = owned
    this.signal = owned.signal
    this.callSignal = owned.callSignal
    this.lock = shared.lock
    this.earlierSuccesses = shared.successes
    this.sequence = owned.progress instanceof PartitionWork ? owned.progress.sequence + 1 : 1
    this.tracked = new TrackedRecords(host.cluster.retryClock, () => this.sequence++)
    this.watch = new CrashWatch(0, host.settings.autoCommitIntervalMs, shared.watchedStarts)
    this.backlog = new Backlog(shared.memory)
    this.reader = new BacklogReader(host, owned, this.backlog, {
      onRead: (keys) => this.onKeysChanged(keys),
      onRemoved: (key) => this.onRemoved(key),
    })
  }

  /** Continues from stored progress. An explicit commit may have moved the offset past parts of it. */
  restore(progress: Progress, hasCrashed: boolean, survived: readonly RecordSpan[]): void {
    const { owned } = this
    this.storedLengths = lengthsOf(progress)
    this.tracked.restore(progress, hasCrashed)
    this.tracked.withdrawCrash(survived)
    if (hasCrashed) this.delaySuspects(progress)
    this.watch.crashes = progress.crashes + Number(hasCrashed)
    // A batch has no gaps, so `eachBatch` repeats what an earlier `eachRecord` finished early.
    if (this.host.run.eachBatch !== undefined) return
    owned.position = Math.max(owned.committed, progress.position)
    this.finishedEnd = owned.position
    let previous: BacklogKey | undefined
    for (const { id, offset, lastOffset, count } of progress.keys) {
      if (lastOffset < owned.committed) continue
      const timestamp = this.tracked.get(offset)?.timestamp ?? progress.oldestTimestamp
      const key = this.backlog.add(id, timestamp)
      key.unreadFrom = Math.max(offset, owned.committed)
      key.lastOffset = lastOffset
      key.unfinished = offset === lastOffset ? 1 : count || Number.NaN
      // The keys are in offset order. Of two with the same offset, one was stored during its search.
      if (previous?.offset === key.offset)
        for (const each of [previous, key]) each.isLocated = false
      previous = key
    }
  }

  private delaySuspects({ records }: Progress): void {
    const running = new Set(records.filter(isRunning).map(({ offset }) => offset))
    for (const record of this.tracked.suspects())
      this.delaySuspect(record, running.has(record.offset))
  }

  private delaySuspect(record: TrackedRecord, wasRunning: boolean): void {
    const { host, tracked } = this
    const { ports, retryClock } = host.cluster
    const mayReturn = host.mayHaveBlockedPeers(RECORD_CRASHES_MAX)
    const crash = { wasRunning, mayReturn, jitter: ports.random.float() }
    const delayMs = delayAfterCrash(host.run, record, crash)
    if (delayMs > Math.max(0, record.dueAtMs - retryClock.wall())) tracked.delay(record, delayMs)
  }

  /**
   * Programs rely on a single slot for a partition's order, so only other partitions may use it.
   * Their turn starts now, however long it has taken to read the suspect.
   */
  holdFor(suspect: TrackedRecord): void {
    this.delaySuspect(suspect, false)
    this.setHeld(true)
  }

  private setHeld(isHeld: boolean): void {
    this.isHeld = isHeld
    if (!this.signal.aborted) this.host.onFullChanged(this.owned)
  }

  /** The suspects that neither a pause nor the partition's order keeps from running. */
  get runnableSuspects(): number {
    if (this.pausedKeys !== undefined) return 0
    const { eachBatch, concurrency, nonBlockingRetries } = this.host.run
    const suspects = this.tracked.suspects()
    if (eachBatch === undefined && (concurrency > 1 || nonBlockingRetries)) return suspects.length
    const firsts = new Set(Array.from(this.backlog.keys.values(), ({ offset }) => offset))
    const inBacklog = suspects.filter(({ offset }) => firsts.has(offset)).length
    return Math.min(suspects.length, inBacklog + 1)
  }

  /** The partition is active, so its records may be delivered. */
  start(): void {
    if (this.signal.aborted) return
    this.shared.partitions.add(this)
    watchAbort(this.signal, this)
    this.checkPause()
    this.onKeysChanged([...this.backlog.keys.values()])
    this.checkLimit()
  }

  /** The application may have paused or resumed the partition. */
  checkPause(): void {
    const { shared, counts, pausedKeys } = this
    const isPaused = this.host.isPaused(this.owned)
    if (isPaused === (pausedKeys !== undefined)) return
    this.pausedKeys = isPaused ? [] : undefined
    const sign = isPaused ? -1 : 1
    shared.queued.fromLog += sign * counts.fromLog
    shared.queued.fromBacklog += sign * counts.fromBacklog
    for (const key of pausedKeys ?? []) shared.onReady(this, key)
  }

  afterSeek(): PartitionWork {
    const next = new PartitionWork(this.shared, this.owned)
    next.tracked.appliedRequest = this.tracked.appliedRequest
    if (this.owned.phase === 'active') next.start()
    return next
  }

  onAbort(): void {
    this.shared.partitions.delete(this)
    if (this.isLost)
      for (const record of this.tracked.values()) if (isRunning(record)) this.survived.push(record)
    this.charge(0, 0)
    this.reader.close()
    this.backlog.release()
    this.tracked.close()
    for (const { resolve } of this.commitWaiters.splice(0)) resolve()
  }

  private get isLost(): boolean {
    return this.owned.phase === 'ended' || !this.host.hasLease()
  }

  onCallEnded(span: RecordSpan): void {
    if (this.isLost) this.survived.push(span)
  }

  onCallSucceeded(): void {
    this.shared.successes++
  }

  async mayHaveOutage(): Promise<boolean> {
    const { shared } = this
    return shared.successes === this.earlierSuccesses && shared.hasSeveralSuspects(this.signal)
  }

  get hasBacklog(): boolean {
    return this.backlog.keys.size > 0
  }

  get firstUnfinished(): number {
    return this.oldest()?.offset ?? Infinity
  }

  unfinishedBefore(end: number): number | null {
    const { finished, readEnd } = this.owned
    if (this.host.run.eachBatch !== undefined) return end - finished
    const waiting = countRecords(this.backlog.keys.values())
    return waiting === null ? null : waiting + this.queued.size + Math.max(0, end - readEnd)
  }

  get waitingRecords(): number {
    return [...this.tracked.values()].filter(({ offset }) => !this.tracked.isDue(offset)).length
  }

  /** Takes a record or batch from the log. Returns undefined if it joins its key in the backlog. */
  admit(record: ConsumerRecord, keyId: number): TrackedDelivery | undefined {
    const key = this.hasBacklog ? this.backlog.keys.get(keyId) : undefined
    if (key !== undefined) {
      this.backlog.append(key, record)
      return undefined
    }
    const delivery = new TrackedDelivery(this, record, this.owned.position, keyId)
    this.queued.set(delivery, delivery)
    this.sequence++
    this.count('fromLog', 1)
    this.owned.onTaskAdded()
    return delivery
  }

  /** The first record of a key that was passed to `onReady`. Undefined if it must not start. */
  deliver(key: BacklogKey): TrackedDelivery | undefined {
    this.pausedKeys?.push(key)
    if (this.pausedKeys !== undefined || this.signal.aborted) return undefined
    const record = key.records.peek()
    assert(record !== undefined && key.state === 'queued', 'a ready key has a record in memory')
    this.count('fromBacklog', 1)
    this.owned.onTaskAdded()
    return new TrackedDelivery(this, record, record.offset + 1, key)
  }

  hasQueuedBefore(offset: number): boolean {
    const [first] = this.queued.values()
    return first !== undefined && first.offset < offset
  }

  onSettled(delivery: TrackedDelivery, isFinished: boolean): void {
    const key = delivery.backlogKey
    this.count(key === undefined ? 'fromLog' : 'fromBacklog', -1)
    if (isFinished) {
      this.sequence++
      this.finishedEnd = Math.max(this.finishedEnd, delivery.end)
      this.tracked.delete(delivery.record.offset)
      if (key === undefined) this.queued.delete(delivery)
      else {
        this.backlog.shift(key)
        this.schedule(key)
      }
      if (!this.signal.aborted) this.host.onFinished()
    }
    if (this.isHeld && this.queued.size === 0) this.setHeld(false)
    this.owned.onTaskEnded()
  }

  moveToBacklog(deliveries: readonly [TrackedDelivery, ...TrackedDelivery[]]): void {
    const [first] = deliveries
    const key = first.backlogKey ?? this.backlog.add(first.keyId, first.record.timestamp)
    for (const delivery of deliveries) {
      if (this.queued.delete(delivery)) this.backlog.append(key, delivery.record)
      delivery.abandon()
    }
    this.schedule(key)
    if (this.isFull) return
    this.checkLimit()
    // Each stop discards prefetched records, so those that the budget causes are made together.
    if (this.isFull) for (const work of this.shared.partitions) work.checkLimit()
  }

  apply(request: RecordRequest): void {
    const { action, offset } = request
    // Such a request may come from a closing member instead of an operator.
    const withdrawsCrash = (this.tracked.get(offset)?.crashes ?? 0) > 0
    if (!this.tracked.apply(request)) return
    if (action === 'retry' && !withdrawsCrash) this.host.onRetryRequested()
    const fields = { ...this.logFields(), ...(offset !== ALL_RECORDS && { offset }), action }
    this.host.cluster.ports.log.info('applied a request for a record', fields)
  }

  /** Returns whether the removed record was given up. Otherwise it is listed, so that it can be. */
  onRemoved({ offset, timestamp }: Pick<RecordSpan, 'offset' | 'timestamp'>): boolean {
    const { tracked, host } = this
    const { state, lastOffset = offset } = tracked.get(offset) ?? {}
    if (state !== 'given-up') {
      tracked.update(
        { offset, lastOffset, timestamp },
        { error: 'the record was removed from the topic' },
      )
      return false
    }
    tracked.delete(offset)
    host.cluster.ports.log.warn('skipped a removed record that was given up', {
      ...this.logFields(),
      offset,
    })
    return true
  }

  /** After `run` has rejected, the next start has fresh attempts. */
  clearAttempts(): void {
    for (const record of this.tracked.values())
      this.tracked.update(record, { attempts: 0, crashes: 0 })
  }

  tick(nowMs: number): void {
    if (this.watch.crashes > 0 && this.watch.clearIfPassed(nowMs, this.isIdle)) this.sequence++
    if (this.host.hasLease()) this.survived.length = 0
    this.checkLimit()
    if (this.isFull && !this.hasWarned) this.warnOfStop()
  }

  private get isIdle(): boolean {
    if (this.queued.size > 0 || this.pausedKeys !== undefined || this.host.hasNewRecords())
      return false
    return [...this.backlog.keys.values()].every(({ state }) => state === 'waiting')
  }

  get needsCommit(): boolean {
    // Only the answer to a commit shows that the group has room again.
    const waitsForRoom = this.isFull && this.backlog.keys.size < WAITING_KEYS_MAX
    return this.sequence > this.committedSequence || this.outcome === 'refused' || waitsForRoom
  }

  release(isClosing: boolean): void {
    this.watch.onReleased(isClosing)
    this.isReleased = true
    this.sequence++
  }

  snapshot(): Progress {
    const { tracked } = this
    const isBatch = this.host.run.eachBatch !== undefined
    const { finished, readEnd } = this.owned
    let position = Math.max(finished, this.finishedEnd)
    // The backlog has only a count of the records of a key, so the position must not divide them.
    for (const key of this.backlog.keys.values()) position = Math.max(position, key.lastOffset + 1)
    const unfinished = isBatch ? [] : this.unfinishedKeys(position)
    // Compaction or retention may have removed a record that an earlier owner tracked.
    const firsts = new Set(unfinished.map(({ offset }) => offset))
    for (const { offset } of tracked.values())
      if (offset < (isBatch ? finished : readEnd) && !firsts.has(offset)) tracked.delete(offset)
    this.snapshotKeys = this.backlog.keys.size
    return {
      epoch: this.owned.epoch,
      sequence: ++this.sequence,
      position,
      keys: unfinished.filter(({ offset }) => offset < position).sort(byOffset),
      records: [...tracked.values()]
        .map((record) => ({ ...record, timestamp: storedTimestamp(record.timestamp) }))
        .sort(byOffset),
      oldestTimestamp: storedTimestamp((this.oldest() ?? tracked.get(finished))?.timestamp ?? -1),
      isFull: this.isFull,
      isReleased: this.isReleased,
      crashes: this.watch.crashes,
      suspectsEnd: tracked.suspectsEnd > finished ? tracked.suspectsEnd : 0,
      appliedRequest: tracked.appliedRequest,
      claimEpoch: this.owned.epoch,
    }
  }

  shorten(snapshot: Progress): Progress {
    const progress = { ...shortened(snapshot, this.storedLengths), isFull: this.isFull }
    this.storedLengths = lengthsOf(progress)
    return progress
  }

  onCommitted(snapshot: Progress, outcome: ProgressOutcome, freeBytes: number | undefined): void {
    const { sequence } = snapshot
    this.shared.budget.freeBytes = freeBytes
    if (outcome === 'stored') {
      this.storedLengths = lengthsOf(snapshot)
      this.storedKeys = this.snapshotKeys
    }
    this.committedSequence = sequence
    this.outcome = outcome
    for (const waiter of this.commitWaiters.splice(0))
      if (waiter.sequence <= sequence) waiter.resolve()
      else this.commitWaiters.push(waiter)
    if (this.owned.phase !== 'active' || this.signal.aborted) return
    this.charge(this.backlog.keys.size, this.storedKeys)
    // The other partitions of the commit are charged first.
    if (outcome === 'stored') void Promise.resolve().then(() => this.checkLimit())
    else this.checkLimit()
  }

  /** If the commit fails, the next periodic one ends the wait. */
  untilCommitted(): Promise<void> {
    if (this.signal.aborted || this.sequence <= this.committedSequence) return Promise.resolve()
    this.host.commitSoon(this.owned)
    return new Promise((resolve) => this.commitWaiters.push({ sequence: this.sequence, resolve }))
  }

  private count(source: keyof SharedWork['queued'], change: number): void {
    this.counts[source] += change
    if (this.pausedKeys === undefined) this.shared.queued[source] += change
  }

  private oldest(): { readonly offset: number; readonly timestamp: number } | undefined {
    const [first] = this.queued.values()
    let oldest = first && { offset: first.offset, timestamp: first.record.timestamp }
    for (const key of this.backlog.keys.values())
      if (oldest === undefined || key.offset < oldest.offset) oldest = key
    return oldest
  }

  /** Of the records from `position` on, it includes only the first of each further key. */
  private unfinishedKeys(position: number): UnfinishedKey[] {
    const keys = new Map<
      number,
      { id: number; offset: number; lastOffset: number; count: number }
    >()
    for (const { keyId: id, offset } of this.queued.values()) {
      const key = keys.get(id)
      if (key === undefined) keys.set(id, { id, offset, lastOffset: offset, count: 1 })
      else if (offset < position) {
        key.lastOffset = offset
        key.count++
      }
    }
    for (const { id, offset, lastOffset, count } of this.backlog.keys.values()) {
      assert(!keys.has(id), 'the records of a key are either queued or in the backlog')
      keys.set(id, { id, offset, lastOffset, count })
    }
    return [...keys.values()]
  }

  private onKeysChanged(keys: readonly BacklogKey[]): void {
    if (keys.length === 0 || this.signal.aborted) return
    this.sequence++
    for (const key of keys)
      if (key.state !== 'queued' && this.backlog.keys.get(key.id) === key) this.schedule(key)
    this.shared.onBacklogChanged()
  }

  /** Decides the next step of a key that has no record in the task queue. */
  private schedule(key: BacklogKey): void {
    const { backlog, tracked } = this
    const { offset } = key
    if (offset === Infinity) backlog.keys.delete(key.id)
    if (this.signal.aborted) return
    if (offset === Infinity) {
      // Reading on discards the topic's prefetched records, so a little room waits for the tick.
      if (this.isFull && backlog.keys.size <= this.fullKeys / 2) this.checkLimit()
    } else if (key.isAtOwnRecord && !tracked.isDue(offset)) {
      backlog.wait(key, tracked.get(offset)?.dueAtMs ?? 0)
      tracked.whenDue(offset, key, () => this.onKeysChanged([key]))
    } else if (key.records.size === 0)
      backlog.onMissing(key, key.isLocated && tracked.get(offset) !== undefined)
    else {
      key.state = 'queued'
      this.shared.onReady(this, key)
    }
    this.reader.wake()
  }

  private charge(keys: number, storedKeys: number): void {
    const { charged, shared } = this
    shared.budget.keys += keys - charged.keys
    shared.budget.storedKeys += storedKeys - charged.storedKeys
    charged.keys = keys
    charged.storedKeys = storedKeys
  }

  private checkLimit(): void {
    if (this.signal.aborted) return
    const { outcome } = this
    const keys = this.backlog.keys.size
    this.charge(keys, this.storedKeys)
    const lacksRoom = outcome === 'refused' || (outcome === 'stored' && this.shared.isOverBudget)
    const isFull = keys >= WAITING_KEYS_MAX || (keys > 0 && lacksRoom)
    if (isFull === this.isFull) return
    this.isFull = isFull
    this.fullKeys = keys
    this.hasWarned = false
    this.sequence++
    this.host.onFullChanged(this.owned)
    if (isFull) this.host.commitSoon(this.owned)
  }

  private warnOfStop(): void {
    const keys = this.backlog.keys.size
    this.hasWarned = true
    const reason =
      keys >= WAITING_KEYS_MAX
        ? 'it has reached its limit of unfinished keys'
        : 'the brokers have no room for more unfinished keys of the group'
    this.host.cluster.ports.log.warn(
      `a partition waits until more of its records finish, because ${reason}`,
      { ...this.logFields(), keys },
    )
  }

  private logFields(): Record<string, unknown> {
    const { topic, partition } = this.owned
    return { group: this.host.settings.group, topic, partition }
  }
}

function lengthsOf({ keys, records }: Progress): ListLengths {
  return { keys: keys.length, records: records.length }
}

function byOffset(a: { readonly offset: number }, b: { readonly offset: number }): number {
  return a.offset - b.offset
}

/** A Kafka producer can set any 64-bit timestamp. */
function storedTimestamp(timestamp: number): number {
  return Number.isSafeInteger(timestamp) && timestamp >= 0 ? timestamp : -1
}
