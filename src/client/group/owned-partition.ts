// A partition during one ownership: its position, and how far its records are finished.
//
//   claiming ──> starting ──> active ──> revoking ──> ended
//   reading the  onAssigned   delivering  finishing records, onRevoked, committing
//   offset

import type { PartitionEpoch } from '../../model/group/membership.ts'
import type { Progress } from '../../model/group/progress.ts'
import type { TopicId } from '../../model/ids.ts'
import type { ProgressOutcome } from '../offsets/progress.ts'
import type { QueueShare } from '../run/queue-limits.ts'
import type { DeferredRecords } from './api.ts'

type Phase = 'claiming' | 'starting' | 'active' | 'revoking' | 'ended'

/** The unfinished work of a `run` with `autoCommit`, which is committed beside the offset. */
export interface PartitionProgress {
  /** Infinity if all records that have been read are finished. */
  readonly firstUnfinished: number
  readonly waitingRecords: number
  /** Too many keys are unfinished, so the partition must not be read. */
  readonly isFull: boolean
  /** Nor is it read while its next records would pass a suspect that has freed the only slot. */
  readonly isHeld: boolean
  readonly needsCommit: boolean
  /** The offsets that have not been read count as records. Null if unknown. */
  unfinishedBefore(end: number): number | null
  /** The partition has become active. */
  start(): void
  /** Returns the empty progress that replaces this one. */
  afterSeek(): PartitionProgress
  /** The next commit is this owner's last. */
  release(isClosing: boolean): void
  snapshot(): Progress
  onCommitted(snapshot: Progress, outcome: ProgressOutcome, freeBytes: number | undefined): void
  /** As much of a refused snapshot as needs no more room than the stored progress. */
  shorten(snapshot: Progress): Progress
}

export class OwnedPartition implements PartitionEpoch {
  readonly topic: string
  readonly topicId: TopicId
  readonly partition: number
  readonly epoch: number
  phase: Phase = 'claiming'
  incarnation = 0
  /** The offset of the next record to deliver. */
  position = 0
  /** After the claim, only `onCommitted` changes it. */
  committed = 0
  /** Stored with every commit. */
  metadata = ''
  progress: PartitionProgress | undefined
  /** A commit of its progress has been sent, so the next owner counts a crash unless a last one follows. */
  hasSentProgress = false
  readonly queueShare: QueueShare = { tasks: 0, bytes: 0, stoppedAbove: 0 }
  seeks = 0
  /** Counts the seeks after which the first commit may move the offset back. */
  rewinds = 0
  /** `rewinds` at the latest commit. */
  committedRewinds = 0
  /** The offset store refused a commit, so the partition must be acquired again. */
  fenced = false
  /** The first offset delivered since the latest seek. */
  deliveredFrom = Infinity
  /** The offset after the highest record that has been delivered. */
  deliveredEnd = 0
  /** The offset after the record that precedes the latest delivery; 0 for the first one after a seek. */
  previousEnd = 0
  /** The first offsets of the transactions that were requested since the latest seek and have not ended. */
  transactions: Set<{ readonly first: number }> = new Set()
  /** Under `run`: the first offset of an aborted transaction that has not been made up for. */
  abortedFrom = Infinity
  private latestEnd = 0
  /** The latest run of dead-lettered or skipped records, and the offset after the record before it. */
  private skipped: { readonly previousEnd: number; readonly end: number } | undefined
  /** The target of the latest reset to 'latest' since the latest seek. */
  private resetTo: number | undefined
  /** Whether the application's loop is processing a record or batch of this partition. */
  private processing = false
  /** The first offset of that record or batch; Infinity if it does not hold back commits. */
  private processingFrom = Infinity
  /** In offset order. */
  private deferred = new Set<{ offset: number; readonly end: number }>()
  private running = 0
  private interrupted = new AbortController()
  private callsInterrupted = new AbortController()
  private idleWaiters: (() => void)[] = []

  constructor(topic: string, { topicId, partition, epoch }: PartitionEpoch) {
    this.topic = topic
    this.topicId = topicId
    this.partition = partition
    this.epoch = epoch
  }

  /** Whether the application sees the partition as its own. */
  get assigned(): boolean {
    return this.phase !== 'claiming' && this.phase !== 'ended'
  }

  /** Whether the unfinished work of `run` keeps it from reading on. */
  get isFull(): boolean {
    const { queueShare, progress } = this
    return queueShare.stoppedAbove > 0 || progress?.isFull === true || progress?.isHeld === true
  }

  /** All records before this offset are finished. */
  get finished(): number {
    const [first] = this.deferred
    return Math.min(this.readEnd, first?.offset ?? this.progress?.firstUnfinished ?? Infinity)
  }

  /** The loop has finished, or passed on, all records before this offset. */
  get readEnd(): number {
    return Math.min(this.position, this.processingFrom)
  }

  /** Fires at the next seek, or when the partition is given up. */
  get signal(): AbortSignal {
    return this.interrupted.signal
  }

  /** Like `signal`, but an orderly revocation fires it only at `interruptCalls`. */
  get callSignal(): AbortSignal {
    return this.callsInterrupted.signal
  }

  /** Whether a delivery or a transaction that lies before `offset` is unfinished. */
  isBusyBefore(offset: number): boolean {
    const [deferred] = this.deferred
    const isInTransaction = [...this.transactions].some(({ first }) => first < offset)
    return isInTransaction || (deferred?.end ?? Infinity) <= offset
  }

  /** Whether a deferred delivery that ends before `end` is unfinished. */
  hasDeferredBefore(end: number): boolean {
    const [first] = this.deferred
    return first !== undefined && first.end < end
  }

  get hasUncommittedRewind(): boolean {
    return this.rewinds > this.committedRewinds
  }

  /** `rewinds` is as of the request. Answers come in any order, so an outdated one has no effect. */
  onCommitted(offset: number, rewinds: number): void {
    if (rewinds < this.committedRewinds) return
    this.committed = rewinds > this.committedRewinds ? offset : Math.max(this.committed, offset)
    this.committedRewinds = rewinds
    if (offset > this.abortedFrom) this.abortedFrom = Infinity
  }

  /** The failed record at `offset` needs no more work. `previousEnd` is that of the record before it. */
  onSkipped(offset: number, previousEnd: number): void {
    const { skipped } = this
    if (offset >= this.abortedFrom) this.abortedFrom = Infinity
    if (skipped !== undefined && offset < skipped.end) return
    const continues = skipped !== undefined && previousEnd <= skipped.end
    this.skipped = { previousEnd: continues ? skipped.previousEnd : previousEnd, end: offset + 1 }
  }

  /**
   * The offset to commit for an application that commits by itself and has nothing left to commit
   * before it: the end of skipped records, or with `includesGaps` that of offsets without a record.
   */
  uncommittedEnd(includesGaps: boolean): number | undefined {
    const { committed, position, skipped } = this
    // A rewind that raced with a transaction could undo its commit.
    if (this.hasUncommittedRewind)
      return skipped?.previousEnd === 0 && this.transactions.size === 0 ? skipped.end : undefined
    const isPassed = skipped !== undefined && skipped.previousEnd <= Math.max(0, committed)
    const done = isPassed ? Math.max(committed, skipped.end) : committed
    const end = (includesGaps || isPassed) && done >= this.deliveredEnd ? position : done
    return end > committed ? end : undefined
  }

  /** The target of a reset to 'latest', if it can be committed and has not been. */
  get uncommittedReset(): number | undefined {
    const { resetTo } = this
    if (resetTo === undefined || this.finished < resetTo) return undefined
    return resetTo > this.committed || this.hasUncommittedRewind ? resetTo : undefined
  }

  /** Moves the position without a delivery. Unfinished records still hold back commits. */
  moveTo(offset: number): void {
    if (offset < this.position) this.seek(offset)
    else this.position = offset
  }

  resetToLatest(offset: number): void {
    this.moveTo(offset)
    this.resetTo = offset
  }

  deliver(offset: number, lastOffset: number, nextOffset: number): void {
    if (offset < this.deliveredFrom) this.deliveredFrom = offset
    this.previousEnd = this.latestEnd
    this.latestEnd = lastOffset + 1
    if (lastOffset >= this.deliveredEnd) this.deliveredEnd = lastOffset + 1
    this.processing = true
    this.processingFrom = offset
    this.position = nextOffset
  }

  /** Ends the delivery that is being processed before `offset`. */
  putBack(offset: number): void {
    if (this.processingFrom <= offset) this.position = offset
  }

  /** Lets commits pass the delivery that is being processed. */
  acknowledge(): void {
    this.processingFrom = Infinity
  }

  /** The loop is done with its delivery, whether or not it was acknowledged. */
  endDelivery(): void {
    this.processing = false
    if (this.idleWaiters.length > 0) this.notifyIfIdle()
  }

  /** Moves the delivery that is being processed to the background. */
  defer(
    hasLease: () => boolean,
    onFinished: (owned: OwnedPartition, end: number) => void,
  ): DeferredRecords {
    const entry = { offset: this.processingFrom, end: this.position }
    const { deferred } = this
    const { signal } = this.interrupted
    if (entry.offset !== Infinity) deferred.add(entry)
    this.onTaskAdded()
    this.acknowledge()
    this.endDelivery()
    let settled = false
    const settle = (finished: boolean): void => {
      if (settled) return
      settled = true
      if (finished) deferred.delete(entry)
      if (finished && !signal.aborted) onFinished(this, entry.end)
      this.onTaskEnded()
    }
    return {
      signal,
      get active() {
        return !signal.aborted && hasLease()
      },
      advance: (offset) => {
        if (!settled && Number.isInteger(offset) && offset > entry.offset)
          entry.offset = Math.min(offset, entry.end)
      },
      finish: () => settle(true),
      abandon: () => settle(false),
    }
  }

  /** A revocation waits until `onTaskEnded` has been called as often. */
  onTaskAdded(): void {
    this.running++
  }

  onTaskEnded(): void {
    this.running--
    if (this.idleWaiters.length > 0) this.notifyIfIdle()
  }

  /** With `mayRewind`, the next commit may move the stored offset back. */
  seek(offset: number, mayRewind: boolean = true): void {
    this.position = offset
    this.seeks++
    if (mayRewind) this.rewinds++
    this.latestEnd = 0
    this.abortedFrom = Infinity
    this.skipped = undefined
    this.resetTo = undefined
    this.acknowledge()
    this.deferred = new Set()
    this.transactions = new Set()
    this.deliveredFrom = Infinity
    const { interrupted, callsInterrupted } = this
    if (!interrupted.signal.aborted) {
      this.interrupted = new AbortController()
      this.callsInterrupted = new AbortController()
    }
    this.progress = this.progress?.afterSeek()
    interrupted.abort()
    callsInterrupted.abort()
  }

  stop(phase: 'revoking' | 'ended'): void {
    this.phase = phase
    this.interrupted.abort()
    if (phase === 'ended' || this.fenced) this.interruptCalls()
  }

  /** Also ends the grace time of a revocation, because another member may have the partition. */
  fence(): void {
    this.fenced = this.assigned
    if (this.phase === 'revoking') this.interruptCalls()
  }

  interruptCalls(): void {
    this.callsInterrupted.abort()
  }

  /** Resolves when the application is processing none of the partition's records. */
  idle(): Promise<void> {
    return new Promise((resolve) => {
      this.idleWaiters.push(resolve)
      this.notifyIfIdle()
    })
  }

  private notifyIfIdle(): void {
    if (this.processing || this.running > 0) return
    for (const resolve of this.idleWaiters.splice(0)) resolve()
  }
}
