// How many records a change would remove from a topic, and which groups have not read them.

import { countUnfinished } from '../group/lag.ts'
import { summariseProgress } from '../group/progress-summary.ts'
import type { TopicReaders } from '../group/summary.ts'
import { hasLostSegments } from '../segment/lost.ts'
import { mayHaveCompactionGaps, type TopicView } from '../topic/metadata.ts'
import { selectPartitions } from '../topic/partitions.ts'
import type { PlanSource } from './source.ts'
import type { Impact } from './types.ts'

export const NO_IMPACT: Impact = { records: 0, precision: 'exact', groups: [], hasAllGroups: true }

/** By partition: the offset below which records go. Partitions that are left out lose nothing. */
export type Cuts = ReadonlyMap<number, number>

interface Span {
  readonly partition: number
  readonly start: number
  readonly end: number
}

type Reader = TopicReaders['groups'][number]

/** Undefined if the records cannot be counted. */
export async function impactOf(
  source: PlanSource,
  topic: TopicView,
  cuts: Cuts | 'all',
  precision: Impact['precision'] = 'exact',
): Promise<Impact | undefined> {
  const spans = await spansOf(source, topic, cuts)
  if (spans === undefined) return undefined
  const records = spans.reduce((sum, { start, end }) => sum + end - start, 0)
  if (records === 0) return NO_IMPACT
  const readers = await source.optional(() => source.readers(topic))
  const groups = await Promise.all(
    (readers?.groups ?? []).map(async (reader) => {
      const { group, kind, state } = reader
      return { group, kind, state, unread: await countUnread(source, topic.name, reader, spans) }
    }),
  )
  return {
    records,
    precision: mayHaveCompactionGaps(topic) || hasLostSegments(topic) ? 'upper-bound' : precision,
    groups: groups.filter(({ unread }) => unread > 0).sort((a, b) => b.unread - a.unread),
    hasAllGroups: readers?.unavailable.length === 0,
  }
}

async function spansOf(
  source: PlanSource,
  topic: TopicView,
  cuts: Cuts | 'all',
): Promise<Span[] | undefined> {
  if (cuts !== 'all' && cuts.size === 0) return []
  const partitions = selectPartitions(topic, cuts === 'all' ? undefined : [...cuts.keys()])
  const ends = await source.optional(() =>
    source.offsets(topic, partitions, 'latest', 'uncommitted'),
  )
  return ends
    ?.map(({ offset, recordsEnd = offset }, i) => {
      const partition = partitions[i] as number
      const end = cuts === 'all' ? recordsEnd : Math.min(recordsEnd, cuts.get(partition) ?? 0)
      return { partition, start: topic.logStartOffsets[partition] ?? 0, end }
    })
    .filter(({ start, end }) => start < end)
}

/** A partition without a commit counts as unread. Records that a worker has finished out of order do not. */
async function countUnread(
  source: PlanSource,
  topic: string,
  { group, kind, offsets }: Reader,
  spans: readonly Span[],
): Promise<number> {
  const commits = new Map(offsets.map(({ partition, offset }) => [partition, offset]))
  const lags = spans.map(({ partition, start, end }) => {
    const committed = Math.max(start, commits.get(partition) ?? 0)
    return { topic, partition, committed, lag: Math.max(0, end - committed) }
  })
  const total = lags.reduce((sum, { lag }) => sum + lag, 0)
  if (total === 0 || kind !== 'native') return total
  const progress = await source.optional(() => source.progress(group))
  return countUnfinished(lags, summariseProgress(progress ?? []).partitions) ?? total
}
