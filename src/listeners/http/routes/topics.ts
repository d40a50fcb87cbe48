// Topic administration.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import type { ApiTopic, ApiTopicSummary } from '../../../model/http-api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { parsePolicy, policyTexts } from '../../../model/topic/policy-keys.ts'
import { PAGE_QUERY, pageOf } from '../paging.ts'
import { ENCODED, jsonRoute, PLAIN, QUERY, type Route, STATUS } from '../route.ts'
import { DELETED, TOPIC, TOPICS } from '../schemas.ts'

function summaryOf({ name, policy, ranges, createdAtMs }: TopicView): ApiTopicSummary {
  const { partitions, replicationFactor, retentionMs } = policy
  const activeRanges = ranges.filter(({ state }) => state === 'active').length
  return { name, partitions, activeRanges, replicationFactor, retentionMs, createdAtMs }
}

function detailsOf(topic: TopicView): ApiTopic {
  const policy = Object.fromEntries(policyTexts(topic.policy))
  // Parsing drops the internal fields of ranges and segments.
  return TOPIC.parse({ ...summaryOf(topic), policy, ranges: topic.ranges })
}

export const TOPIC_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listTopics',
      method: 'GET',
      path: '/v1/topics',
      summary: 'List topics by name',
      cost: STATUS,
      query: PAGE_QUERY,
      response: TOPICS,
    },
    async ({ api, context }, query) => {
      const topics = api.topics.list(context)
      const { total, items } = pageOf(topics, ({ name }) => name, query)
      return { total, items: items.map(summaryOf) }
    },
  ),
  jsonRoute(
    {
      id: 'createTopic',
      method: 'POST',
      path: '/v1/topics',
      summary: 'Create a topic',
      cost: ENCODED,
      body: z.strictObject({
        name: z.string(),
        policy: z
          .record(z.string(), z.unknown())
          .default({})
          .describe('Policy keys in snake_case, with numbers or strings as values.'),
        ifNotExists: z.boolean().default(false),
      }),
      response: TOPIC,
    },
    async ({ api, context, ports }, _query, body) => {
      const policy = parsePolicy(
        Object.entries(body.policy).map(
          ([key, value]) =>
            [key, typeof value === 'string' ? value : JSON.stringify(value)] as const,
        ),
      )
      const creationToken = toHex(ports.random.bytes(16))
      const { topic } = await api.topics.create(context, { ...body, policy, creationToken })
      return detailsOf(topic)
    },
  ),
  jsonRoute(
    {
      id: 'describeTopic',
      method: 'GET',
      path: '/v1/topics/:name',
      summary: "Describe a topic's policy, ranges and segments",
      cost: QUERY,
      response: TOPIC,
    },
    async ({ api, context, name }) => detailsOf(await api.topics.describe(context, { name })),
  ),
  jsonRoute(
    {
      id: 'deleteTopic',
      method: 'DELETE',
      path: '/v1/topics/:name',
      summary: 'Delete a topic and its records',
      cost: PLAIN,
      response: DELETED,
    },
    async ({ api, context, name }) => {
      await api.topics.delete(context, { name })
      return { deleted: name }
    },
  ),
]
