// The state of a schedule log, which every replica derives from the log's records alone.
//
//   waiting ──fire──────> fired ────┐
//           ──cancel────> cancelled ├──> remembered until the horizon passes its end ──> forgotten
//           ──the same id> replaced ┘
//
// Compaction removes the forgotten records, and the index of the compacted log must be the same. That
// holds because no command's effect on one record depends on any other record.

import { assert } from '../../base/assert.ts'
import { countWhere } from '../../base/collections/binary-search.ts'
import { Deque } from '../../base/collections/deque.ts'
import type { Steps } from '../../base/steps.ts'
import type { CancelOutcome } from '../../model/schedule/cancel-outcome.ts'
import type { ScheduleCommand } from '../../model/schedule/commands.ts'
import type { Recurrence, ScheduleRequest } from '../../model/schedule/headers.ts'
import { Heap } from './heap.ts'
import { type IdHash, type IdKey, IdTable, keyOf } from './id-table.ts'
import { LINK, NO_SLOT, OFFSET, SIZE_AND_STATE, SLOT_BYTES, Slots, TIME } from './slots.ts'

/** The states of a slot, and what its TIME and LINK hold. All but the last are in the id table. */
const WAITING = 0 // The due time, and the position in the heap.
const RECURRING = 1 // The series.
const FIRED = 2 // From here on: the offset of its end, and the slot that ended next.
const CANCELLED = 3
const RETIRED = 4
const STATE_BITS = 3

/** With a position in the heap and a bucket. */
const INDEX_BYTES_PER_RECORD = SLOT_BYTES + 8
const BYTES_PER_SERIES = 1024
const BYTES_PER_CANCELLATION = 24
/** An upper bound. */
const TICK_RECORD_BYTES = 64
const PAGES_PER_STEP = 64

export interface LoggedRecord {
  readonly offset: number
  readonly timestamp: number
  readonly bytes: number
}

/** A recurring schedule. Declaring it again with the same recurrence only replaces its record. */
export interface Series extends Recurrence {
  /** The offset of its first declaration, which identifies it. */
  readonly series: number
  /** Its last tick, or the time of its first declaration. */
  readonly afterMs: number
}

interface SeriesState extends Series {
  afterMs: number
  /** The slot of its current record. */
  slot: number
  readonly firstBytes: number
  lastTickOffset: number | undefined
}

/** The records that one command has fired, in the order of their delivery. */
export interface Firing {
  /** Of the command. */
  readonly offset: number
  readonly partitions: number
  readonly offsets: readonly number[]
  /** Of the first record. */
  readonly dueMs: number
  readonly bytes: number
}

export interface WaitingRecord {
  readonly offset: number
  readonly dueMs: number
  readonly bytes: number
}

export class ScheduleIndex {
  /** The offset of the next record to apply. */
  position = 0
  /** Whatever has ended below this offset is forgotten. */
  horizon = 0
  /** The size of the records that wait or are remembered. */
  heldBytes = 0
  /** Rises with each change of a series. */
  seriesVersion = 0
  /** Of the last command that has fired anything. */
  lastFiring: { readonly offset: number; readonly dispatcher: number } | undefined
  private readonly hash: IdHash
  private readonly slots = new Slots()
  private readonly ids = new IdTable(this.slots)
  private readonly due: Heap
  private readonly allSeries = new Map<number, SeriesState>()
  private readonly undelivered = new Deque<Firing>()
  private readonly cancelOffsets = new Deque<number>()
  private readonly cancelOutcomes = new Deque<CancelOutcome>()
  private cursor = 0
  private firstEnded = NO_SLOT
  private lastEnded = NO_SLOT
  private runningScans = 0

  constructor(hash: IdHash) {
    const { slots } = this
    this.hash = hash
    this.due = new Heap({
      isBefore(a, b) {
        const difference = slots.float(a, TIME) - slots.float(b, TIME)
        return difference === 0 ? slots.float(a, OFFSET) < slots.float(b, OFFSET) : difference < 0
      },
      onPlaced: (slot, position) => slots.setWord(slot, LINK, position),
    })
  }

  /** Without the recurring schedules. */
  get waitingCount(): number {
    return this.due.size
  }

  get series(): ReadonlyMap<number, Series> {
    return this.allSeries
  }

  get heldCount(): number {
    return this.slots.size + 2 * this.allSeries.size
  }

  /** The records and cancellations that are only remembered. */
  get endedCount(): number {
    return this.slots.size - this.due.size - this.allSeries.size + this.cancelOffsets.size
  }

  get memoryBytes(): number {
    return (
      this.slots.size * INDEX_BYTES_PER_RECORD +
      this.allSeries.size * BYTES_PER_SERIES +
      this.cancelOffsets.size * BYTES_PER_CANCELLATION
    )
  }

  /** Without the recurring schedules. Infinite if no record waits. */
  get nextDueMs(): number {
    const slot = this.due.peek()
    return slot === undefined ? Infinity : this.slots.float(slot, TIME)
  }

  /** In the order of their delivery. The index must not change meanwhile. */
  *waiting(): Generator<WaitingRecord, void> {
    const { slots } = this
    for (const slot of this.due.sorted()) {
      const bytes = this.bytesOf(slot)
      yield { offset: slots.float(slot, OFFSET), dueMs: slots.float(slot, TIME), bytes }
    }
  }

  /** The firings from this offset on that are not known to be delivered. */
  *firingsFrom(offset: number): Generator<Firing, void> {
    const { undelivered } = this
    let at = countWhere(undelivered.size, (i) => (undelivered.at(i) as Firing).offset < offset)
    for (; at < undelivered.size; at++) yield undelivered.at(at) as Firing
  }

  /** The current record of a series. */
  recordOf({ series }: Series): Omit<WaitingRecord, 'dueMs'> {
    const { slot } = this.allSeries.get(series) as SeriesState
    return { offset: this.slots.float(slot, OFFSET), bytes: this.bytesOf(slot) }
  }

  /** What waits under the id; or, without one, under the record's own offset. */
  find(id: string | undefined, offset: number): { offset: number; series?: Series } | undefined {
    const slot = this.ids.find(keyOf(this.hash, id, offset))
    if (slot === NO_SLOT || this.stateOf(slot) > RECURRING) return undefined
    const series = this.seriesAt(slot)
    return { offset: this.slots.float(slot, OFFSET), ...(series && { series }) }
  }

  /** Undefined if there is no cancellation at the offset, or it is forgotten. */
  outcomeAt(offset: number): CancelOutcome | undefined {
    const { cancelOffsets } = this
    const at = countWhere(cancelOffsets.size, (i) => (cancelOffsets.at(i) as number) < offset)
    return cancelOffsets.at(at) === offset ? this.cancelOutcomes.at(at) : undefined
  }

  apply(record: LoggedRecord, event: ScheduleRequest | ScheduleCommand): void {
    assert(record.offset >= this.position, 'a schedule log is applied in order')
    this.position = record.offset + 1
    switch (event.kind) {
      case 'once':
        return this.scheduleOnce(record, keyOf(this.hash, event.id, record.offset), event.dueMs)
      case 'cron':
        return this.declare(record, keyOf(this.hash, event.id, record.offset), event)
      case 'cancel':
        this.cancelOffsets.push(record.offset)
        return void this.cancelOutcomes.push(this.cancel(keyOf(this.hash, event.id, record.offset)))
      case 'fire':
        return this.fire(event)
      case 'tick':
        return this.tick(event)
      case 'cursor':
        return
    }
  }

  /** Takes note of the log's cursor, which may lie beyond `position`. */
  onDelivered(cursor: number): void {
    this.cursor = cursor
    while ((this.undelivered.peek()?.offset ?? Infinity) < cursor) this.undelivered.shift()
  }

  /**
   * Moves the horizon to `offset`, and further while more than `endedMax` records are remembered, but
   * not past an undelivered firing. It returns true if `stepMax` has stopped it.
   */
  forget(offset: number, endedMax: number, stepMax: number): boolean {
    if (this.runningScans > 0) return false
    const { slots, cancelOffsets } = this
    const limit = this.undelivered.peek()?.offset ?? this.position
    for (let left = stepMax; ; left--) {
      const slot = this.firstEnded
      const endedAt = slot === NO_SLOT ? Infinity : slots.float(slot, TIME)
      const oldest = Math.min(endedAt, cancelOffsets.peek() ?? Infinity)
      const isFull = this.endedCount > endedMax
      const wanted = Math.min(limit, isFull ? Math.max(offset, oldest + 1) : offset)
      // One command may have ended many records, and they are forgotten together.
      const isPaused = left <= 0 && oldest >= this.horizon
      if (oldest >= Math.max(wanted, this.horizon) || isPaused) {
        this.horizon = Math.max(this.horizon, Math.min(wanted, oldest))
        return oldest < wanted
      }
      this.horizon = Math.max(this.horizon, oldest + 1)
      if (endedAt === oldest) this.forgetFirst()
      else {
        cancelOffsets.shift()
        this.cancelOutcomes.shift()
      }
    }
  }

  /** The offsets below `end` that compaction must keep, in no order. The index may change meanwhile. */
  *heldBelow(end: number): Steps<Float64Array> {
    assert(end <= this.horizon, 'only the records below the horizon are compacted')
    const held = new Float64Array(this.heldCount)
    let count = 0
    const add = (offset: number | undefined): void => {
      if (offset !== undefined && offset < end) held[count++] = offset
    }
    // A slot that is allocated during the scan repeats one of these offsets, or lies beyond `end`.
    const anchors = new Set<number | undefined>()
    for (const { series, lastTickOffset } of this.allSeries.values())
      anchors.add(series).add(lastTickOffset)
    for (const offset of anchors) add(offset)
    this.runningScans++
    try {
      let pages = 0
      for (const _ of this.slots.forEachOffset((offset) => anchors.has(offset) || add(offset)))
        if (++pages % PAGES_PER_STEP === 0) yield
    } finally {
      this.runningScans--
    }
    assert(count <= held.length, 'the scan has found no new offset')
    return held.subarray(0, count)
  }

  private scheduleOnce(record: LoggedRecord, key: IdKey, dueMs: number): void {
    this.due.push(this.replace(this.ids.find(key), key, record, WAITING, dueMs))
  }

  private declare(record: LoggedRecord, key: IdKey, { cron, timeZone }: Recurrence): void {
    const previous = this.ids.find(key)
    const same = this.seriesAt(previous)
    if (same?.cron === cron && same.timeZone === timeZone) {
      this.ids.remove(previous)
      this.end(previous, RETIRED)
      same.slot = this.replace(NO_SLOT, key, record, RECURRING, same.series)
      return
    }
    const { offset: series, timestamp: afterMs, bytes: firstBytes } = record
    const slot = this.replace(previous, key, record, RECURRING, series)
    const state = { series, cron, timeZone, afterMs, slot, firstBytes, lastTickOffset: undefined }
    this.allSeries.set(series, state)
    this.heldBytes += firstBytes + TICK_RECORD_BYTES
    this.seriesVersion++
  }

  /** Gives the key to a new slot. */
  private replace(
    previous: number,
    key: IdKey,
    record: LoggedRecord,
    state: number,
    time: number,
  ): number {
    if (previous !== NO_SLOT) {
      this.ids.remove(previous)
      if (this.stateOf(previous) <= RECURRING) this.withdraw(previous, RETIRED)
      else this.setState(previous, RETIRED)
    }
    const slot = this.allocate(record.offset, record.bytes, state)
    this.slots.setFloat(slot, TIME, time)
    this.ids.add(slot, key)
    return slot
  }

  private cancel(key: IdKey): CancelOutcome {
    const slot = this.ids.find(key)
    if (slot === NO_SLOT) return 'unknown'
    if (this.stateOf(slot) <= RECURRING) this.withdraw(slot, CANCELLED)
    return this.stateOf(slot) === FIRED ? 'too-late' : 'cancelled'
  }

  private fire(command: Extract<ScheduleCommand, { kind: 'fire' }>): void {
    const { slots, due } = this
    const dueMs = this.nextDueMs
    const offsets: number[] = []
    let bytes = 0
    for (let slot = due.peek(); slot !== undefined; slot = due.peek()) {
      const [time, offset] = [slots.float(slot, TIME), slots.float(slot, OFFSET)]
      if (time > command.dueMs || (time === command.dueMs && offset > command.lastOffset)) break
      offsets.push(offset)
      bytes += this.bytesOf(slot)
      this.withdraw(slot, FIRED)
    }
    if (offsets.length > 0) this.onFired(command, offsets, dueMs, bytes)
  }

  private tick(command: Extract<ScheduleCommand, { kind: 'tick' }>): void {
    const series = this.allSeries.get(command.series)
    if (series === undefined || command.tickMs <= series.afterMs) return
    this.retire(series.lastTickOffset, TICK_RECORD_BYTES)
    series.lastTickOffset = this.position - 1
    series.afterMs = command.tickMs
    this.seriesVersion++
    const { offset, bytes } = this.recordOf(series)
    this.onFired(command, [offset], command.tickMs, bytes)
  }

  private onFired(
    { partitions, dispatcher }: { readonly partitions: number; readonly dispatcher: number },
    offsets: readonly number[],
    dueMs: number,
    bytes: number,
  ): void {
    const offset = this.position - 1
    this.lastFiring = { offset, dispatcher }
    if (offset >= this.cursor) this.undelivered.push({ offset, partitions, offsets, dueMs, bytes })
  }

  /** Ends a waiting record, or a series with its record. */
  private withdraw(slot: number, state: number): void {
    const series = this.seriesAt(slot)
    if (series === undefined) this.due.take(this.slots.word(slot, LINK))
    else {
      this.allSeries.delete(series.series)
      this.heldBytes -= series.firstBytes + TICK_RECORD_BYTES
      this.retire(series.series, series.firstBytes)
      this.retire(series.lastTickOffset, TICK_RECORD_BYTES)
      this.seriesVersion++
    }
    this.end(slot, state)
  }

  /** Keeps a record that a series no longer needs, because a replay from the horizon does. */
  private retire(offset: number | undefined, bytes: number): void {
    if (offset !== undefined) this.end(this.allocate(offset, bytes, RETIRED), RETIRED)
  }

  private allocate(offset: number, bytes: number, state: number): number {
    const slot = this.slots.allocate(offset)
    this.slots.setWord(slot, SIZE_AND_STATE, (bytes << STATE_BITS) | state)
    this.heldBytes += bytes
    return slot
  }

  private end(slot: number, state: number): void {
    const { slots } = this
    this.setState(slot, state)
    slots.setFloat(slot, TIME, this.position - 1)
    slots.setWord(slot, LINK, NO_SLOT)
    if (this.firstEnded === NO_SLOT) this.firstEnded = slot
    else slots.setWord(this.lastEnded, LINK, slot)
    this.lastEnded = slot
  }

  private forgetFirst(): void {
    const slot = this.firstEnded
    this.firstEnded = this.slots.word(slot, LINK)
    this.heldBytes -= this.bytesOf(slot)
    if (this.stateOf(slot) !== RETIRED) this.ids.remove(slot)
    this.slots.free(slot)
  }

  private seriesAt(slot: number): SeriesState | undefined {
    if (slot === NO_SLOT || this.stateOf(slot) !== RECURRING) return undefined
    return this.allSeries.get(this.slots.float(slot, TIME))
  }

  private stateOf(slot: number): number {
    return this.slots.word(slot, SIZE_AND_STATE) & ((1 << STATE_BITS) - 1)
  }

  private setState(slot: number, state: number): void {
    this.slots.setWord(slot, SIZE_AND_STATE, (this.bytesOf(slot) << STATE_BITS) | state)
  }

  private bytesOf(slot: number): number {
    return this.slots.word(slot, SIZE_AND_STATE) >>> STATE_BITS
  }
}
