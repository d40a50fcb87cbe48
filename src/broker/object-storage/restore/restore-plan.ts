// The shape of a restored topic: the backup's ranges and offsets, under a new id and with new times.

import { EastGuardError } from '../../../base/errors.ts'
import { activeOf } from '../../../core/metadata/lookup.ts'
import { lastSegment, openSegment } from '../../../core/metadata/topic.ts'
import type { Placement, Range, Segment, Topic } from '../../../core/metadata/types.ts'
import { isBoundary } from '../../../model/segment/boundary.ts'
import { isLost } from '../../../model/segment/lost.ts'
import { MIB } from '../../../model/topic/policy.ts'
import { segmentTimes } from '../../maintenance/segment-times.ts'

/** The limit on a restored topic's metadata, all of which must fit in one metadata command. */
const TOPIC_BYTES_MAX = 12 * MIB
const TOPIC_BYTES_TARGET = 4 * MIB
/** The estimated size of a segment's encoded metadata, without its offsets. */
const SEGMENT_BYTES = 200

/** One restored segment, and the indexes [from, to) of those in the backup that it holds. */
export interface PlannedSegment {
  readonly range: Range
  readonly from: number
  readonly to: number
  readonly generation: number | undefined
  /** The size of their uploads. */
  readonly bytes: number
}

export interface RestorePlan {
  readonly segments: readonly PlannedSegment[]
  /** The topic's next generation number, if the plan has used any. */
  readonly nextGeneration: number | undefined
  /** About the size of the topic's metadata. */
  readonly metadataBytes: number
}

/**
 * A topic with too many segments for one command gets fewer, larger ones. They take generation
 * numbers, as compaction outputs do, because each then stands for several segment numbers.
 */
export function planRestore(saved: Topic, bytesTarget: number = TOPIC_BYTES_TARGET): RestorePlan {
  const bytesOf = ({ firstPartition, endPartition }: Range): number =>
    SEGMENT_BYTES + 8 * (endPartition - firstPartition)
  const total = saved.ranges.reduce((sum, range) => sum + range.segments.length * bytesOf(range), 0)
  const step = Math.ceil(total / bytesTarget)
  let nextGeneration = saved.compaction?.nextGeneration ?? 1
  const segments = saved.ranges.flatMap((range) => {
    const count = range.segments.length - Number(range.state === 'active')
    const starts = range.segments
      .slice(0, count)
      .flatMap((segment, i) =>
        i % step === 0 || staysAlone(segment) || staysAlone(range.segments[i - 1] ?? {}) ? i : [],
      )
    return starts.map((from, i): PlannedSegment => {
      const generation = step === 1 ? range.segments[i]?.generation : nextGeneration++
      const to = starts[i + 1] ?? count
      const bytes = range.segments
        .slice(from, to)
        .reduce((sum, { upload }) => sum + (upload?.bytes ?? 0), 0)
      return { range, from, to, generation, bytes }
    })
  })
  const ranges = [...segments.map(({ range }) => range), ...saved.active]
  return {
    segments,
    nextGeneration: step === 1 ? undefined : nextGeneration,
    metadataBytes:
      ranges.reduce((sum, range) => sum + bytesOf(range), 0) + 32 * saved.policy.partitions,
  }
}

/**
 * Lost and boundary segments are never combined with others, because no entries cover their
 * offsets.
 */
function staysAlone(segment: Partial<Segment>): boolean {
  return isLost(segment) || isBoundary(segment)
}

/** Throws INVALID_ARGUMENT. */
export function checkRestorable({ name }: Topic, { metadataBytes }: RestorePlan): void {
  if (metadataBytes <= TOPIC_BYTES_MAX) return
  const message = `the topic '${name}' has too many ranges and partitions to be restored`
  throw new EastGuardError('INVALID_ARGUMENT', message)
}

export interface RestoredParts
  extends Pick<Topic, 'name' | 'topicId' | 'policy' | 'creationToken'> {
  /** One for each of the plan's segments. */
  readonly copies: readonly Segment[]
  /** One for each active range. */
  readonly placements: readonly Placement[]
  readonly nowMs: number
}

/**
 * All ages count from now, so that nothing expires before its readers are back. Segments stay a
 * millisecond apart, because size retention drops them in the order of their times.
 */
export function restoredTopic(
  saved: Topic,
  plan: RestorePlan,
  { copies, placements, nowMs, ...identity }: RestoredParts,
): Topic {
  const byRange = new Map(saved.ranges.map((range) => [range, [] as Segment[]]))
  const timeOf = segmentTimes(saved, nowMs)
  const sealedTimes = plan.segments.map(({ range, from }) => timeOf(range, from).openedMs)
  const openTimes = saved.active.map((range) => timeOf(range, range.segments.length - 1).openedMs)
  const newestFirst = [...new Set([...sealedTimes, ...openTimes])].sort((a, b) => b - a)
  const newTimes = new Map<number | undefined, number>(newestFirst.map((ms, i) => [ms, nowMs - i]))
  for (const [i, { range }] of plan.segments.entries()) {
    const openedAtMs = newTimes.get(sealedTimes[i]) as number
    byRange.get(range)?.push({ ...(copies[i] as Segment), openedAtMs })
  }
  for (const [i, range] of saved.active.entries()) {
    const { segment, firstOffsets } = lastSegment(range)
    const openedAtMs = newTimes.get(openTimes[i]) as number
    byRange
      .get(range)
      ?.push(openSegment(segment, firstOffsets, placements[i] as Placement, openedAtMs))
  }
  const ranges = Array.from(byRange, ([range, segments]) => ({ ...range, segments }))
  const nextGeneration = plan.nextGeneration ?? saved.compaction?.nextGeneration
  const checkpoints = (saved.compaction?.checkpoints ?? []).map((checkpoint) =>
    checkpoint.tombstoneOffset > 0 ? { ...checkpoint, tombstoneTimeMs: nowMs } : checkpoint,
  )
  return {
    ...saved,
    ...identity,
    ...(nextGeneration !== undefined && { compaction: { nextGeneration, jobs: [], checkpoints } }),
    createdAtMs: nowMs - newestFirst.length,
    version: 1,
    ranges,
    active: activeOf(ranges),
  }
}
