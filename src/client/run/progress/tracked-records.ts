// The attempts, due times and crashes of a partition's unfinished records, by offset.

import { TIMER_MS_MAX } from '../../../base/timing.ts'
import {
  ALL_RECORDS,
  type Progress,
  type RecordRequest,
  TOTAL_CRASHES_MAX,
  type TrackedRecord,
} from '../../../model/group/progress.ts'
import type { Clock, Timer } from '../../../ports/clock.ts'
import { RECORD_CRASHES_MAX, totalCrashesOf } from './suspect-rules.ts'

/** A record, or the records of a batch. */
export type RecordSpan = Pick<TrackedRecord, 'offset' | 'lastOffset' | 'timestamp'>

interface Wait {
  /** The due time on the monotonic clock, so that a step of the wall clock does not move it. */
  readonly dueMs: number
  timer?: Timer
  /** By waiter. A key's stored offset may be that of another key's record, so there can be several. */
  callbacks?: Map<object, () => void>
}

const UNTRIED = {
  state: 'waiting',
  attempts: 0,
  dueAtMs: 0,
  crashes: 0,
  error: '',
  totalCrashes: 0,
} as const

export function isRunning({ state }: TrackedRecord): boolean {
  return state === 'started' || state === 'alone'
}

export class TrackedRecords {
  /** These two are described in `Progress`. */
  suspectsEnd = 0
  appliedRequest = 0
  private readonly clock: Clock
  private readonly onChange: () => void
  private readonly records = new Map<number, TrackedRecord>()
  private readonly waits = new Map<number, Wait>()

  constructor(clock: Clock, onChange: () => void) {
    this.clock = clock
    this.onChange = onChange
  }

  get size(): number {
    return this.records.size
  }

  get(offset: number): TrackedRecord | undefined {
    return this.records.size === 0 ? undefined : this.records.get(offset)
  }

  values(): Iterable<TrackedRecord> {
    return this.records.values()
  }

  /** Continues from the previous owner's last commit. */
  restore(progress: Progress, hasCrashed: boolean): void {
    this.suspectsEnd = progress.suspectsEnd
    this.appliedRequest = progress.appliedRequest
    for (const record of progress.records) {
      const { offset, lastOffset, state, crashes, dueAtMs } = record
      this.records.set(offset, record)
      const leftMs = dueAtMs - this.clock.wall()
      if (leftMs > 0) this.waits.set(offset, { dueMs: this.clock.monotonic() + leftMs })
      if (!isRunning(record)) continue
      const isSuspect = hasCrashed || state === 'alone' || crashes > 0
      this.update(record, {
        state: isSuspect ? 'suspect' : 'waiting',
        crashes: state === 'alone' ? crashes + Number(hasCrashed) : crashes,
        totalCrashes: Math.min(TOTAL_CRASHES_MAX, totalCrashesOf(record) + Number(hasCrashed)),
      })
      // Only the part of a batch that was running stays suspect.
      if (hasCrashed && (lastOffset > offset || offset < this.suspectsEnd))
        this.suspectsEnd = lastOffset + 1
    }
  }

  suspects(): TrackedRecord[] {
    return [...this.records.values()].filter(({ state }) => state === 'suspect')
  }

  /** Clears the suspects whose calls made an owner lose the partition without ending its process. */
  withdrawCrash(survived: readonly RecordSpan[]): void {
    for (const record of this.suspects()) {
      const { offset } = record
      if (!isWithin(survived, offset)) continue
      this.endWait(offset)
      this.update(record, { state: 'waiting', crashes: 0, totalCrashes: 0, dueAtMs: 0 })
      if (offset < this.suspectsEnd) this.suspectsEnd = 0
    }
  }

  /** A batch has finished up to `offset`. If its rest is suspect, that keeps the total of crashes. */
  deleteBefore(offset: number): void {
    for (const record of this.records.values()) {
      if (record.offset >= offset) continue
      this.delete(record.offset)
      if (offset >= this.suspectsEnd) continue
      const rest = { offset, lastOffset: this.suspectsEnd - 1, timestamp: record.timestamp }
      if (!this.records.has(offset))
        this.update(rest, { state: 'suspect', totalCrashes: totalCrashesOf(record) })
    }
  }

  /** A record that is left without a history is no longer tracked. */
  update({ offset, lastOffset, timestamp }: RecordSpan, changes: Partial<TrackedRecord>): void {
    const old = this.records.get(offset)
    const record = { offset, timestamp, ...UNTRIED, ...old, ...changes, lastOffset }
    if (old?.state === 'given-up') record.state = old.state
    const counts = record.attempts + record.dueAtMs + record.totalCrashes
    if (record.state === 'waiting' && counts === 0 && record.error === '')
      return this.delete(offset)
    this.records.set(offset, record)
    this.onChange()
  }

  delay(span: RecordSpan, delayMs: number): void {
    this.update(span, { dueAtMs: Math.ceil(this.clock.wall() + delayMs) })
    this.waits.set(span.offset, { dueMs: this.clock.monotonic() + delayMs })
  }

  delete(offset: number): void {
    if (this.records.size === 0 || !this.records.delete(offset)) return
    this.waits.get(offset)?.timer?.cancel()
    this.waits.delete(offset)
    this.onChange()
  }

  isSuspect(offset: number): boolean {
    return offset < this.suspectsEnd || this.get(offset)?.state === 'suspect'
  }

  /** The lowest offset from `offset` on that an operator has given up, or Infinity. */
  firstGivenUp(offset: number): number {
    let first = Infinity
    for (const record of this.records.values())
      if (record.state === 'given-up' && record.offset >= offset)
        first = Math.min(first, record.offset)
    return first
  }

  isDue(offset: number): boolean {
    return !this.waits.has(offset)
  }

  /** For a record that is not due. It replaces the waiter's earlier callback. */
  whenDue(offset: number, waiter: object, onDue: () => void): void {
    const wait = this.waits.get(offset) as Wait
    const leftMs = Math.max(0, wait.dueMs - this.clock.monotonic())
    wait.callbacks ??= new Map()
    wait.callbacks.set(waiter, onDue)
    wait.timer?.cancel()
    wait.timer = this.clock.after(Math.min(leftMs, TIMER_MS_MAX), () =>
      leftMs > TIMER_MS_MAX ? this.whenDue(offset, waiter, onDue) : this.endWait(offset),
    )
  }

  /** Returns whether the request is new and names a record that is still tracked. */
  apply({ id, action, offset }: RecordRequest): boolean {
    if (id <= this.appliedRequest) return false
    this.appliedRequest = id
    this.onChange()
    if (offset === ALL_RECORDS) {
      for (const record of Array.from(this.records.values())) this.makeDue(record)
      return this.records.size > 0
    }
    const record =
      this.records.get(offset) ??
      [...this.records.values()].find((each) => each.offset <= offset && offset <= each.lastOffset)
    if (record === undefined) return false
    if (action === 'give-up')
      this.update(
        { offset, lastOffset: offset, timestamp: record.timestamp },
        { state: 'given-up', error: record.error },
      )
    else this.update(record, { crashes: Math.max(0, record.crashes - 1) })
    this.makeDue(this.records.get(record.offset) ?? record)
    return true
  }

  /** A record that was about to fail for its crashes gets another call. */
  private makeDue(record: TrackedRecord): void {
    const crashes = Math.min(record.crashes, RECORD_CRASHES_MAX - 1)
    this.update(record, { dueAtMs: Math.floor(this.clock.wall()), crashes })
    this.endWait(record.offset)
  }

  /** Ends all waits, for a partition that is given up. The due times stay for its last commit. */
  close(): void {
    for (const offset of this.waits.keys()) this.endWait(offset)
  }

  private endWait(offset: number): void {
    const wait = this.waits.get(offset)
    this.waits.delete(offset)
    wait?.timer?.cancel()
    for (const onDue of wait?.callbacks?.values() ?? []) onDue()
  }
}

export function isWithin(spans: readonly RecordSpan[], offset: number): boolean {
  return spans.some((span) => span.offset <= offset && offset <= span.lastOffset)
}
