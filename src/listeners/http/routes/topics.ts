// Listing and describing topics.

import * as z from 'zod'
import { backlogOf, type PartitionEnd } from '../../../model/group/lag.ts'
import type { ApiList, ApiPartition, ApiTopicSummary, WithUsage } from '../../../model/http-api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { compactionPolicy, retentionLimits } from '../../../model/topic/policy.ts'
import type { TopicSummary } from '../../../model/topic/summary.ts'
import type { TopicUsage } from '../../../model/topic/usage.ts'
import { partitionsOf } from '../offsets.ts'
import { matching, ORDER, PAGE, pageOf, ranking, SLICE, type SortKey } from '../paging.ts'
import { type Call, jsonRoute, QUERY, type Route, STATUS } from '../route.ts'
import { MEASURED_TOPIC, PARTITIONS, TOPICS } from '../schemas.ts'
import { detailsOf, summaryOf } from '../topic-json.ts'

const BY_METADATA = {
  name: ({ name }) => name,
  partitions: ({ policy }) => policy.partitions,
  replicationFactor: ({ policy }) => policy.replicationFactor,
  cleanupPolicy: ({ policy }) => compactionPolicy(policy).cleanupPolicy,
  retention({ policy }) {
    const { retentionMs } = retentionLimits(policy)
    return retentionMs < 0 ? Infinity : retentionMs
  },
  createdAtMs: ({ createdAtMs }) => createdAtMs,
} satisfies Record<string, (topic: TopicSummary) => SortKey>
const BY_USAGE = ['bytes', 'records', 'recordsPerSecond'] as const

const LIST_QUERY = z.strictObject({
  ...PAGE,
  sort: z
    .enum([...(Object.keys(BY_METADATA) as (keyof typeof BY_METADATA)[]), ...BY_USAGE])
    .default('name')
    .describe('Topics whose figure is unknown come last.'),
  order: ORDER,
})

/** Only the page is measured, unless the order depends on the measurements. */
async function listTopics(
  { api, context }: Call,
  { search, sort, order, ...slice }: z.infer<typeof LIST_QUERY>,
): Promise<ApiList<WithUsage<ApiTopicSummary>>> {
  const topics = matching(await api.topics.list(context), ({ name }) => name, search)
  const topicAt = (i: number): TopicSummary => topics[i] as TopicSummary
  const measure = (indexes: readonly number[]): Promise<readonly TopicUsage[]> =>
    api.topics.usage(context, indexes.map(topicAt))
  const figure = BY_USAGE.find((each) => each === sort)
  const all = figure && (await measure([...topics.keys()]))
  const keys =
    figure && all
      ? all.map((usage) => usage[figure])
      : topics.map<SortKey>(BY_METADATA[sort as keyof typeof BY_METADATA])
  const { total, items } = pageOf(ranking(keys, order), slice)
  const usages = all ? items.map((i) => all[i]) : await measure(items)
  return {
    total,
    items: items.map((i, at) => ({ usage: usages[at] as TopicUsage, ...summaryOf(topicAt(i)) })),
  }
}

function partitionOf(topic: TopicView, partition: number, end: PartitionEnd | null): ApiPartition {
  const active = topic.ranges.find(
    ({ state, firstPartition, endPartition }) =>
      state === 'active' && partition >= firstPartition && partition < endPartition,
  )
  return {
    partition,
    range: active?.range ?? 0,
    replicas: active?.segments.at(-1)?.replicas ?? [],
    start: topic.logStartOffsets[partition] ?? 0,
    end: end && (end.highWatermark ?? end.offset),
    heldBack: end && backlogOf(end).heldBack,
  }
}

export const TOPIC_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listTopics',
      method: 'GET',
      path: '/v1/topics',
      summary: 'List topics with their size, record count and write rate',
      cost: STATUS,
      query: LIST_QUERY,
      response: TOPICS,
    },
    listTopics,
  ),
  jsonRoute(
    {
      id: 'describeTopic',
      method: 'GET',
      path: '/v1/topics/:name',
      summary: "Describe a topic's policy, size, ranges and segments",
      cost: QUERY,
      response: MEASURED_TOPIC,
    },
    async ({ api, context, name }) => {
      const topic = await api.topics.describe(context, { name })
      const [usage] = await api.topics.usage(context, [topic])
      const remoteStorage = await api.topics.remoteStorage(context, { topicId: topic.topicId })
      return { usage: usage as TopicUsage, remoteStorage, ...detailsOf(topic) }
    },
  ),
  jsonRoute(
    {
      id: 'listPartitions',
      method: 'GET',
      path: '/v1/topics/:name/partitions',
      summary: "List a topic's partitions with their offsets and replicas",
      cost: QUERY,
      query: z.strictObject(SLICE),
      response: PARTITIONS,
    },
    async ({ api, context, name }, slice) => {
      const topic = await api.topics.route(context, { name })
      const ends = await api.topics.endOffsets(context, topic.topicId)
      const { total, items } = pageOf(partitionsOf(topic), slice)
      return { total, items: items.map((each) => partitionOf(topic, each, ends[each] ?? null)) }
    },
  ),
]
