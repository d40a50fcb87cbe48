// How many records a change would remove from a topic, and which groups have not read them.

import { countUnfinished } from '../../../model/group/lag.ts'
import { hasLostSegments } from '../../../model/segment/lost.ts'
import { mayHaveCompactionGaps, type TopicView } from '../../../model/topic/metadata.ts'
import type { TopicReaders } from '../groups-api.ts'
import type { Impact } from '../preview-api.ts'
import type { Lookup } from './lookup.ts'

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
  lookUp: Lookup,
  topic: TopicView,
  cuts: Cuts | 'all',
  precision: Impact['precision'] = 'exact',
): Promise<Impact | undefined> {
  const spans = await spansOf(lookUp, topic, cuts)
  if (spans === undefined) return undefined
  const records = spans.reduce((sum, { start, end }) => sum + end - start, 0)
  if (records === 0) return NO_IMPACT
  const readers = await lookUp((admin, call) => admin.listReaders(topic.name, call))
  const groups = await Promise.all(
    (readers?.groups ?? []).map(async (reader) => {
      const { group, kind, state } = reader
      return { group, kind, state, unread: await countUnread(lookUp, topic.name, reader, spans) }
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
  lookUp: Lookup,
  { name, logStartOffsets }: TopicView,
  cuts: Cuts | 'all',
): Promise<Span[] | undefined> {
  if (cuts !== 'all' && cuts.size === 0) return []
  const ends = await lookUp((admin, call) =>
    admin.listOffsets(name, 'latest', {
      ...call,
      ...(cuts !== 'all' && { partitions: [...cuts.keys()] }),
      isolation: 'read-uncommitted',
      beforeMarkers: true,
    }),
  )
  return ends
    ?.map(({ partition, offset }) => ({
      partition,
      start: logStartOffsets[partition] ?? 0,
      end: cuts === 'all' ? offset : Math.min(offset, cuts.get(partition) ?? 0),
    }))
    .filter(({ start, end }) => start < end)
}

/** A partition without a commit counts as unread. Records that a worker has finished out of order do not. */
async function countUnread(
  lookUp: Lookup,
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
  const progress = await lookUp((admin, call) => admin.describeProgress(group, call))
  return countUnfinished(lags, progress?.partitions ?? []) ?? total
}
