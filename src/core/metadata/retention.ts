// Retention and DeleteRecords commands. Retention drops whole sealed segments and raises the log
// start offsets. Parent ranges go first, unless a range has a size limit of its own. DeleteRecords only
// raises the offsets. They are metadata and not part of the range state.

import { BOUNDARY_DIGEST, BOUNDARY_GENERATION, isBoundary } from '../../model/segment/boundary.ts'
import { storageNumber } from '../../model/segment/key.ts'
import { protectedFault, protectionFault } from '../../model/topic/change-faults.ts'
import { overlap } from '../../model/topic/compaction.ts'
import { rangeLimitBytes, retentionLimits } from '../../model/topic/policy.ts'
import type { CommandOf, DropBasis, Refusal, ResultOf, Step } from './commands.ts'
import { rangeByNumber } from './lookup.ts'
import { sizeScopeOf } from './own-ranges.ts'
import { deletionFault, policyInEffect } from './pending-removals.ts'
import { openSegment, raised, refuse, withRange, withRanges } from './topic.ts'
import type { Range, Segment, Topic } from './types.ts'

export function dropSegments(
  topic: Topic,
  command: CommandOf<'DropSegments'>,
): Step<ResultOf<'DropSegments'>> {
  const range = rangeByNumber(topic, command.range)
  // The range was already dropped, so this is a retry.
  if (range === undefined) return { result: { ok: true, answer: { topic, dropped: [] } } }
  const { belowSegment, seen, scope } = command
  const hasScope = scope === undefined || scope === sizeScopeOf(topic, range)
  if (!hasScope || (seen !== undefined && !hasLimits(topic, range, seen))) {
    return { result: refuse('METADATA_CONFLICT', `the retention of '${topic.name}' has changed`) }
  }
  const named = seen && new Set(seen.segments)
  const keep = range.segments.findIndex(
    (segment) =>
      segment.state === 'open' ||
      segment.segment >= belowSegment ||
      named?.has(storageNumber(segment)) === false,
  )
  const count = keep < 0 ? range.segments.length : keep
  if (count === 0) return { result: { ok: true, answer: { topic, dropped: [] } } }
  const older = range.parents.find((parent) => rangeByNumber(topic, parent) !== undefined)
  if (older !== undefined && scope !== 'range') return { result: olderFirst(topic, range, older) }
  const gone = range.segments.slice(0, count)
  const dropped = gone.flatMap((segment) => (isBoundary(segment) ? [] : segment.segment))
  if (older !== undefined && dropped.length === 0)
    return { result: { ok: true, answer: { topic, dropped } } }
  const changed = (older === undefined ? without : withBoundary)(topic, range, count)
  return { result: { ok: true, answer: { topic: changed, dropped } }, topic: changed }
}

function hasLimits(topic: Topic, range: Range, seen: DropBasis): boolean {
  const policy = policyInEffect(topic)
  const { retentionMs, retentionBytes } = retentionLimits(policy)
  return (
    retentionMs === seen.retentionMs &&
    rangeLimitBytes(policy, range, retentionBytes) === seen.retentionBytes
  )
}

function olderFirst(topic: Topic, range: Range, older: number): Refusal {
  const message = `range ${range.range} of '${topic.name}' continues range ${older}, which still has segments`
  return refuse('METADATA_CONFLICT', message, { range: older })
}

/** For an active range whose parents stay. Their records of its partitions fall below the log start. */
function withBoundary(topic: Topic, range: Range, count: number): Topic {
  const { segment, firstOffsets, openedAtMs } = range.segments[0] as Segment
  const boundary: Segment = {
    ...openSegment(segment, firstOffsets, { replicas: [], token: '', stateDigest: '' }, openedAtMs),
    state: 'sealed',
    endEntry: 0,
    bytes: 0,
    digest: BOUNDARY_DIGEST,
    generation: BOUNDARY_GENERATION,
  }
  const rest = range.segments.slice(count)
  const { compaction, logStartOffsets } = topic
  // A job knows its inputs by number, and would take the boundary segment for one of them.
  const jobs = compaction?.jobs.filter((job) => !overlap(job, range)) ?? []
  return {
    ...withRange(topic, { ...range, segments: [boundary, ...rest] }),
    ...(compaction && { compaction: { ...compaction, jobs } }),
    logStartOffsets: raised(
      logStartOffsets,
      range.firstPartition,
      (rest[0] as Segment).firstOffsets,
    ),
  }
}

function without(topic: Topic, range: Range, count: number): Topic {
  const rest = range.segments.slice(count)
  const next = rest[0]
  if (next !== undefined) {
    const starts = raised(topic.logStartOffsets, range.firstPartition, next.firstOffsets)
    return { ...withRange(topic, { ...range, segments: rest }), logStartOffsets: starts }
  }
  let starts = topic.logStartOffsets
  for (const number of range.children) {
    const child = rangeByNumber(topic, number)
    if (child === undefined) continue
    const from = Math.max(range.firstPartition, child.firstPartition)
    const to = Math.min(range.endPartition, child.endPartition)
    const first = child.segments[0] as Segment
    const offsets = first.firstOffsets.slice(from - child.firstPartition, to - child.firstPartition)
    starts = raised(starts, from, offsets)
  }
  const ranges = topic.ranges.filter((other) => other !== range)
  return { ...withRanges(topic, ranges), logStartOffsets: starts }
}

export function setLogStart(
  topic: Topic,
  command: CommandOf<'SetLogStart'>,
): Step<ResultOf<'SetLogStart'>> {
  const fault =
    protectedFault(topic, 'trimmed by offset') ??
    deletionFault(topic) ??
    protectionFault(topic, 'deleting records') ??
    startsFault(topic, command)
  if (fault !== undefined) return { result: fault }
  const wanted = topic.logStartOffsets.slice()
  for (const { partition, offset } of command.starts)
    wanted[partition] = Math.max(offset, wanted[partition] as number)
  const starts = raised(topic.logStartOffsets, 0, wanted)
  if (starts === topic.logStartOffsets) return { result: { ok: true, answer: { topic } } }
  const changed: Topic = { ...topic, version: topic.version + 1, logStartOffsets: starts }
  return { result: { ok: true, answer: { topic: changed } }, topic: changed }
}

function startsFault(topic: Topic, command: CommandOf<'SetLogStart'>): Refusal | undefined {
  for (const { partition, offset } of command.starts) {
    if (!(partition >= 0 && partition < topic.policy.partitions)) {
      const message = `'${topic.name}' has no partition ${partition}`
      return refuse('UNKNOWN_PARTITION', message, { partition })
    }
    if (!Number.isSafeInteger(offset) || offset < 0) {
      return refuse('INTERNAL', `${offset} is not a valid offset`)
    }
  }
  return undefined
}
