// Helpers that build and update immutable topic values, sharing unchanged parts.

import type { NodeId } from '../../model/ids.ts'
import { refuse } from '../../model/topic/change-faults.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Refusal } from './commands.ts'
import { activeOf, rangeByNumber } from './lookup.ts'
import type { Placement, Range, Segment, Topic } from './types.ts'

export { refuse }

export function openSegment(
  segment: number,
  firstOffsets: readonly number[],
  placement: Placement,
  timeMs: number,
): Segment {
  return {
    segment,
    state: 'open',
    replicas: placement.replicas,
    firstOffsets,
    openedAtMs: timeMs,
    attempt: 0,
    token: placement.token,
    stateDigest: placement.stateDigest,
    digest: '',
    tail: undefined,
  }
}

/** A range that has just become active, with its first segment. */
export function openRange(
  range: number,
  firstPartition: number,
  parents: readonly number[],
  first: Segment,
): Range {
  return {
    range,
    state: 'active',
    firstPartition,
    endPartition: firstPartition + first.firstOffsets.length,
    segments: [first],
    parents,
    children: [],
  }
}

/** Returns the range's segments with the last one sealed. The caller adds the successor. */
export function sealLast(
  range: Range,
  endEntry: number,
  changes: Partial<Segment> = {},
): readonly Segment[] {
  const open = unmarked(lastSegment(range))
  // Not a spread: see "Object spread" in docs/internals/style.md.
  return range.segments.with(-1, Object.assign({}, open, { state: 'sealed', endEntry }, changes))
}

function unmarked(segment: Segment): Segment {
  if (segment.leaderAcks === undefined) return segment
  const { leaderAcks: _, ...rest } = segment
  return rest
}

/** Always defined, because a range is removed with its last segment. */
export function lastSegment(range: Range): Segment {
  return range.segments[range.segments.length - 1] as Segment
}

/** Replaces one range whose partitions and state are the same. */
export function withRange(topic: Topic, changed: Range): Topic {
  const old = rangeByNumber(topic, changed.range) as Range
  return {
    ...topic,
    version: topic.version + 1,
    ranges: replaced(topic.ranges, old, changed),
    active: replaced(topic.active, old, changed),
  }
}

/** Returns the same list if it lacks `old`. Reads none of the items. */
export function replaced<T>(items: readonly T[], old: T, item: T): readonly T[] {
  const at = items.indexOf(old)
  return at < 0 ? items : items.with(at, item)
}

/** Replaces the topic's ranges, which must be sorted by number. */
export function withRanges(topic: Topic, ranges: readonly Range[]): Topic {
  return { ...topic, version: topic.version + 1, ranges, active: activeOf(ranges) }
}

/** Raises log start offsets. Returns the same array if none changes. */
export function raised(
  starts: readonly number[],
  firstPartition: number,
  offsets: readonly number[],
): readonly number[] {
  let copy: number[] | undefined
  for (let i = 0; i < offsets.length; i++) {
    const offset = offsets[i] as number
    if (offset <= (starts[firstPartition + i] as number)) continue
    copy ??= starts.slice()
    copy[firstPartition + i] = offset
  }
  return copy ?? starts
}

export function zeros(count: number): readonly number[] {
  const values: number[] = []
  values.length = count
  return values.fill(0)
}

/** Why a segment may not open on these replicas; undefined when it may. */
export function placementFault(placement: Placement, policy: TopicPolicy): Refusal | undefined {
  const { replicas } = placement
  if (new Set<NodeId>(replicas).size !== replicas.length) {
    return refuse('INTERNAL', 'a placement names a replica twice')
  }
  if (replicas.length < policy.minInsyncReplicas) {
    return refuse(
      'NOT_ENOUGH_REPLICAS',
      `a new segment needs at least ${policy.minInsyncReplicas} replicas, but has ${replicas.length}`,
    )
  }
  return undefined
}

export function lostSegment(segment: Segment, digest: string): Segment {
  return {
    ...unmarked(segment),
    state: 'sealed',
    endEntry: 0,
    bytes: 0,
    replicas: [],
    tail: undefined,
    digest,
  }
}
