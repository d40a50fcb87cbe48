// Metadata lookups: a partition's active range and the segment that holds an offset. An offset
// before a range's first segment is looked up in its parent range [I11].

import { countWhere } from '../../base/collections/binary-search.ts'
import { GENERATION_BASE, type SegmentKey, storageNumber } from '../../model/segment/key.ts'
import { isLost } from '../../model/segment/lost.ts'
import type { Range, Segment, Topic } from './types.ts'

/** A segment from one partition's point of view. */
export interface SegmentOfPartition {
  readonly range: Range
  readonly segment: Segment
  /** The partition's first offset in this segment. */
  readonly firstOffset: number
  /** The partition's first offset in the next segment; undefined while this one is open. */
  readonly endOffset: number | undefined
}

export function rangeByNumber(topic: Topic, number: number): Range | undefined {
  const { ranges } = topic
  const at = countWhere(ranges.length, (i) => (ranges[i] as Range).range < number)
  const found = ranges[at]
  return found?.range === number ? found : undefined
}

/** Undefined when the topic has no such partition. */
export function activeRange(topic: Topic, partition: number): Range | undefined {
  const { active } = topic
  const after = countWhere(active.length, (i) => (active[i] as Range).firstPartition <= partition)
  const found = active[after - 1]
  return found !== undefined && partition < found.endPartition ? found : undefined
}

/** Finds a segment by the number in its key (see `storageNumber`). */
export function segmentByNumber(range: Range, number: number): Segment | undefined {
  const { segments } = range
  if (number >= GENERATION_BASE)
    return segments.find((segment) => storageNumber(segment) === number)
  const at = countWhere(segments.length, (i) => (segments[i] as Segment).segment < number)
  const found = segments[at]
  return found?.segment === number && found.generation === undefined ? found : undefined
}

/**
 * Whether the metadata proves that retention, compaction or a recovery has removed the segment for
 * good. False for one that it does not list yet.
 */
export function isObsolete(topic: Topic, key: SegmentKey): boolean {
  if (key.range >= topic.nextRange) return false
  const range = rangeByNumber(topic, key.range)
  if (range === undefined) return true
  if (isLost(segmentByNumber(range, key.segment) ?? {})) return true
  if (key.segment < GENERATION_BASE) {
    const last = range.segments.at(-1)
    if (last === undefined || last.generation !== undefined) return true
    return key.segment < last.segment && segmentByNumber(range, key.segment) === undefined
  }
  const generation = key.segment - GENERATION_BASE
  const { nextGeneration = 0, jobs = [] } = topic.compaction ?? {}
  const isPending = jobs.some(
    (job) => generation >= job.generation && generation < job.generation + job.outputs,
  )
  return (
    generation < nextGeneration && !isPending && segmentByNumber(range, key.segment) === undefined
  )
}

/** Where a copy of the segment must end. Undefined if the segment is open, dropped or lost. */
export function sealedEnd(range: Range, number: number): number | undefined {
  const segment = segmentByNumber(range, number)
  return segment === undefined || isLost(segment) ? undefined : segment.endEntry
}

/** The open segment of an active range. */
export function openOf(range: Range): Segment | undefined {
  const last = range.segments[range.segments.length - 1]
  return last?.state === 'open' ? last : undefined
}

/** The number of cancelled rolls of an open segment. The mark for acks=1 takes an attempt too. */
export function cancelledRolls(open: Pick<Segment, 'attempt' | 'leaderAcks'>): number {
  return open.attempt - (open.leaderAcks === true ? 1 : 0)
}

/**
 * Finds the segment that holds the offset, or the open one for an offset past the end. Undefined if
 * the partition does not exist or retention has dropped the segment.
 */
export function segmentAt(
  topic: Topic,
  partition: number,
  offset: number,
): SegmentOfPartition | undefined {
  let range = activeRange(topic, partition)
  let after: number | undefined
  while (range !== undefined) {
    const { segments } = range
    const at = partition - range.firstPartition
    const first = (i: number): number => (segments[i] as Segment).firstOffsets[at] as number
    const index = countWhere(segments.length, (i) => first(i) <= offset) - 1
    if (index >= 0) {
      const last = index === segments.length - 1
      return {
        range,
        segment: segments[index] as Segment,
        firstOffset: first(index),
        endOffset: last ? after : first(index + 1),
      }
    }
    after = first(0)
    range = parentOf(topic, range, partition)
  }
  return undefined
}

/**
 * All segments of a partition that are kept, oldest first; empty when there is no such partition.
 */
export function segmentsOf(topic: Topic, partition: number): readonly SegmentOfPartition[] {
  const found: SegmentOfPartition[] = []
  let endOffset: number | undefined
  let range = activeRange(topic, partition)
  while (range !== undefined) {
    const at = partition - range.firstPartition
    for (let i = range.segments.length - 1; i >= 0; i--) {
      const segment = range.segments[i] as Segment
      const firstOffset = segment.firstOffsets[at] as number
      found.push({ range, segment, firstOffset, endOffset })
      endOffset = firstOffset
    }
    range = parentOf(topic, range, partition)
  }
  return found.reverse()
}

function parentOf(topic: Topic, range: Range, partition: number): Range | undefined {
  for (const number of range.parents) {
    const parent = rangeByNumber(topic, number)
    if (parent === undefined) continue
    if (partition >= parent.firstPartition && partition < parent.endPartition) return parent
  }
  return undefined
}

export function activeOf(ranges: readonly Range[]): readonly Range[] {
  return ranges
    .filter((range) => range.state === 'active')
    .sort((a, b) => a.firstPartition - b.firstPartition)
}

/** The offsets at which a range's segment ends. Undefined if it is open or a child is missing. */
export function endOffsetsOf(
  topic: Topic,
  range: Range,
  index: number,
): readonly number[] | undefined {
  const next = range.segments[index + 1]
  if (next !== undefined) return next.firstOffsets
  if (range.children.length === 0) return undefined
  const offsets = (range.segments[index] as Segment).firstOffsets.slice()
  for (const number of range.children) {
    const child = rangeByNumber(topic, number)
    const first = child?.segments[0]
    if (child === undefined || first === undefined) return undefined
    for (
      let p = Math.max(range.firstPartition, child.firstPartition);
      p < range.endPartition;
      p++
    ) {
      const offset = first.firstOffsets[p - child.firstPartition]
      if (offset !== undefined) offsets[p - range.firstPartition] = offset
    }
  }
  return offsets
}

/** Whether no broker keeps the segment. The object store has it, unless it is empty. */
export function isOffloaded({ replicas }: Segment): boolean {
  return replicas.length === 0
}

/** Whether a sealed segment has records that the object store lacks. */
export function needsUpload({ state, endEntry, upload }: Segment): boolean {
  return state === 'sealed' && endEntry !== 0 && upload === undefined
}
