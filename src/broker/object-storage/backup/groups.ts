// Saves and restores the committed offsets of consumer groups.

import { getOrAdd } from '../../../base/collections/maps.ts'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import type { Topic } from '../../../core/metadata/types.ts'
import { isProducerGroup } from '../../../model/group/name.ts'
import type { OffsetCommit, ResetRequest } from '../../../model/group/offsets.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { OffsetsApi } from '../../api/offsets.ts'
import { requestContext } from '../../api/request-context.ts'
import { sealedEnd } from '../format/topic-cut.ts'
import type { Job } from '../jobs/job.ts'
import { type NewIdOf, withNewOutput } from '../restore/pipelines.ts'

export const GROUPS_AT_ONCE = 16
const OFFSETS_PER_PAGE = 20_000

export type Groups = readonly ResetRequest[]

/** Producer names are left out, because producer ids do not carry over to a restored topic. */
export async function readGroups(api: OffsetsApi, job: Job): Promise<Groups> {
  const context = requestContext()
  const groups: ResetRequest[] = []
  await forEachConcurrently(
    await job.retry(() => api.list(context)),
    GROUPS_AT_ONCE,
    async ({ group }) => {
      const found = isProducerGroup(group)
        ? undefined
        : await job.retry(() => api.fetch(context, group))
      if (found !== undefined && found.offsets.length > 0)
        groups.push({ group, kind: found.kind, offsets: found.offsets })
    },
  )
  return groups
}

export function pagesOfGroups(groups: Groups): readonly Groups[] {
  const pages: ResetRequest[][] = []
  let count = Infinity
  for (const group of groups) {
    if (count >= OFFSETS_PER_PAGE) {
      pages.push([])
      count = 0
    }
    pages.at(-1)?.push(group)
    count += group.offsets.length
  }
  return pages
}

/** For each topic, its groups with their offsets in it. */
export function offsetsByTopic(groups: Groups): ReadonlyMap<TopicId, Groups> {
  const byTopic = new Map<TopicId, (ResetRequest & { offsets: OffsetCommit[] })[]>()
  for (const { group, kind, offsets } of groups) {
    for (const offset of offsets) {
      const ofTopic = getOrAdd(byTopic, offset.topicId, () => [])
      if (ofTopic.at(-1)?.group !== group) ofTopic.push({ group, kind, offsets: [] })
      ofTopic.at(-1)?.offsets.push(offset)
    }
  }
  return byTopic
}

/** A group's offsets in one topic of the backup, as they apply to the restored topic. */
export async function restoredOffsets(
  { group, kind, offsets }: ResetRequest,
  saved: Topic,
  newIdOf: NewIdOf,
): Promise<ResetRequest> {
  const topicId = await newIdOf(saved.topicId)
  const commits = new Map<number, OffsetCommit>()
  // A partition without a committed offset gets one at its log start. The native group would have
  // read it from there, but after a restore it would apply the consumer's `from` option, which
  // could skip records.
  for (const [partition, offset] of kind === 'native' ? saved.logStartOffsets.entries() : [])
    commits.set(partition, { topicId, partition, offset, metadata: '' })
  for (const { partition, offset, metadata } of offsets) {
    if (partition >= saved.policy.partitions) continue
    commits.set(partition, {
      topicId,
      partition,
      offset: Math.min(offset, sealedEnd(saved, partition)),
      metadata: await withNewOutput(metadata, newIdOf),
    })
  }
  return { group, kind, offsets: [...commits.values()] }
}

/**
 * Restores a group's offsets in a topic that already exists, unless the group has offsets in it.
 * Rejects with GROUP_ACTIVE.
 */
export async function resetUnlessPresent(api: OffsetsApi, request: ResetRequest): Promise<void> {
  const context = requestContext()
  const present = (await api.fetch(context, request.group))?.offsets ?? []
  if (!present.some(({ topicId }) => topicId === request.offsets[0]?.topicId))
    await api.reset(context, request)
}
