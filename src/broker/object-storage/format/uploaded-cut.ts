// The part of a topic that the object store has, as a valid topic. Each partition ends before its
// first segment without an upload. That can be in a sealed range, which then becomes active again.

import { activeOf, endOffsetsOf, isOffloaded, needsUpload } from '../../../core/metadata/lookup.ts'
import { lastSegment, openRange, openSegment } from '../../../core/metadata/topic.ts'
import type { Range, Segment, Topic } from '../../../core/metadata/types.ts'
import { hasRemoteStorage } from '../../../model/topic/policy.ts'
import { cutTopic } from './topic-cut.ts'

/** Whether the policy tiers the topic, or the store has the only copy of some of its records. */
export function isTiered({ policy, ranges }: Topic): boolean {
  const isOnlyInStore = (one: Segment): boolean => one.upload !== undefined && isOffloaded(one)
  return hasRemoteStorage(policy) || ranges.some(({ segments }) => segments.some(isOnlyInStore))
}

/** Whether compaction has written a segment that is not uploaded. */
export function lacksCompacted({ ranges }: Topic): boolean {
  return ranges.some(({ segments }) =>
    segments.some((segment) => segment.generation !== undefined && needsUpload(segment)),
  )
}

/** The uploaded part of the topic, in the same form as the result of `cutTopic`. */
export function uploadedCut(topic: Topic): Topic {
  const unfinished = new Set<number>()
  const dropped = new Set<number>()
  // Parents have lower numbers than their children.
  for (const { range, parents, segments } of topic.ranges) {
    if (parents.some((parent) => unfinished.has(parent))) dropped.add(range)
    if (dropped.has(range) || segments.some(needsUpload)) unfinished.add(range)
  }
  const ranges = topic.ranges
    .filter(({ range }) => !dropped.has(range))
    .map((range) =>
      unfinished.has(range.range) || range.children.some((child) => dropped.has(child))
        ? reopened(topic, range)
        : range,
    )
  const left = topic.ranges.filter(({ range }) => dropped.has(range))
  const added = emptyRanges(topic, activeOf(ranges), left)
  const all = [...ranges, ...added]
  // The compaction checkpoints are dropped if they may lie beyond the cut, because new records
  // below them would count as compacted.
  const isAhead = lacksCompacted(topic) || dropped.size > 0
  return cutTopic({
    ...topic,
    ...(isAhead && topic.compaction && { compaction: { ...topic.compaction, checkpoints: [] } }),
    ranges: all,
    active: activeOf(all),
    nextRange: topic.nextRange + added.length,
  })
}

function reopened(topic: Topic, range: Range): Range {
  const { segments } = range
  const missing = segments.findIndex(needsUpload)
  const kept = missing < 0 ? segments : segments.slice(0, missing)
  const last = lastSegment(range)
  const next = segments[missing] ?? {
    segment: last.segment + 1,
    firstOffsets: endOffsetsOf(topic, range, segments.length - 1) as readonly number[],
    openedAtMs: last.openedAtMs,
  }
  return { ...range, state: 'active', children: [], segments: [...kept, openAt(topic, next)] }
}

/**
 * Creates empty ranges for the partitions that no active range covers. That happens when the cut
 * drops a merged range, and retention has already removed one of its parents.
 */
function emptyRanges(topic: Topic, active: readonly Range[], dropped: readonly Range[]): Range[] {
  const isCovered = new Uint8Array(topic.policy.partitions)
  for (const range of active) isCovered.fill(1, range.firstPartition, range.endPartition)
  const added: Range[] = []
  for (const { firstPartition, endPartition, segments } of dropped) {
    const own = isCovered.subarray(firstPartition, endPartition)
    const first = segments[0] as Segment
    for (let from = own.indexOf(0); from >= 0; from = own.indexOf(0)) {
      const covered = own.indexOf(1, from)
      const to = covered < 0 ? own.length : covered
      const open = openAt(topic, { ...first, firstOffsets: first.firstOffsets.slice(from, to) })
      added.push(openRange(topic.nextRange + added.length, firstPartition + from, [], open))
      own.fill(1, from, to)
    }
  }
  return added
}

function openAt(
  topic: Topic,
  at: Pick<Segment, 'segment' | 'firstOffsets' | 'openedAtMs'>,
): Segment {
  const { replicas } = lastSegment(topic.active[0] as Range)
  const placement = { replicas, token: '', stateDigest: '' }
  return openSegment(at.segment, at.firstOffsets, placement, at.openedAtMs)
}
