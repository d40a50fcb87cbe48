// Saves and restores the committed offsets of consumer groups.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import { activeRange } from '../../core/metadata/lookup.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { isProducerGroup } from '../../model/group/name.ts'
import type { OffsetCommit, ResetRequest } from '../../model/group/offsets.ts'
import type { TopicId } from '../../model/ids.ts'
import type { OffsetsApi } from '../api/offsets.ts'
import { requestContext } from '../api/request-context.ts'
import type { Job } from './job.ts'
import { type BackupObject, groupsPage } from './manifest.ts'

const GROUPS_AT_ONCE = 16
const OFFSETS_PER_PAGE = 20_000

type Groups = readonly ResetRequest[]

/** Producer names are left out, because producer ids do not carry over to a restored topic. */
export async function saveGroups(
  api: OffsetsApi,
  job: Job,
): Promise<readonly (readonly [BackupObject<Groups>, Groups])[]> {
  const context = requestContext()
  const listed = await job.retry(() => api.list(context))
  const pages: ResetRequest[][] = []
  let count = Infinity
  await forEachConcurrently(listed, GROUPS_AT_ONCE, async ({ group }) => {
    if (isProducerGroup(group)) return
    const found = await job.retry(() => api.fetch(context, group))
    if (found === undefined || found.offsets.length === 0) return
    if (count >= OFFSETS_PER_PAGE) {
      pages.push([])
      count = 0
    }
    pages.at(-1)?.push({ group, kind: found.kind, offsets: found.offsets })
    count += found.offsets.length
    job.groups++
  })
  return pages.map((groups, page) => [groupsPage(page), groups])
}

/** A topic in this cluster, and its state in the backup. */
export interface RestoredTopic {
  readonly topicId: TopicId
  readonly saved: Topic
}

/** `topics` is by the id in the backup. Offsets that a group already has in a topic stay. */
export async function restoreGroups(
  api: OffsetsApi,
  job: Job,
  groups: Groups,
  topics: ReadonlyMap<TopicId, RestoredTopic>,
): Promise<void> {
  const context = requestContext()
  await forEachConcurrently(groups, GROUPS_AT_ONCE, async (saved) => {
    const { group, kind } = saved
    const all = restoredOffsets(saved, topics)
    if (all.length === 0) return
    try {
      await job.retry(async () => {
        const present = new Set(
          (await api.fetch(context, group))?.offsets.map((each) => each.topicId),
        )
        const offsets = all.filter(({ topicId }) => !present.has(topicId))
        if (offsets.length > 0) await api.reset(context, { group, kind, offsets })
      })
      job.groups++
    } catch (error) {
      if (!(error instanceof EastGuardError) || error.code !== 'GROUP_ACTIVE') throw error
      job.warn(
        `the offsets of group '${group}' were not restored, because it has members; stop them and run the restore again`,
      )
    }
  })
}

function restoredOffsets(
  { kind, offsets }: ResetRequest,
  topics: ReadonlyMap<TopicId, RestoredTopic>,
): readonly OffsetCommit[] {
  const byTopic = new Map<RestoredTopic, Map<number, OffsetCommit>>()
  for (const { topicId, partition, offset, metadata } of offsets) {
    const topic = topics.get(topicId)
    const range = topic && activeRange(topic.saved, partition)
    const end = range && lastSegment(range).firstOffsets[partition - range.firstPartition]
    if (topic === undefined || end === undefined) continue
    const commit = { topicId: topic.topicId, partition, offset: Math.min(offset, end), metadata }
    byTopic.set(
      topic,
      (byTopic.get(topic) ?? new Map<number, OffsetCommit>()).set(partition, commit),
    )
  }
  return [...byTopic].flatMap(([{ topicId, saved }, commits]) => {
    if (kind !== 'native') return [...commits.values()]
    // A native group reads a partition without an offset from its start. After a reset, it would
    // apply `from` instead, which could skip records.
    return saved.logStartOffsets.map(
      (offset, partition) => commits.get(partition) ?? { topicId, partition, offset, metadata: '' },
    )
  })
}
