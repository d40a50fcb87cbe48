// One broker's budget for background work (docs/internals/architecture.md#background-work).
//
//   appends, WAL syncs, event-loop delays ──> endWindow ──> limit ──> a rate per kind ──> steps go on
//
// The limit is in bytes per second, whether the disk or the event loop is the scarce resource. It
// falls after a window in which clients were delayed, rises after one in which work waited for it,
// and is lifted when clients stop writing.

import { assert } from '../../base/assert.ts'
import {
  APPEND_RATE_FACTORS,
  GUARANTEED_BYTES_PER_SECOND,
  WORK_KINDS,
  type WorkCaps,
  type WorkKind,
} from './kinds.ts'
import {
  ACTIVITY_MEMORY_MS,
  CAP_BURST_MS,
  LOOP_MARGIN_MS,
  SHARE_BURST_MS,
  SYNC_MARGIN_MS,
  YIELDING_MS,
} from './timings.ts'
import { UsualDelay } from './usual-delay.ts'
import { type Step, WorkQueue } from './work-queue.ts'

const DECREASE = 0.7
/** These two balance when a tenth of the windows are delayed. */
const INCREASE = 1.04
/** New work begins at its guaranteed rate, and gains this much per window until the first delay. */
const START_INCREASE = 1.15
/** The weight of the latest window in the average rates. */
const SMOOTHING = 0.2

export type YieldCause = 'wal_sync' | 'event_loop'

/** Delays weighted by their length, which gives the mean that a request at a random time meets. */
class Delays {
  private sum = 0
  private squares = 0

  add(ms: number): void {
    this.sum += ms
    this.squares += ms * ms
  }

  take(): number {
    const mean = this.sum === 0 ? 0 : this.squares / this.sum
    this.sum = 0
    this.squares = 0
    return mean
  }
}

export class WorkBudget<T extends Step> {
  readonly queues: Readonly<Record<WorkKind, WorkQueue<T>>> = Object.fromEntries(
    WORK_KINDS.map((kind) => [kind, new WorkQueue<T>()]),
  ) as Record<WorkKind, WorkQueue<T>>
  readonly yields: Record<YieldCause, number> = { wal_sync: 0, event_loop: 0 }
  /** Bytes per second for all kinds together. */
  limit: number = Number.POSITIVE_INFINITY
  /** Bytes per second that clients append on this broker, as leader or follower. */
  appendRate = 0
  caps: WorkCaps = {}
  private workRate = 0
  private isStarting = false
  private readonly syncs = new Delays()
  private readonly loopDelays = new Delays()
  private readonly usualSync = new UsualDelay(SYNC_MARGIN_MS)
  private readonly usualLoop = new UsualDelay(LOOP_MARGIN_MS)
  private appendedBytes = 0
  private appendedMs = Number.NEGATIVE_INFINITY
  private yieldedMs = Number.NEGATIVE_INFINITY
  private windowStartMs = 0
  private atWindowStart = this.totals()

  // ---- Work

  /** Applies at once, also to the steps that wait. */
  setCaps(caps: WorkCaps, nowMs: number): void {
    assert(
      Object.values(caps).every((cap) => cap === undefined || cap > 0),
      'a cap is positive',
    )
    this.caps = caps
    this.divide(nowMs)
  }

  /** Reports a step that was done. Returns whether the next one may follow at once. */
  add(kind: WorkKind, step: T, nowMs: number): boolean {
    const queue = this.queues[kind]
    if (!this.isActive(kind, nowMs)) {
      const isFirst = WORK_KINDS.every((each) => each === 'flush' || !this.isActive(each, nowMs))
      queue.activeMs = nowMs
      if (isFirst && nowMs - this.appendedMs < ACTIVITY_MEMORY_MS) {
        this.limit = weightOf(WORK_KINDS.filter((each) => this.isActive(each, nowMs)))
        this.isStarting = true
      }
      this.divide(nowMs)
    }
    return queue.add(step, nowMs)
  }

  /** Removes and returns the steps whose wait is over. */
  takeDue(nowMs: number): readonly T[] {
    const due: T[] = []
    for (const kind of WORK_KINDS) this.queues[kind].takeDue(nowMs, due)
    return due
  }

  /** When to call `takeDue`. Any other call may change it. */
  get dueMs(): number {
    return WORK_KINDS.reduce((ms, kind) => Math.min(ms, this.queues[kind].dueMs), Infinity)
  }

  isYielding(nowMs: number): boolean {
    return this.limit < Infinity && nowMs - this.yieldedMs < YIELDING_MS
  }

  // ---- Clients

  onAppend(bytes: number): void {
    this.appendedBytes += bytes
  }

  onWalSync(ms: number): void {
    this.syncs.add(ms)
  }

  onLoopDelay(ms: number): void {
    this.loopDelays.add(ms)
  }

  /** Call it when clients begin to write, and then `endWindow` every BUDGET_WINDOW_MS. */
  beginWindow(nowMs: number): void {
    this.windowStartMs = nowMs
    this.atWindowStart = this.totals()
    this.syncs.take()
    this.loopDelays.take()
  }

  /** Adjusts the limit and begins the next window. Returns false once clients have stopped writing. */
  endWindow(nowMs: number): boolean {
    const seconds = (nowMs - this.windowStartMs) / 1000
    assert(seconds > 0, 'a window has a length')
    if (this.appendedBytes > 0) this.appendedMs = nowMs
    this.appendRate += SMOOTHING * (this.appendedBytes / seconds - this.appendRate)
    this.appendedBytes = 0
    const hasClients = nowMs - this.appendedMs < ACTIVITY_MEMORY_MS
    if (hasClients) this.adjust(seconds, nowMs)
    else {
      this.limit = Infinity
      this.appendRate = 0
      this.workRate = 0
    }
    this.divide(nowMs)
    this.beginWindow(nowMs)
    return hasClients
  }

  private adjust(seconds: number, nowMs: number): void {
    const [before, now] = [this.atWindowStart, this.totals()]
    const rate = (now.bytes - before.bytes) / seconds
    this.workRate += SMOOTHING * (rate - this.workRate)
    const active = WORK_KINDS.filter((kind) => this.isActive(kind, nowMs))
    const least = weightOf(active)
    // Flushes follow from the appends, so their effect is part of the usual delay.
    const isQuiet = active.every((kind) => kind === 'flush') || this.limit <= least
    const cause = this.causeOfDelay(isQuiet)
    if (active.length === 0) return
    if (cause !== undefined) {
      const used = Math.min(this.limit, Math.max(rate, this.workRate))
      this.limit = Math.max(least, DECREASE * used)
      this.isStarting = false
      this.yields[cause]++
      this.yieldedMs = nowMs
    } else if (now.waitedMs > before.waitedMs || active.some((kind) => this.awaitsShare(kind))) {
      this.limit = (this.isStarting ? START_INCREASE : INCREASE) * Math.max(least, this.limit)
    }
  }

  private causeOfDelay(isQuiet: boolean): YieldCause | undefined {
    const syncMs = this.syncs.take()
    const isSyncSlow = syncMs > 0 && this.usualSync.judge(syncMs, isQuiet)
    // A sync is timed on the event loop, so a slow loop lengthens it too.
    if (this.usualLoop.judge(this.loopDelays.take(), isQuiet)) return 'event_loop'
    return isSyncSlow ? 'wal_sync' : undefined
  }

  private divide(nowMs: number): void {
    const weights = weightOf(WORK_KINDS.filter((kind) => this.isActive(kind, nowMs)))
    for (const kind of WORK_KINDS) {
      const weight = GUARANTEED_BYTES_PER_SECOND[kind]
      const share = Math.max(
        weight,
        (APPEND_RATE_FACTORS[kind] ?? 0) * this.appendRate,
        (this.limit * weight) / Math.max(weight, weights),
      )
      const cap = this.caps[kind] ?? Infinity
      const queue = this.queues[kind]
      queue.setRate(Math.min(cap, share), cap <= share ? CAP_BURST_MS : SHARE_BURST_MS, nowMs)
      queue.isCapped = cap <= share
    }
  }

  private isActive(kind: WorkKind, nowMs: number): boolean {
    const { waiting, activeMs } = this.queues[kind]
    return waiting.size > 0 || nowMs - activeMs < ACTIVITY_MEMORY_MS
  }

  private awaitsShare(kind: WorkKind): boolean {
    const { waiting, isCapped } = this.queues[kind]
    return waiting.size > 0 && !isCapped
  }

  private totals(): { bytes: number; waitedMs: number } {
    const totals = { bytes: 0, waitedMs: 0 }
    for (const kind of WORK_KINDS) {
      totals.bytes += this.queues[kind].totalBytes
      totals.waitedMs += this.queues[kind].waitedMs.budget
    }
    return totals
  }
}

function weightOf(kinds: readonly WorkKind[]): number {
  return kinds.reduce((sum, kind) => sum + GUARANTEED_BYTES_PER_SECOND[kind], 0)
}
