// Estimates what a topic's new policy would remove if it applied now. The brokers' own rules are in
// broker/maintenance/retention.ts.

import { ENVELOPE_BYTES } from '../../../model/segment/entry.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { rangeLimitBytes, retentionLimits, type TopicPolicy } from '../../../model/topic/policy.ts'
import { compactsMore } from '../../../model/topic/removal.ts'
import type { Impact } from '../preview-api.ts'
import { type Cuts, impactOf } from './impact.ts'
import type { Lookup } from './lookup.ts'

export async function policyImpact(
  lookUp: Lookup,
  topic: TopicView,
  after: TopicPolicy,
  nowMs: number,
): Promise<Impact | undefined> {
  if (compactsMore(topic.policy, after)) return await impactOf(lookUp, topic, 'all', 'upper-bound')
  const [byAge, bySize] = await Promise.all([
    cutsByAge(lookUp, topic, after, nowMs),
    cutsBySize(lookUp, topic, after),
  ])
  if (byAge === undefined || bySize === undefined) return undefined
  return await impactOf(lookUp, topic, highest([...byAge, ...bySize]), 'estimate')
}

/** Retention ignores the timestamps that producers set, so those decide only within a segment. */
async function cutsByAge(
  lookUp: Lookup,
  topic: TopicView,
  after: TopicPolicy,
  nowMs: number,
): Promise<Cuts | undefined> {
  const { retentionMs } = retentionLimits(after)
  const timestampMs = nowMs - retentionMs
  if (retentionMs < 0 || timestampMs < topic.createdAtMs) return new Map()
  // Retention does not stop at an open transaction.
  const found = await lookUp((admin, call) =>
    admin.listOffsets(topic.name, { timestampMs }, { ...call, isolation: 'read-uncommitted' }),
  )
  if (found === undefined) return undefined
  const cuts = new Map(found.map(({ partition, offset }) => [partition, offset]))
  for (const { segment, starts } of segmentsOf(topic)) {
    const bound = segment.openedAtMs <= timestampMs ? Math.max : Math.min
    for (const [partition, start] of starts)
      cuts.set(partition, bound(start, cuts.get(partition) ?? 0))
  }
  return cuts
}

/** The records before a segment go once it and the newer segments hold the limit. */
async function cutsBySize(
  lookUp: Lookup,
  topic: TopicView,
  after: TopicPolicy,
): Promise<Cuts | undefined> {
  const { retentionBytes } = retentionLimits(after)
  if (retentionBytes < 0) return new Map()
  if (topic.isPartial) return undefined
  const views = await lookUp((admin, call) => admin.describeReplicas(topic, call))
  const sizes = highest(
    [topic, ...(views?.values() ?? [])]
      .flatMap(segmentsOf)
      .flatMap(({ key, segment: { held } }) =>
        held === undefined ? [] : [[key, held.bytes - held.entries * ENVELOPE_BYTES] as const],
      ),
  )
  const newestFirst = segmentsOf(topic)
    .reverse()
    .sort((a, b) => b.segment.openedAtMs - a.segment.openedAtMs)
  if (newestFirst.some(({ key, segment }) => (segment.endEntry ?? 0) > 0 && !sizes.has(key)))
    return undefined
  const totals = new Map<number, number>()
  return highest(
    newestFirst.flatMap(({ key, range, starts }) => {
      const scope = after.retentionScope === 'range' ? range.range : 0
      const total = (totals.get(scope) ?? 0) + (sizes.get(key) ?? 0)
      totals.set(scope, total)
      return total >= rangeLimitBytes(after, range, retentionBytes) ? starts : []
    }),
  )
}

function segmentsOf({ ranges }: TopicView) {
  return ranges.flatMap((range) =>
    range.segments.map((segment) => ({
      key: `${range.range}/${segment.segment}`,
      range,
      segment,
      starts: segment.firstOffsets.map((offset, i) => [range.firstPartition + i, offset] as const),
    })),
  )
}

function highest<Key>(entries: readonly (readonly [Key, number])[]): Map<Key, number> {
  const values = new Map<Key, number>()
  for (const [key, value] of entries) values.set(key, Math.max(value, values.get(key) ?? 0))
  return values
}
