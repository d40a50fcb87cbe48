// Estimates what a topic's new policy would remove if it applied now. The brokers' own rules are in
// broker/maintenance/retention.ts.

import type { TopicView } from '../topic/metadata.ts'
import { selectPartitions } from '../topic/partitions.ts'
import { rangeLimitBytes, retentionLimits, type TopicPolicy } from '../topic/policy.ts'
import { compactsMore } from '../topic/removal.ts'
import { type Cuts, impactOf } from './impact.ts'
import type { PlanSource } from './source.ts'
import type { Impact } from './types.ts'

export async function policyImpact(
  source: PlanSource,
  topic: TopicView,
  after: TopicPolicy,
): Promise<Impact | undefined> {
  if (compactsMore(topic.policy, after)) return await impactOf(source, topic, 'all', 'upper-bound')
  const [byAge, bySize] = await Promise.all([
    cutsByAge(source, topic, after),
    cutsBySize(source, topic, after),
  ])
  if (byAge === undefined || bySize === undefined) return undefined
  return await impactOf(source, topic, highest([...byAge, ...bySize]), 'estimate')
}

/** Retention ignores the timestamps that producers set, so those decide only within a segment. */
async function cutsByAge(
  source: PlanSource,
  topic: TopicView,
  after: TopicPolicy,
): Promise<Cuts | undefined> {
  const { retentionMs } = retentionLimits(after)
  const timestampMs = source.nowMs() - retentionMs
  if (retentionMs < 0 || timestampMs < topic.createdAtMs) return new Map()
  // Retention does not stop at an open transaction.
  const found = await source.optional(() =>
    source.offsets(topic, selectPartitions(topic, undefined), timestampMs, 'uncommitted'),
  )
  if (found === undefined) return undefined
  const cuts = new Map(found.map(({ offset }, partition) => [partition, offset]))
  for (const { segment, starts } of segmentsOf(topic)) {
    const bound = segment.openedAtMs <= timestampMs ? Math.max : Math.min
    for (const [partition, start] of starts)
      cuts.set(partition, bound(start, cuts.get(partition) ?? 0))
  }
  return cuts
}

/** The records before a segment go once it and the newer segments hold the limit. */
async function cutsBySize(
  source: PlanSource,
  topic: TopicView,
  after: TopicPolicy,
): Promise<Cuts | undefined> {
  const { retentionBytes } = retentionLimits(after)
  if (retentionBytes < 0) return new Map()
  if (topic.isPartial) return undefined
  const sizes = await source.optional(() => source.segmentSizes(topic))
  if (sizes === undefined) return undefined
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
