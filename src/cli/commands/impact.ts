// How many records a command would remove from a topic, and which groups have not read them.

import type { TopicReaders } from '../../client/admin/groups-api.ts'
import type { OffsetAt } from '../../client/api.ts'
import { countUnfinished } from '../../model/group/lag.ts'
import { mayHaveCompactionGaps, type TopicView } from '../../model/topic/metadata.ts'
import { type Json, plural } from '../output.ts'
import type { Lookup } from './lookup.ts'

const GROUPS_SHOWN = 10

/** By partition: the offset below which records go. Partitions that are left out lose nothing. */
export type Cuts = ReadonlyMap<number, number>

interface Span {
  readonly partition: number
  readonly start: number
  readonly end: number
}

type Reader = TopicReaders['groups'][number]

export interface Impact {
  readonly records: number
  /** Compaction may have removed some of them already. */
  readonly isUpperBound: boolean
  /** The groups that have not read all of them, the most affected first. */
  readonly groups: readonly (Omit<Reader, 'offsets'> & { readonly unread: number })[]
  readonly hasAllGroups: boolean
}

export async function cutsAt(
  lookUp: Lookup,
  topic: string,
  at: OffsetAt,
  partitions?: readonly number[],
): Promise<Cuts | undefined> {
  const found = await lookUp((admin, call) =>
    admin.listOffsets(topic, at, { ...call, ...(partitions && { partitions }) }),
  )
  return found && new Map(found.map(({ partition, offset }) => [partition, offset]))
}

/** Undefined if the records cannot be counted. */
export async function impactOf(
  lookUp: Lookup,
  topic: TopicView | undefined,
  cuts: Cuts | 'all' | undefined,
): Promise<Impact | undefined> {
  if (topic === undefined || cuts === undefined) return undefined
  const spans = await spansOf(lookUp, topic, cuts)
  if (spans === undefined) return undefined
  const records = spans.reduce((sum, { start, end }) => sum + end - start, 0)
  if (records === 0) return { records, isUpperBound: false, groups: [], hasAllGroups: true }
  const readers = await lookUp((admin, call) => admin.listReaders(topic.name, call))
  const groups = await Promise.all(
    (readers?.groups ?? []).map(async (reader) => {
      const { group, kind, state } = reader
      return { group, kind, state, unread: await countUnread(lookUp, topic.name, reader, spans) }
    }),
  )
  return {
    records,
    isUpperBound: mayHaveCompactionGaps(topic),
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

/** `headline` gets a text such as `3 records`. */
export function impactLines(
  impact: Impact | undefined,
  headline: (records: string) => string,
  precision: '' | 'about ' | 'up to ' = '',
): string[] {
  if (impact === undefined) return ['the records that this would remove could not be counted']
  const { records, isUpperBound, groups, hasAllGroups } = impact
  if (records === 0) return [headline('no records')]
  const lines = groups
    .slice(0, GROUPS_SHOWN)
    .map(
      ({ group, kind, state, unread }) =>
        `  group ${group} (${kind}, ${state}) has not read ${unread} of them`,
    )
  if (groups.length > GROUPS_SHOWN)
    lines.push(`  and ${plural(groups.length - GROUPS_SHOWN, 'more group')}`)
  if (!hasAllGroups) lines.push('  some groups could not be checked')
  if (lines.length === 0) lines.push('  none of the groups that you may describe would miss any')
  return [headline(`${isUpperBound ? 'up to ' : precision}${plural(records, 'record')}`), ...lines]
}

export function impactJson(impact: Impact | undefined): Json {
  if (impact === undefined) return null
  const groups = impact.groups.map((each) => ({ ...each }))
  return { records: impact.records, groups, groups_complete: impact.hasAllGroups }
}
