// Decides how far the next command fires, and which firings are delivered together.

import { MIB } from '../../model/topic/policy.ts'
import type { Firing, ScheduleIndex } from './schedule-index.ts'

/** Every replica applies a command in one step. */
const FIRED_RECORDS_MAX = 1000
const FIRED_BYTES_MAX = MIB
/**
 * Firing runs this far ahead of delivery. The further that is, the more records one read of a
 * backlog serves; but a fired record can no longer be cancelled.
 */
const AHEAD_FIRINGS_MAX = 32
export const AHEAD_BYTES_MAX: number = 8 * MIB

export interface FireBound {
  readonly dueMs: number
  readonly lastOffset: number
  /** Whether more records are due by `untilMs`. */
  readonly isPartial: boolean
}

/** The bound for as many of the records that are due by `untilMs` as one command should fire. */
export function fireBound(index: ScheduleIndex, untilMs: number): FireBound {
  let last = { dueMs: 0, offset: 0 }
  let [count, total] = [0, 0]
  for (const record of index.waiting()) {
    if (record.dueMs > untilMs) break
    if (count === FIRED_RECORDS_MAX || total >= FIRED_BYTES_MAX)
      return { dueMs: last.dueMs, lastOffset: last.offset, isPartial: true }
    last = record
    count++
    total += record.bytes
  }
  return { dueMs: untilMs, lastOffset: Number.MAX_SAFE_INTEGER, isPartial: false }
}

export function mayFireAhead(index: ScheduleIndex, deliveredTo: number): boolean {
  let [count, total] = [0, 0]
  for (const { bytes } of index.firingsFrom(deliveredTo)) {
    total += bytes
    if (++count >= AHEAD_FIRINGS_MAX || total >= AHEAD_BYTES_MAX) return false
  }
  return true
}

/** The next firing, and those after it that fit into `bytesMax`. */
export function nextFirings(index: ScheduleIndex, deliveredTo: number, bytesMax: number): Firing[] {
  const firings: Firing[] = []
  let [records, total] = [0, 0]
  for (const firing of index.firingsFrom(deliveredTo)) {
    total += firing.bytes
    records += firing.offsets.length
    const fits = total <= bytesMax && records <= AHEAD_FIRINGS_MAX * FIRED_RECORDS_MAX
    if (firings.length > 0 && !fits) break
    firings.push(firing)
  }
  return firings
}
