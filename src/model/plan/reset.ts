// Plans a reset of a group's offsets.

import { groupBy } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { groupActive, unknownGroup } from '../group/errors.ts'
import { NO_OFFSET, type OffsetCommit } from '../group/offsets.ts'
import type { GroupOffset } from '../group/summary.ts'
import type { TopicId } from '../ids.ts'
import type { TopicView } from '../topic/metadata.ts'
import { outOfRange, selectPartitions } from '../topic/partitions.ts'
import { checkPositionTime } from '../topic/position-time.ts'
import { boundsOf, type FoundPosition, findPositions, type LogBounds } from './positions.ts'
import { effectOf } from './reset-effect.ts'
import { checkSameTopic, type PlanSource, previewOutdated } from './source.ts'
import type { OffsetReset, PreviewedReset, ResetPosition } from './types.ts'

export interface ResetQuery {
  readonly group: string
  readonly to: ResetPosition
  /** Default: the listed topics, or else those in which the group has committed. */
  readonly topic: string | undefined
  readonly partitions: readonly number[] | undefined
  /** Only a dry run accepts a group that has members. */
  readonly dryRun: boolean
}

/** All of the result must be stored, also the offsets that do not move. */
export async function planReset(source: PlanSource, query: ResetQuery): Promise<OffsetReset[]> {
  const { group, to, topic: only, dryRun } = query
  if (typeof to === 'object' && 'timestampMs' in to) checkPositionTime(to.timestampMs)
  const listed = listedOffsets(to)
  const found = await source.group(group)
  if (found === undefined && only === undefined && listed === undefined)
    throw unknownGroup(
      group,
      'check the name with list-groups, or give a topic to create the group',
    )
  const { members = [], offsets: commits = [], kind } = found ?? {}
  if (members.length > 0 && !dryRun) throw groupActive(group)
  // Read before the ends of the logs, so that no finished record lies beyond them.
  const progress = byPartition(kind === 'native' ? await source.progress(group) : [])
  const committed = byPartition(commits)
  const byTopic = groupBy<string, GroupOffset>(listed ?? commits, ({ topic }) => topic)
  const names = only === undefined ? [...byTopic.keys()].sort() : [only]
  const planned = await Promise.all(
    names.map(async (name) => {
      const topic = await source.topic(name)
      if (typeof to === 'object' && 'previewed' in to)
        for (const each of to.previewed)
          if (each.topic === name) checkSameTopic(topic, each.topicId)
      const positions = await positionsIn(source, topic, query, byTopic.get(name) ?? [])
      return positions.map((position): OffsetReset => {
        const { partition, offset, heldBack } = position
        const id = { topic: name, topicId: topic.topicId, partition }
        const described = progress.get(keyOf(id))
        const commit = committed.get(keyOf(id))
        // A running worker may have committed again before its progress was read.
        const previous = commit === undefined ? null : (described?.committed ?? commit.offset)
        const effect = effectOf(position, previous, described)
        return { ...id, previous, offset, ...effect, ...(heldBack !== undefined && { heldBack }) }
      })
    }),
  )
  const resets = planned.flat()
  if (typeof to === 'object' && 'previewed' in to) checkShown(group, resets, to.previewed)
  return resets
}

export function commitsOf(resets: readonly OffsetReset[]): OffsetCommit[] {
  return resets.map(({ topicId, partition, offset }) => ({
    topicId: topicId as TopicId,
    partition,
    offset,
    metadata: '',
  }))
}

function listedOffsets(to: ResetPosition): readonly GroupOffset[] | undefined {
  if (typeof to === 'string') return undefined
  const listed = 'previewed' in to ? to.previewed : 'offsets' in to ? to.offsets : undefined
  if (listed === undefined || byPartition(listed).size === listed.length) return listed
  throw new EastGuardError('INVALID_ARGUMENT', 'a partition may be listed only once')
}

async function positionsIn(
  source: PlanSource,
  topic: TopicView,
  { to, partitions: chosen }: ResetQuery,
  listed: readonly GroupOffset[],
): Promise<FoundPosition[]> {
  if (typeof to === 'string' || 'timestampMs' in to) {
    const at = typeof to === 'string' ? to : to.timestampMs
    return await findPositions(source, topic, selectPartitions(topic, chosen), at)
  }
  if ('offset' in to) {
    const bounds = await boundsOf(source, topic, selectPartitions(topic, chosen))
    return bounds.map((each) => atStableOffset(topic.name, each, to.offset))
  }
  const partitions = listed.map(({ partition }) => partition)
  const bounds = await boundsOf(source, topic, selectPartitions(topic, partitions))
  return bounds.map((each, i) => atListedOffset(topic.name, each, listed[i]?.offset ?? NO_OFFSET))
}

function atStableOffset(topic: string, bounds: LogBounds, offset: number): FoundPosition {
  const { partition, start, stable, end } = bounds
  if (offset >= start && offset <= stable) return { offset, ...bounds }
  const isHeldBack = offset > stable && offset <= end
  throw outOfRange(topic, partition, offset, { earliest: start, latest: stable, isHeldBack })
}

/** Retention may have passed an offset since it was noted, which must not keep the others from being set. */
function atListedOffset(topic: string, bounds: LogBounds, offset: number): FoundPosition {
  const { partition, start, end } = bounds
  if (offset > end) throw outOfRange(topic, partition, offset, { earliest: start, latest: end })
  return { offset: offset === NO_OFFSET ? offset : Math.max(offset, start), ...bounds }
}

function checkShown(
  group: string,
  resets: readonly OffsetReset[],
  previewed: readonly PreviewedReset[],
): void {
  const byKey = byPartition(previewed)
  for (const reset of resets) {
    const { topic, partition, previous, skipped, dropped } = reset
    const shown = byKey.get(keyOf(reset)) as PreviewedReset
    const where = `'${topic}', partition ${partition}`
    if (skipped > shown.skipped || (skipped > 0 && (previous ?? 0) < (shown.previous ?? 0)))
      throw previewOutdated(`group '${group}' has gone back in ${where}, and would skip more`)
    const named = new Set(shown.dropped?.waitingRecords.map(({ offset }) => offset))
    const added = dropped?.waitingRecords.find(({ offset }) => !named.has(offset))
    if (added !== undefined)
      throw previewOutdated(
        `offset ${added.offset} of ${where} has begun to wait for a retry, and would never run`,
      )
  }
}

type InPartition = Pick<GroupOffset, 'topic' | 'partition'>

function keyOf({ topic, partition }: InPartition): string {
  return `${topic}/${partition}`
}

function byPartition<Item extends InPartition>(items: readonly Item[]): Map<string, Item> {
  return new Map(items.map((item) => [keyOf(item), item]))
}
