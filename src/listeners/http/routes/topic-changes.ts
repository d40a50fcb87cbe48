// Creating, changing and deleting topics.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import type { ApiTrimmed } from '../../../model/http-api.ts'
import { COMPACTION_PHASES } from '../../../model/topic/compaction.ts'
import { PARTITIONS_MAX } from '../../../model/topic/policy.ts'
import { alteredPolicy } from '../../../model/topic/stored-policy.ts'
import { POSITION, resolvePosition } from '../offsets.ts'
import { POLICY, policyOf } from '../policy-body.ts'
import { invalid } from '../responses.ts'
import { type Call, ENCODED, jsonRoute, PLAIN, type Route } from '../route.ts'
import { DELETED, RESIZED, TOPIC, TRIMMED } from '../schemas.ts'
import { detailsOf } from '../topic-json.ts'
import { boundedArray } from '../validation.ts'

const DRY_RUN = z.boolean().default(false).describe('Returns the result and changes nothing.')
const RANGE = z
  .int()
  .min(0)
  .max(2 ** 32 - 1)

const TRIM_BODY = z.strictObject({
  before: POSITION,
  partition: z.int().min(0).optional().describe('Default: all partitions.'),
  dryRun: DRY_RUN,
})

async function trim(call: Call, body: z.infer<typeof TRIM_BODY>): Promise<ApiTrimmed> {
  const { api, context, name } = call
  const { before, partition: only } = body
  const topic = await api.topics.route(context, { name })
  const isOffset = typeof before === 'object' && 'offset' in before
  if (isOffset && only === undefined && topic.policy.partitions > 1)
    throw invalid('each partition has its own offsets', 'name the partition')
  const startOf = (partition: number): number => topic.logStartOffsets[partition] ?? 0
  const found = await resolvePosition(call, topic, before, only, () => 0)
  const wanted = Array.from(found, ([partition, offset]) => ({
    partition,
    offset: Math.max(offset, startOf(partition)),
  }))
  const starts = body.dryRun
    ? wanted
    : await api.topics.deleteRecords(context, { topicId: topic.topicId }, wanted)
  return { partitions: starts.map((each) => ({ start: startOf(each.partition), ...each })) }
}

export const TOPIC_CHANGE_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'createTopic',
      method: 'POST',
      path: '/v1/topics',
      summary: 'Create a topic',
      cost: ENCODED,
      body: z.strictObject({
        name: z.string(),
        policy: POLICY.default({}),
        ifNotExists: z.boolean().default(false),
      }),
      example: { name: 'orders', policy: { partitions: 4, retention_ms: '7d' } },
      response: TOPIC,
    },
    async ({ api, context, ports }, _query, body) => {
      const policy = policyOf(body.policy)
      const creationToken = toHex(ports.random.bytes(16))
      const { topic } = await api.topics.create(context, { ...body, policy, creationToken })
      return detailsOf(topic)
    },
  ),
  jsonRoute(
    {
      id: 'alterTopic',
      method: 'PATCH',
      path: '/v1/topics/:name',
      summary: "Change keys of a topic's policy",
      cost: ENCODED,
      body: z.strictObject({ policy: POLICY, dryRun: DRY_RUN }),
      example: { policy: { retention_ms: '30d' } },
      response: TOPIC,
    },
    async ({ api, context, name }, _query, { policy, dryRun }) => {
      const changes = policyOf(policy)
      if (changes.partitions !== undefined)
        throw invalid('partitions cannot be altered', 'POST /v1/topics/NAME/partitions adds some')
      if (!dryRun) return detailsOf(await api.topics.alter(context, { name }, changes))
      await api.topics.checkAlter(context, { name }, changes)
      const topic = await api.topics.route(context, { name })
      return detailsOf({ ...topic, policy: alteredPolicy(topic.policy, changes) })
    },
  ),
  jsonRoute(
    {
      id: 'addPartitions',
      method: 'POST',
      path: '/v1/topics/:name/partitions',
      summary: 'Raise the number of partitions, which maps keys to other partitions',
      cost: ENCODED,
      body: z.strictObject({ total: z.int().min(1).max(PARTITIONS_MAX) }),
      example: { total: 8 },
      response: TOPIC,
    },
    async ({ api, context, name }, _query, { total }) =>
      detailsOf(await api.topics.addPartitions(context, { name }, total)),
  ),
  jsonRoute(
    {
      id: 'trimTopic',
      method: 'POST',
      path: '/v1/topics/:name/trim',
      summary: 'Delete the records before an offset or a time',
      cost: ENCODED,
      body: TRIM_BODY,
      example: { before: 'latest', partition: 0, dryRun: true },
      response: TRIMMED,
      authorize: ({ api, context, name }) =>
        api.access.require(context, { operation: 'delete', resource: 'topic', name }),
    },
    (call, _query, body) => trim(call, body),
  ),
  jsonRoute(
    {
      id: 'compactTopic',
      method: 'POST',
      path: '/v1/topics/:name/compact',
      summary: 'Start a compaction, or poll it until its phase is done or deferred',
      cost: ENCODED,
      body: z.strictObject({
        endOffsets: boundedArray(z.int().min(0), PARTITIONS_MAX)
          .default([])
          .describe('To poll, pass those of the first response.'),
      }),
      example: {},
      response: z.object({
        phase: z.enum(COMPACTION_PHASES),
        bytesRead: z.number(),
        bytesTotal: z.number(),
        sealedBytes: z.number(),
        endOffsets: z.array(z.int()).readonly(),
      }),
    },
    ({ api, context, name }, _query, { endOffsets }) =>
      api.topics.compact(context, { name }, endOffsets),
  ),
  jsonRoute(
    {
      id: 'splitRange',
      method: 'POST',
      path: '/v1/topics/:name/split',
      summary: 'Split a range in two',
      cost: PLAIN,
      body: z.strictObject({
        range: RANGE,
        at: z
          .int()
          .min(1)
          .max(PARTITIONS_MAX)
          .exactOptional()
          .describe('The first partition of the second range. Default: the middle.'),
      }),
      example: { range: 0 },
      response: RESIZED,
    },
    async ({ api, context, name }, _query, body) => ({
      ranges: await api.cluster.resizeRanges(context, name, { kind: 'split', ...body }),
    }),
  ),
  jsonRoute(
    {
      id: 'mergeRanges',
      method: 'POST',
      path: '/v1/topics/:name/merge',
      summary: 'Merge two neighbouring ranges',
      cost: PLAIN,
      body: z.strictObject({ left: RANGE, right: RANGE }),
      example: { left: 1, right: 2 },
      response: RESIZED,
    },
    async ({ api, context, name }, _query, body) => ({
      ranges: await api.cluster.resizeRanges(context, name, { kind: 'merge', ...body }),
    }),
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
