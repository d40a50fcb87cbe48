// Plans the deletion of a topic's oldest records, or of the whole topic.

import { EastGuardError } from '../../base/errors.ts'
import { protectedFault, protectionFault, throwFault } from '../topic/change-faults.ts'
import type { TopicView } from '../topic/metadata.ts'
import { selectPartitions } from '../topic/partitions.ts'
import { checkTrimTime } from '../topic/position-time.ts'
import { impactOf } from './impact.ts'
import { boundsOf, findPositions } from './positions.ts'
import { checkSameTopic, type PlanSource } from './source.ts'
import type { Cut, DeletionPreview, TrimPlan, TrimPreview } from './types.ts'

type Offsets = readonly Pick<Cut, 'partition' | 'offset'>[]

export type TrimPosition =
  | 'earliest'
  | 'latest'
  | { readonly timestampMs: number }
  | { readonly offset: number }
  | { readonly offsets: Offsets }
  | { readonly previewed: TrimPlan }

/** The result has offsets and the topic's id, so applying it cannot delete records that come later. */
export async function planTrim(
  source: PlanSource,
  topic: TopicView,
  before: TrimPosition,
  chosen: readonly number[] | undefined,
): Promise<TrimPlan> {
  const { topicId, name, policy } = topic
  if (typeof before === 'string' || 'timestampMs' in before) {
    const at = typeof before === 'string' ? before : before.timestampMs
    if (typeof at === 'number') checkTrimTime(at, source.nowMs())
    const found = await findPositions(source, topic, selectPartitions(topic, chosen), at)
    const partitions = found.map(({ partition, start, offset, heldBack }) => ({
      partition,
      start,
      offset,
      ...(heldBack !== undefined && { heldBack }),
    }))
    return { topicId, partitions }
  }
  if ('offset' in before) {
    if (chosen === undefined && policy.partitions > 1) {
      const message = `the topic '${name}' has ${policy.partitions} partitions, each with its own offsets`
      throw new EastGuardError('INVALID_ARGUMENT', message, { hint: 'name the partition' })
    }
    const offsets = (chosen ?? [0]).map((partition) => ({ partition, offset: before.offset }))
    return { topicId, partitions: await cutsAt(source, topic, offsets) }
  }
  if (chosen !== undefined)
    throw new EastGuardError('INVALID_ARGUMENT', 'a list of offsets names its own partitions')
  if ('offsets' in before)
    return { topicId, partitions: await cutsAt(source, topic, before.offsets) }
  const { previewed } = before
  checkSameTopic(topic, previewed.topicId)
  const cuts = await cutsAt(source, topic, previewed.partitions)
  const partitions = cuts.map((cut, i) => {
    const heldBack = previewed.partitions[i]?.heldBack
    return heldBack === undefined ? cut : { ...cut, heldBack }
  })
  return { topicId, partitions }
}

async function cutsAt(source: PlanSource, topic: TopicView, offsets: Offsets): Promise<Cut[]> {
  const partitions = offsets.map(({ partition }) => partition)
  if (new Set(partitions).size < partitions.length)
    throw new EastGuardError('INVALID_ARGUMENT', 'a partition may be listed only once')
  const bounds = await boundsOf(source, topic, selectPartitions(topic, partitions))
  return bounds.map(({ partition, start, stable, end }, i) => {
    const { offset } = offsets[i] as Offsets[number]
    if (offset > end) {
      throw new EastGuardError(
        'OFFSET_OUT_OF_RANGE',
        `cannot delete before offset ${offset}: partition ${partition} of topic ${topic.name} ends at ${end}`,
        { hint: `use an offset from 0 to ${end}`, detail: { partition, end } },
      )
    }
    const unstable = offset > stable && { deletedUnstable: offset - stable }
    return { partition, start, offset: Math.max(offset, start), ...unstable }
  })
}

export async function previewTrim(
  source: PlanSource,
  topic: TopicView,
  plan: TrimPlan,
): Promise<TrimPreview> {
  throwFault(
    protectedFault(topic, 'trimmed by offset') ?? protectionFault(topic, 'deleting records'),
  )
  const cuts = new Map(plan.partitions.map(({ partition, offset }) => [partition, offset]))
  return { ...plan, impact: (await impactOf(source, topic, cuts)) ?? null, undoWindowMs: 0 }
}

export async function previewDeletion(
  source: PlanSource,
  topic: TopicView,
): Promise<DeletionPreview> {
  throwFault(protectedFault(topic, 'deleted') ?? protectionFault(topic, 'deletion'))
  const [impact = null, undoWindowMs = null] = await Promise.all([
    impactOf(source, topic, 'all'),
    source.optional(() => source.undoWindowMs(topic)),
  ])
  return { topicId: topic.topicId, impact, undoWindowMs }
}
