// Retention by age and size, in whole sealed segments. DropSegments commits first and raises the
// log start offsets; the files are deleted afterwards. Age counts from the sealing, so no file is
// read. Size counts the record batches in one copy of each segment, as recorded in the metadata once
// the segment is settled and as stored locally before that.

import { getOrAdd } from '../../base/collections/maps.ts'
import type { CommandOf, DropBasis } from '../../core/metadata/commands.ts'
import { activeRange, endOffsetsOf, rangeByNumber } from '../../core/metadata/lookup.ts'
import { sizeScopeOf } from '../../core/metadata/own-ranges.ts'
import { policyInEffect } from '../../core/metadata/pending-removals.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { NodeId } from '../../model/ids.ts'
import { isBoundary } from '../../model/segment/boundary.ts'
import { ENVELOPE_BYTES } from '../../model/segment/entry.ts'
import { storageNumber } from '../../model/segment/key.ts'
import {
  type RetentionLimits,
  rangeLimitBytes,
  retentionLimits,
  scaledRetentionBytes,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { ageOf, type ClusterTime } from '../common/wall-clocks.ts'
import type { RangeContext } from '../range/context.ts'
import type { TopicRuntime } from '../range/topic-runtime.ts'
import { relatives, type SegmentTimes, segmentTimes } from './segment-times.ts'

interface Drop {
  readonly range: number
  readonly belowSegment: number
}

/** The size of a segment without a recorded one. It may be too low, but never too high. */
type LocalBytes = (range: number, segment: Segment) => number

type RetentionDeps = Pick<RangeContext, 'store' | 'metadata' | 'nodeId'>

/** Selects the segments that are past the limits, parent ranges first. */
export function dropsOf(
  topic: Topic,
  now: ClusterTime,
  localBytes: LocalBytes,
  { retentionMs, retentionBytes }: RetentionLimits = retentionLimits(policyInEffect(topic)),
): readonly Drop[] {
  const below = deletedSegments(topic)
  const dropWhile = (isDue: (range: Range, index: number) => boolean): void => {
    for (const range of topic.ranges) {
      for (const [index, { segment, state }] of range.segments.entries()) {
        if (segment < (below.get(range.range) ?? 0)) continue
        if (state === 'open' || !isDue(range, index)) break
        below.set(range.range, segment + 1)
      }
    }
  }
  const timeOf = segmentTimes(topic, now.latestMs)
  if (retentionMs >= 0) {
    dropWhile((range, index) => {
      const { sealedMs } = timeOf(range, index)
      return sealedMs !== undefined && ageOf(sealedMs, now) >= retentionMs
    })
  }
  if (retentionBytes >= 0) {
    const bytesOf: LocalBytes = (range, segment) =>
      segment.segment < (below.get(range) ?? 0) ? 0 : batchBytes(range, segment, localBytes)
    const newerBytes = bytesAfterSealing(topic, timeOf, bytesOf)
    const isReplaced = replacedInOwnRanges(topic, bytesOf, retentionBytes)
    dropWhile((range, index) =>
      sizeScopeOf(topic, range) === 'partition'
        ? isReplaced(range, index)
        : newerBytes(range, index) >= rangeLimitBytes(topic.policy, range, retentionBytes),
    )
  }
  return [...below]
    .map(([range, belowSegment]) => ({ range, belowSegment }))
    .sort((a, b) => a.range - b.range)
}

function batchBytes(range: number, segment: Segment, localBytes: LocalBytes): number {
  const { bytes, endEntry = 0 } = segment
  return bytes === undefined ? localBytes(range, segment) : bytes - endEntry * ENVELOPE_BYTES
}

/**
 * For a sealed segment, the size of the topic's segments that were opened after its sealing. They
 * outlive it, whichever leader drops them, and all their records are newer than its own. With
 * `retention_scope=range`, only those of its own range count.
 */
function bytesAfterSealing(
  topic: Topic,
  timeOf: SegmentTimes,
  bytesOf: LocalBytes,
): (range: Range, index: number) => number {
  const newestFirst = topic.ranges
    .flatMap((of) => of.segments.map((one, i) => ({ range: of.range, one, ...timeOf(of, i) })))
    .sort((a, b) => b.openedMs - a.openedMs || b.one.segment - a.one.segment || b.range - a.range)
  const bytesFrom = new Map<Segment | undefined, number>()
  const totals = new Map<number, number>()
  for (const { range, one } of newestFirst) {
    const scope = topic.policy.retentionScope === 'range' ? range : 0
    const total = (totals.get(scope) ?? 0) + bytesOf(range, one)
    totals.set(scope, total)
    bytesFrom.set(one, total)
  }
  return ({ segments, children }, index) =>
    bytesFrom.get(segments[index + 1]) ??
    Math.max(0, ...relatives(topic, children).map((range) => bytesFrom.get(range.segments[0]) ?? 0))
}

/**
 * For a segment from before the partitions had their own ranges: whether each one that can still be
 * read in it has its share of the limit in its own range. The metadata has no sizes per partition,
 * so what a partition has in shared segments does not count.
 */
function replacedInOwnRanges(
  topic: Topic,
  bytesOf: LocalBytes,
  retentionBytes: number,
): (range: Range, index: number) => boolean {
  const { policy, logStartOffsets } = topic
  const shareBytes = scaledRetentionBytes({ retentionBytes, partitions: policy.partitions }, 1)
  const ownBytes = new Map<number, number>()
  const hasShare = (partition: number): boolean => {
    const { range, firstPartition, endPartition, segments } = activeRange(topic, partition) as Range
    const own = endPartition - firstPartition === 1 ? segments : []
    const sum = (): number => own.reduce((bytes, segment) => bytes + bytesOf(range, segment), 0)
    return getOrAdd(ownBytes, partition, sum) >= shareBytes
  }
  return (range, index) => {
    const { firstOffsets } = range.segments[index] as Segment
    const isReplaced = (end: number, i: number): boolean => {
      const partition = range.firstPartition + i
      const start = Math.max(firstOffsets[i] ?? 0, logStartOffsets[partition] ?? 0)
      return end <= start || hasShare(partition)
    }
    return endOffsetsOf(topic, range, index)?.every(isReplaced) ?? false
  }
}

/** Whether the drop would have no effect as long as a parent of its range exists. */
export function waitsForParent(topic: Topic, { range: number, belowSegment }: Drop): boolean {
  const range = rangeByNumber(topic, number)
  if (range === undefined || relatives(topic, range.parents).length === 0) return false
  return (
    sizeScopeOf(topic, range) !== 'range' ||
    range.segments.every((segment) => segment.segment >= belowSegment || isBoundary(segment))
  )
}

/**
 * Applies retention to the ranges that this broker leads. Returns the number of dropped segments,
 * and the topic after the last drop.
 */
export async function applyRetention(
  deps: RetentionDeps,
  runtime: Pick<TopicRuntime, 'topic' | 'replicaOfRange'>,
  now: ClusterTime,
): Promise<{ dropped: number; after: Topic }> {
  const { store, metadata, nodeId } = deps
  const { topic } = runtime
  const { topicId } = topic
  const localBytes: LocalBytes = (range, { segment, endEntry }) => {
    const log = store.find({ topicId, range, segment })
    // Entries above a sealed end are about to be truncated, and uncommitted ones may be.
    if (log === undefined || log.end > (endEntry ?? log.end)) return 0
    const pending = endEntry === undefined ? runtime.replicaOfRange(range)?.pending : undefined
    const committed = log.end - (pending?.size ?? 0)
    return Math.max(0, log.bytes - (pending?.bytes ?? 0) - committed * ENVELOPE_BYTES)
  }
  let dropped = 0
  let after = topic
  for (const drop of dropsOf(topic, now, localBytes)) {
    const range = rangeByNumber(topic, drop.range) as Range
    if (!leadsRange(topic, range, nodeId) || waitsForParent(after, drop)) continue
    const result = await metadata.propose(guardedDrop(topic, range, drop.belowSegment))
    // After a change of the topic, the next pass uses the new metadata.
    if (!result.ok) continue
    dropped += result.answer.dropped.length
    after = result.answer.topic
  }
  return { dropped, after }
}

/**
 * A compaction output takes the number of its first input, so a number alone may name other records
 * by the time that the drop is applied.
 */
function guardedDrop(topic: Topic, range: Range, belowSegment: number): CommandOf<'DropSegments'> {
  const { topicId } = topic
  const command = { kind: 'DropSegments', topicId, range: range.range, belowSegment } as const
  const seen = basisOf(policyInEffect(topic), range, belowSegment)
  return { ...command, seen, scope: sizeScopeOf(topic, range) }
}

function basisOf(policy: TopicPolicy, range: Range | undefined, belowSegment: number): DropBasis {
  const { retentionMs, retentionBytes: total } = retentionLimits(policy)
  const retentionBytes = range === undefined ? total : rangeLimitBytes(policy, range, total)
  const below = range?.segments.filter(({ segment }) => segment < belowSegment) ?? []
  return { segments: below.map(storageNumber), retentionMs, retentionBytes }
}

/**
 * A sealed range has no leader and can block the retention of its descendants, so any of the topic's
 * leaders may drop it. Duplicate drops have no effect.
 */
function leadsRange(topic: Topic, range: Range, nodeId: NodeId): boolean {
  const ranges = range.state === 'active' ? [range] : topic.active
  return ranges.some(({ segments }) => segments.at(-1)?.replicas[0] === nodeId)
}

/**
 * Finds the sealed segments that delete-records has left without readable records. For each range
 * that has some, returns the number of the first segment to keep.
 */
function deletedSegments(topic: Topic): Map<number, number> {
  const below = new Map<number, number>()
  let hadRecords = false
  for (const range of topic.ranges) {
    const startOf = (i: number): number => topic.logStartOffsets[range.firstPartition + i] ?? 0
    for (const [index, { segment, state, firstOffsets }] of range.segments.entries()) {
      if (state === 'open') break
      const ends = range.segments[index + 1]?.firstOffsets
      const endOf = (i: number): number =>
        ends?.[i] ?? childStart(topic, range, range.firstPartition + i)
      if (firstOffsets.some((_, i) => endOf(i) > startOf(i))) break
      hadRecords ||= firstOffsets.some((first, i) => first < endOf(i))
      below.set(range.range, segment + 1)
    }
  }
  // Segments that were always empty are dropped only along with deleted ones.
  return hadRecords ? below : new Map()
}

function childStart(topic: Topic, { children }: Range, partition: number): number {
  for (const number of children) {
    const child = rangeByNumber(topic, number)
    const start = child?.segments[0]?.firstOffsets[partition - child.firstPartition]
    if (start !== undefined) return start
  }
  return Number.POSITIVE_INFINITY
}
