// The calls for one page of a listing, and the side that answers them.
// A page covers many shards and continues after a name, so any broker can serve the next one.

import * as s from '../../base/schema.ts'
import { POLICY } from '../../core/metadata/policy-codec.ts'
import type { Topic } from '../../core/metadata/types.ts'
import { NODE_ID, NODE_IDS, TOPIC_ID } from '../../model/id-bytes.ts'
import type { NodeId } from '../../model/ids.ts'
import { leaderEpochOf } from '../../model/topic/metadata.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import { withoutKafkaConfigs } from '../../model/topic/stored-policy.ts'
import {
  type HeldTopic,
  type NamedTopic,
  RANGE_ROLES,
  RECENT_SEGMENTS_MAX,
  type TopicSummary,
} from '../../model/topic/summary.ts'
import type { PeerMethod } from '../rpc/method.ts'
import { indexAfter } from './sorted.ts'
import { type ListingDeps, shardCount } from './sources.ts'

/** A page ends with the topic that reaches this sum of topics and ranges. */
const PAGE_ITEMS = 2000
/** Or after this many topics of other shards, each of which counts as a fraction of an item. */
const PAGE_SKIPS = 20_000

export interface WantedShard {
  readonly shard: number
  /** A copy that has applied less is refused. */
  readonly atLeast: number
  /** The index at which the caller has the shard's topics. A copy at that index sends none. */
  readonly held: number | undefined
}

export interface PageRequest {
  readonly shards: readonly WantedShard[]
  readonly after: string
}

export interface Page<T> {
  /** The applied index of each requested shard, or undefined if the shard is refused. */
  readonly indexes: readonly (number | undefined)[]
  readonly topics: readonly T[]
  /** The next request's `after`. Undefined on the last page. */
  readonly next: string | undefined
}

const REQUEST = {
  shards: s.list(s.struct({ shard: s.u32, atLeast: s.u53, held: s.optional(s.u53) })),
  after: s.text,
}

function pageOf<T>(topic: s.Schema<T>): s.Schema<Page<T>> {
  return s.struct({
    indexes: s.list(s.optional(s.u53)),
    topics: s.list(topic),
    next: s.optional(s.text),
  })
}

const NAMED = { name: s.text, topicId: TOPIC_ID }
const PARTITIONS = { firstPartition: s.u32, endPartition: s.u32 }
const SEGMENT = s.struct({ segment: s.u53, replicas: NODE_IDS })
const POLICY_KEYS = s.memoized(
  s.convert<TopicPolicy, TopicPolicy>(POLICY, {
    encode: withoutKafkaConfigs,
    decode: (policy) => policy,
  }),
)

export const SUMMARIES: PeerMethod<PageRequest, Page<TopicSummary>> = {
  name: 'topics.list',
  bulk: true,
  request: s.struct(REQUEST),
  response: pageOf(
    s.struct({
      ...NAMED,
      policy: POLICY_KEYS,
      createdAtMs: s.i64,
      active: s.list(s.struct({ ...PARTITIONS, segments: s.list(SEGMENT, { count: s.u8 }) })),
    }),
  ),
}

export const HELD: PeerMethod<PageRequest & { readonly node: NodeId }, Page<HeldTopic>> = {
  name: 'topics.held',
  bulk: true,
  request: s.struct({ ...REQUEST, node: NODE_ID }),
  response: pageOf(
    s.struct({
      ...NAMED,
      ranges: s.list(
        s.struct({ range: s.u32, ...PARTITIONS, role: s.choice(RANGE_ROLES), segments: s.u32 }),
      ),
    }),
  ),
}

export const WITH_REMOVALS: PeerMethod<PageRequest, Page<NamedTopic>> = {
  name: 'topics.withRemovals',
  bulk: true,
  request: s.struct(REQUEST),
  response: pageOf(s.struct(NAMED)),
}

/** Leaves out the segments that no listing uses. The others are numbered by their leader epochs. */
export function trimmed(topic: Topic): TopicSummary {
  const { name, topicId, policy, createdAtMs, active } = topic
  const ranges = active.map(({ firstPartition, endPartition, segments }) => {
    const isShort = (segments.at(-1)?.replicas.length ?? 0) < policy.replicationFactor
    const recent = segments
      .slice(isShort ? -RECENT_SEGMENTS_MAX : -1)
      .map((each) => ({ segment: leaderEpochOf(topic, each), replicas: each.replicas }))
    return { firstPartition, endPartition, segments: recent }
  })
  return { name, topicId, policy, createdAtMs, active: ranges }
}

/** `sorted` must equal the metadata. `itemOf` returns undefined for a topic to leave out. */
export function servePage<T>(
  metadata: ListingDeps['metadata'],
  sorted: readonly Topic[],
  { shards, after }: PageRequest,
  itemOf: (topic: Topic) => T | undefined,
): Page<T> {
  const served = new Set<number>()
  const indexes = shards.map(({ shard, atLeast, held }) => {
    if (shard >= shardCount(metadata) || !metadata.isComplete(shard)) return undefined
    const index = metadata.appliedOf(shard)
    if (index < atLeast) return undefined
    if (index !== held) served.add(shard)
    return index
  })
  const topics: T[] = []
  let items = 0
  for (let at = indexAfter(sorted, after); at < sorted.length && served.size > 0; at++) {
    if (items >= PAGE_ITEMS) return { indexes, topics, next: sorted[at - 1]?.name }
    const topic = sorted[at] as Topic
    const isServed = served.has(metadata.shardOf(topic.topicId))
    items += isServed ? 1 + topic.ranges.length : PAGE_ITEMS / PAGE_SKIPS
    const item = isServed ? itemOf(topic) : undefined
    if (item !== undefined) topics.push(item)
  }
  return { indexes, topics, next: undefined }
}
