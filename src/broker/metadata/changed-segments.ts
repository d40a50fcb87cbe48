// Diffs two versions of a topic. Metadata is immutable and structurally shared, so unchanged ranges
// and segments are skipped by identity, without being read. That costs less than the copy of the
// list that made the new version, and works across several commands or a snapshot too.

import type { Range, Segment, Topic } from '../../core/metadata/types.ts'

export interface SegmentOfRange {
  readonly range: Range
  readonly segment: Segment
}

/** `before` is undefined for a new item, and `after` for a removed one. */
interface Change<T> {
  readonly before: T | undefined
  readonly after: T | undefined
}

/** A dozen listeners ask for the same difference after each command. */
let latest: Change<Topic> & { readonly changes: readonly Change<Range>[] } = {
  before: undefined,
  after: undefined,
  changes: [],
}

/** An undefined topic has no ranges. */
export function rangeChanges(
  topic: Topic | undefined,
  before: Topic | undefined,
): readonly Change<Range>[] {
  if (latest.before !== before || latest.after !== topic) {
    const changes = diff(before?.ranges ?? [], topic?.ranges ?? [], ({ range }) => range)
    latest = { before, after: topic, changes }
  }
  return latest.changes
}

/** Of the ranges that were added, modified or removed. */
export function changedRangeNumbers(topic: Topic | undefined, before: Topic): readonly number[] {
  return rangeChanges(topic, before).map(
    (change) => ((change.after ?? change.before) as Range).range,
  )
}

/** An undefined range has no segments. */
export function segmentChanges(
  range: Range | undefined,
  before: Range | undefined,
): readonly Change<Segment>[] {
  return diff(before?.segments ?? [], range?.segments ?? [], ({ segment }) => segment)
}

/** Yields new and modified segments; all of them if `before` is undefined. */
export function* changedSegments(
  topic: Topic,
  before: Topic | undefined,
): Generator<SegmentOfRange> {
  for (const { before: old, after: range } of rangeChanges(topic, before)) {
    if (range === undefined) continue
    for (const { after } of segmentChanges(range, old)) {
      if (after !== undefined) yield { range, segment: after }
    }
  }
}

/** Both lists are sorted by `numberOf`. */
function diff<T>(
  before: readonly T[],
  after: readonly T[],
  numberOf: (item: T) => number,
): readonly Change<T>[] {
  const changes: Change<T>[] = []
  for (let i = 0, j = 0; ; ) {
    while (i < before.length && j < after.length && before[i] === after[j]) {
      i++
      j++
    }
    const old = before.at(i)
    const now = after.at(j)
    if (old === undefined && now === undefined) return changes
    const order =
      (old === undefined ? Infinity : numberOf(old)) -
      (now === undefined ? Infinity : numberOf(now))
    changes.push({ before: order <= 0 ? old : undefined, after: order >= 0 ? now : undefined })
    if (order <= 0) i++
    if (order >= 0) j++
  }
}
