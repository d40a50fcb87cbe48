// Decides from the metadata what to compact. A job always starts at the beginning of its partitions.
// It moves the records of split and merged ranges into their descendants, so the ancestors go away:
//
//   range 0 [1 2 3] ─┬─ range 1 [4 5 open]      range 1 [1* open]
//                    └─ range 2 [4 open]    =>  range 2 [1* open]
//
// Outputs are cut by segment number, and the numbers of two parents say nothing about which records
// are older. Size retention must drop the oldest first. So under `retention_bytes`, the parents of a
// merged range keep their own outputs until their records fit into one.

import { checkpointOf, firstDirtyOffset } from '../../core/metadata/compaction.ts'
import {
  activeRange,
  type SegmentOfPartition,
  segmentAt,
  segmentsOf,
} from '../../core/metadata/lookup.ts'
import type { Range, Segment, Topic } from '../../core/metadata/types.ts'
import type { ScheduleIndex } from '../../core/schedules/schedule-index.ts'
import { onePerServer, type ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  type CleanerCheckpoint,
  overlap,
  type PartitionSpan,
  partitionsOf,
} from '../../model/topic/compaction.ts'
import {
  compactionLagLimit,
  compactionPolicy,
  rangeLimitBytes,
  retentionLimits,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { ageOf, type ClusterTime, isPlausibleTime } from '../common/wall-clocks.ts'
import { relatives, segmentTimes } from '../maintenance/segment-times.ts'
import { TOMBSTONE_RESTART_GRACE_MS } from './timings.ts'

/** Outputs grow beyond `segment_bytes` rather than exceed about this many per range. */
const OUTPUTS_TARGET = 64
/**
 * Retention drops whole segments, so one output spans at most this share of the retention time and
 * size.
 */
const RETENTION_SHARE = 0.25

/** An output replaces the segments numbered from `segment` to below `belowSegment`. */
interface PlannedOutput {
  readonly segment: number
  belowSegment: number
}

export interface RangePlan {
  readonly range: Range
  readonly inputs: readonly Segment[]
  /** Empty for an ancestor whose records move to its descendants. */
  readonly outputs: readonly PlannedOutput[]
}

export interface Plan extends PartitionSpan {
  readonly topic: Topic
  readonly now: ClusterTime
  readonly ranges: readonly RangePlan[]
  /** For a schedule log: it names the records that survive. */
  readonly index?: ScheduleIndex
}

/** The replicas of the open segment of the span's first partition, leader first. */
export function openReplicasOf(topic: Topic, { firstPartition }: PartitionSpan): readonly NodeId[] {
  return activeRange(topic, firstPartition)?.segments.at(-1)?.replicas ?? []
}

/**
 * The replicas of the open segment. If they are too few, degraded brokers that hold the topic are
 * added: they have left the open segment, but still keep sealed ones.
 */
export function outputReplicasOf(
  topic: Topic,
  span: PartitionSpan,
  degraded: readonly NodeId[],
  serverOf: ServerOf,
): readonly NodeId[] {
  const open = openReplicasOf(topic, span)
  const holdsTopic = (node: NodeId): boolean =>
    topic.ranges.some(({ segments }) => segments.some(({ replicas }) => replicas.includes(node)))
  const all = onePerServer([...open, ...degraded.filter(holdsTopic)], serverOf)
  return all.slice(0, Math.max(open.length, topic.policy.replicationFactor))
}

export function totalBytes(segments: readonly Segment[]): number {
  return segments.reduce((sum, { bytes = 0 }) => sum + bytes, 0)
}

export function inputsOf({ ranges }: Plan): Segment[] {
  return ranges.flatMap(({ inputs }) => inputs)
}

/** The first of a partition's segments that is numbered `segment` or higher. */
export function firstFrom(
  chain: readonly SegmentOfPartition[],
  segment: number,
): SegmentOfPartition {
  // Outputs end before the open segment, so the search always finds a segment.
  return chain.find((located) => located.segment.segment >= segment) as SegmentOfPartition
}

export interface PlanOptions {
  /** Also plans for sealed segments that have no digest yet, in order to predict the coming jobs. */
  readonly assumeSettled?: boolean
  /**
   * The last stable offset of each partition. A segment with records at or after it must wait for
   * its transactions to end.
   */
  readonly stableOffsets?: ReadonlyMap<number, number>
}

/** The possible jobs, on disjoint partitions. */
export function planJobs(
  topic: Topic,
  now: ClusterTime,
  { assumeSettled = false, stableOffsets = new Map() }: PlanOptions = {},
): Plan[] {
  const unstable = new Set<Segment>()
  for (const [partition, offset] of stableOffsets) {
    const found = segmentAt(topic, partition, Math.max(offset, firstDirtyOffset(topic, partition)))
    if (found !== undefined) unstable.add(found.segment)
  }
  const { minCompactionLagMs: lagMs } = compactionPolicy(topic.policy)
  const timeOf = segmentTimes(topic, now.latestMs)
  const eligible = (range: Range): readonly Segment[] => {
    const end = range.segments.findIndex((segment, index) => {
      if (segment.state === 'open' || unstable.has(segment)) return true
      if (segment.digest === '' && !assumeSettled) return true
      const { sealedMs = Infinity } = timeOf(range, index)
      return segment.generation === undefined && lagMs > 0 && ageOf(sealedMs, now) < lagMs
    })
    return end < 0 ? range.segments : range.segments.slice(0, end)
  }
  const complete = new Set(topic.ranges.filter((range) => eligible(range) === range.segments))
  removeUnreachable(topic, complete)
  const outputsOf = (sources: readonly Range[]): PlannedOutput[] => {
    const sizes = sources.flatMap((source) =>
      eligible(source).map((input, index) => {
        const { openedMs, sealedMs = now.latestMs } = timeOf(source, index)
        return { ...input, openedAtMs: openedMs, sealedMs }
      }),
    )
    return groupInputs(topic.policy, sources.at(-1), sizes)
  }
  const moved = new Set(complete)
  const sourcesOf = (range: Range): Range[] =>
    hasParentsIn(topic, range, moved) ? [...moved].filter((other) => overlap(other, range)) : []
  if (topic.policy.retentionBytes >= 0) {
    for (const range of topic.ranges) {
      const parents = relatives(topic, range.parents)
      if (parents.length < 2 || outputsOf(ancestorsOf(topic, range)).length < 2) continue
      for (const parent of parents) moved.delete(parent)
    }
    removeUnreachable(topic, moved)
  }
  const ranges = topic.ranges
    .filter((range) => hasParentsIn(topic, range, complete))
    .map((range) => ({
      range,
      inputs: eligible(range),
      outputs: moved.has(range) ? [] : outputsOf([...sourcesOf(range), range]),
    }))
  return connect(topic, now, ranges).filter((plan) => inputsOf(plan).length > 0)
}

function hasParentsIn(topic: Topic, { parents }: Range, ranges: ReadonlySet<Range>): boolean {
  return relatives(topic, parents).every((parent) => ranges.has(parent))
}

/**
 * Removes ranges from the set until each remaining one has all its ancestors in the set, and the
 * set has either both parents of a merge or neither.
 */
function removeUnreachable(topic: Topic, ranges: Set<Range>): void {
  for (let size = -1; size !== ranges.size; ) {
    size = ranges.size
    for (const range of ranges) {
      const family = [range, ...relatives(topic, range.children)]
      if (!family.every((member) => hasParentsIn(topic, member, ranges))) ranges.delete(range)
    }
  }
}

function ancestorsOf(topic: Topic, { parents }: Range): Range[] {
  const found = new Set(relatives(topic, parents))
  for (const ancestor of found) {
    for (const parent of relatives(topic, ancestor.parents)) found.add(parent)
  }
  return [...found]
}

/** Ranges that share partitions belong to one job. */
function connect(topic: Topic, now: ClusterTime, ranges: readonly RangePlan[]): Plan[] {
  const groups: { firstPartition: number; endPartition: number; ranges: RangePlan[] }[] = []
  for (const plan of ranges.toSorted((a, b) => a.range.firstPartition - b.range.firstPartition)) {
    const { firstPartition, endPartition } = plan.range
    const last = groups.at(-1)
    if (last !== undefined && overlap(last, plan.range)) {
      last.endPartition = Math.max(last.endPartition, endPartition)
      last.ranges.push(plan)
    } else groups.push({ firstPartition, endPartition, ranges: [plan] })
  }
  return groups.map((group) => ({ ...group, topic, now }))
}

function groupInputs(
  policy: TopicPolicy,
  range: Range | undefined,
  inputs: readonly (Segment & { sealedMs: number })[],
): PlannedOutput[] {
  const { retentionMs, retentionBytes } = retentionLimits(policy)
  const share = (limit: number): number =>
    limit >= 0 ? limit * RETENTION_SHARE : Number.POSITIVE_INFINITY
  const targetBytes = Math.max(policy.segmentBytes, totalBytes(inputs) / OUTPUTS_TARGET)
  const limitBytes = range ? rangeLimitBytes(policy, range, retentionBytes) : retentionBytes
  const bytesMax = Math.min(targetBytes, share(limitBytes))
  const outputs: PlannedOutput[] = []
  let size = 0
  let sinceMs = 0
  for (const { segment, bytes = 0, openedAtMs, sealedMs } of inputs.toSorted(
    (a, b) => a.segment - b.segment,
  )) {
    const last = outputs.at(-1)
    size += bytes
    const fits = size <= bytesMax && sealedMs - sinceMs <= share(retentionMs)
    // The parents of a merged range can have segments with the same number.
    if (last !== undefined && (fits || segment < last.belowSegment)) last.belowSegment = segment + 1
    else {
      outputs.push({ segment, belowSegment: segment + 1 })
      size = bytes
      sinceMs = openedAtMs
    }
  }
  return outputs
}

/**
 * Whether the checkpoint has a valid deadline for removing tombstones. A deadline that a wrong
 * clock has set does not count, so the next job starts it again.
 */
export function hasTombstoneDeadline({ topic, now }: Plan, checkpoint: CleanerCheckpoint): boolean {
  const { tombstoneOffset, tombstoneTimeMs } = checkpoint
  return tombstoneOffset > 0 && isPlausibleTime(tombstoneTimeMs, topic.createdAtMs, now.latestMs)
}

/** The offset below which tombstones may be removed; 0 if none may. */
export function tombstoneHorizon(plan: Plan, checkpoint: CleanerCheckpoint): number {
  const { deleteRetentionMs } = compactionPolicy(plan.topic.policy)
  const { uptimeMs } = plan.now
  if (!hasTombstoneDeadline(plan, checkpoint)) return 0
  if (uptimeMs < Math.min(deleteRetentionMs, TOMBSTONE_RESTART_GRACE_MS)) return 0
  // The age is clamped to 0, because the checkpoint's time can be slightly ahead of
  // `now.earliestMs`.
  return Math.max(0, ageOf(checkpoint.tombstoneTimeMs, plan.now)) >= deleteRetentionMs
    ? checkpoint.tombstoneOffset
    : 0
}

/** Whether enough new data, or enough small segments, have accumulated. */
export function isDirty(plan: Plan): boolean {
  const inputs = inputsOf(plan)
  const dirty = inputs.filter(({ generation }) => generation === undefined)
  if (hasManySegments(plan)) return true
  const { minCleanableRatio } = compactionPolicy(plan.topic.policy)
  return (
    dirty.some(({ endEntry }) => endEntry !== 0) &&
    totalBytes(dirty) >= minCleanableRatio * totalBytes(inputs)
  )
}

export function hasManySegments(plan: Plan): boolean {
  return inputsOf(plan).length - outputCount(plan) >= OUTPUTS_TARGET
}

export function outputCount({ ranges }: Plan): number {
  return ranges.reduce((sum, { outputs }) => sum + outputs.length, 0)
}

/**
 * Whether the job is due whatever the dirty ratio: to reach the `requested` offsets, to continue
 * after the key map was full, to remove expired tombstones or restart their deadline, or to combine
 * small outputs.
 */
export function hasPendingWork(plan: Plan, requested: readonly number[]): boolean {
  if (isBehind(plan, requested)) return true
  return plan.ranges.some(({ range, inputs, outputs }) => {
    if (outputs.length === 0) return false
    if (inputs.filter(({ generation }) => generation !== undefined).length >= 2 * outputs.length)
      return true
    return partitionsOf(range).some((partition) => {
      const checkpoint = checkpointOf(plan.topic, partition)
      if (tombstoneHorizon(plan, checkpoint) > 0) return true
      return checkpoint.tombstoneOffset > 0 && !hasTombstoneDeadline(plan, checkpoint)
    })
  })
}

/**
 * Whether the job must not wait for a backup: it was requested, or it continues after a full key map
 * and half of `max_compaction_lag_ms` may have passed.
 */
export function isUrgent(plan: Plan, requested: readonly number[]): boolean {
  const { topic, now } = plan
  const isRequested = partitionsOf(plan).some(
    (partition) => firstDirtyOffset(topic, partition) < (requested[partition] ?? 0),
  )
  const timeOf = segmentTimes(topic, now.latestMs)
  const isLate = partitionsOf(plan).some((partition) => {
    const dirty = segmentAt(topic, partition, firstDirtyOffset(topic, partition))
    if (dirty?.segment.generation === undefined) return false
    const { openedMs } = timeOf(dirty.range, dirty.range.segments.indexOf(dirty.segment))
    return now.latestMs - openedMs >= compactionLagLimit(topic.policy) / 2
  })
  return (isRequested || isLate) && isBehind(plan, requested)
}

/** Whether the job is needed to reach the `requested` offsets, or because the key map was full. */
function isBehind({ topic, ranges }: Plan, requested: readonly number[]): boolean {
  return ranges.some(({ range, outputs }) => {
    const last = outputs.at(-1)
    if (last === undefined) return false
    return partitionsOf(range).some((partition) => {
      const chain = segmentsOf(topic, partition)
      const rewritten = chain.find(({ segment }) => segment.generation === undefined)?.firstOffset
      const target = Math.max(rewritten ?? 0, requested[partition] ?? 0)
      return (
        firstDirtyOffset(topic, partition) <
        Math.min(target, firstFrom(chain, last.belowSegment).firstOffset)
      )
    })
  })
}
