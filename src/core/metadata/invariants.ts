// Metadata invariants, checked when a snapshot is decoded and by tests after every command. The
// state machine also asserts [I9] whenever the active ranges change.

import { assert } from '../../base/assert.ts'
import { isOffloaded, needsUpload, rangeByNumber } from './lookup.ts'
import type { MetadataView, Range, Segment, Topic } from './types.ts'

export function requireTiles(topic: Topic): void {
  const fault = tilingFault(topic)
  assert(fault === undefined, `active ranges tile the topic '${topic.name}': ${fault}`)
}

/** Active ranges must cover all partitions without gaps or overlaps [I9]. */
function tilingFault(topic: Topic): string | undefined {
  let at = 0
  for (const range of topic.active) {
    if (range.firstPartition !== at) return `range ${range.range} does not begin at partition ${at}`
    if (range.endPartition <= at) return `range ${range.range} is empty`
    at = range.endPartition
  }
  return at === topic.policy.partitions
    ? undefined
    : `the active ranges end at ${at} of ${topic.policy.partitions}`
}

export function topicFault(topic: Topic): string | undefined {
  if (topic.logStartOffsets.length !== topic.policy.partitions) {
    return `${topic.logStartOffsets.length} log starts for ${topic.policy.partitions} partitions`
  }
  let previous = -1
  for (const range of topic.ranges) {
    if (range.range <= previous) return `range ${range.range} comes after ${previous}`
    previous = range.range
    const fault = rangeFault(topic, range)
    if (fault !== undefined) return `range ${range.range}: ${fault}`
  }
  if (previous >= topic.nextRange) return `range ${previous} has an unallocated number`
  return tilingFault(topic)
}

function rangeFault(topic: Topic, range: Range): string | undefined {
  const width = range.endPartition - range.firstPartition
  const { segments } = range
  if (width < 1 || range.endPartition > topic.policy.partitions) return 'invalid partition bounds'
  if (segments.length === 0) return 'it has no segment'
  const sealed = range.children.length > 0
  if (sealed !== (range.state === 'sealed'))
    return 'it must be sealed if and only if it has children'
  for (let i = 0; i < segments.length; i++) {
    const fault = segmentFault(segments, i, width, i < segments.length - 1 || sealed)
    if (fault !== undefined) return fault
  }
  return sealed ? childrenFault(topic, range) : undefined
}

function segmentFault(
  segments: readonly Segment[],
  index: number,
  width: number,
  sealed: boolean,
): string | undefined {
  const segment = segments[index] as Segment
  const before = segments[index - 1]
  const name = `segment ${segment.segment}`
  if (segment.segment < 1) return `${name}: numbers begin at 1`
  if (before !== undefined && !follows(segment, before))
    return `${name}: the previous segment is missing`
  if (segment.state !== (sealed ? 'sealed' : 'open')) return `${name}: it is ${segment.state}`
  if (sealed !== (segment.endEntry !== undefined))
    return `${name}: its end does not match its state`
  if (isOffloaded(segment) && (segment.digest === '' || needsUpload(segment)))
    return `${name}: it has no replicas`
  if (segment.firstOffsets.length !== width)
    return `${name}: ${segment.firstOffsets.length} first offsets`
  const fault = settlementFault(segment)
  if (fault !== undefined) return `${name}: ${fault}`
  const back = segment.firstOffsets.some((o, i) => o < (before?.firstOffsets[i] ?? 0))
  return back ? `${name}: a first offset decreases` : undefined
}

/** Compacted segments come first. Numbers may be missing after a compacted or an empty segment. */
function follows(segment: Segment, before: Segment): boolean {
  if (before.generation !== undefined) return segment.segment > before.segment
  if (segment.generation !== undefined) return false
  return before.endEntry === 0
    ? segment.segment > before.segment
    : segment.segment === before.segment + 1
}

function settlementFault({ endEntry, digest, tail, upload }: Segment): string | undefined {
  if (digest === '' && upload !== undefined) return 'it is uploaded before it is settled'
  if (digest !== '' && endEntry === undefined) return 'it is settled before it is sealed'
  if (tail === undefined) return undefined
  if (endEntry === undefined || tail.from >= endEntry) return 'its tail is beyond its end'
  if (digest !== '') return 'it has a tail though it is settled'
  return tail.holders.length === 0 || tail.token === ''
    ? 'its tail has no holder or token'
    : undefined
}

/** Child ranges must continue their parent's segment numbers and offsets. */
function childrenFault(topic: Topic, range: Range): string | undefined {
  const last = range.segments[range.segments.length - 1] as Segment
  let covered = 0
  for (const number of range.children) {
    const child = rangeByNumber(topic, number)
    if (child === undefined) return `child ${number} was dropped before its parent`
    const first = child.segments[0] as Segment
    if (first.segment <= last.segment) return `child ${number}: its segment numbers go back`
    const from = Math.max(range.firstPartition, child.firstPartition)
    const to = Math.min(range.endPartition, child.endPartition)
    for (let p = from; p < to; p++) {
      const before = last.firstOffsets[p - range.firstPartition] as number
      const after = first.firstOffsets[p - child.firstPartition] as number
      if (after < before) return `child ${number}: the offset of partition ${p} goes back`
    }
    covered += Math.max(0, to - from)
  }
  const width = range.endPartition - range.firstPartition
  return covered === width ? undefined : 'its children do not cover it'
}

export function stateFault(state: MetadataView): string | undefined {
  if (state.topics.size !== state.topicsByName.size) return 'names and ids do not match'
  for (const topic of state.topics.values()) {
    if (state.topicsByName.get(topic.name) !== topic)
      return `'${topic.name}' differs between the name and id indexes`
    const fault = topicFault(topic)
    if (fault !== undefined) return `topic '${topic.name}': ${fault}`
  }
  return undefined
}
