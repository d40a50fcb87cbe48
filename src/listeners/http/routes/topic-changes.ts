// Creating, changing and deleting topics.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import type { ApiAltered, ApiResized, ApiTrimmed } from '../../../model/http-api.ts'
import { checkPolicyBasis, previewPolicy } from '../../../model/plan/policy.ts'
import { planTrim, previewTrim } from '../../../model/plan/trim.ts'
import { checkKeysMayMove } from '../../../model/topic/added-partitions.ts'
import { COMPACTION_PHASES } from '../../../model/topic/compaction.ts'
import { outOfRange } from '../../../model/topic/partitions.ts'
import { PARTITIONS_MAX } from '../../../model/topic/policy.ts'
import type { ResizeRequest } from '../../../model/topic/resize.ts'
import { planSource } from '../plan-source.ts'
import { POLICY, policyOf } from '../policy-body.ts'
import { NATURAL, positionWith } from '../position.ts'
import { invalid } from '../responses.ts'
import { type Call, ENCODED, jsonRoute, PLAIN, type Route } from '../route.ts'
import { refOf, SAME_TOPIC, type SameTopic } from '../same-topic.ts'
import { ALTERED, DELETED, RESIZED, TOPIC, TRIMMED } from '../schemas.ts'
import { detailsOf } from '../topic-json.ts'
import { boundedArray } from '../validation.ts'

const DRY_RUN = z.boolean().default(false).describe('Returns the result and changes nothing.')
const RANGE = z
  .int()
  .min(0)
  .max(2 ** 32 - 1)

const TRIM_BODY = z.strictObject({
  before: positionWith(z.object({ partition: NATURAL, start: NATURAL, offset: NATURAL })),
  partition: NATURAL.optional().describe('Default: all partitions.'),
  dryRun: DRY_RUN,
})

async function trim(
  call: Call,
  query: SameTopic,
  { before, partition: only, dryRun }: z.infer<typeof TRIM_BODY>,
): Promise<ApiTrimmed> {
  const source = planSource(call, query)
  const topic = await source.topic(call.name)
  const plan = await planTrim(source, topic, before, only === undefined ? undefined : [only])
  for (const { partition, start, offset, deletedUnstable } of plan.partitions) {
    if (deletedUnstable === undefined) continue
    const range = { earliest: start, latest: offset - deletedUnstable, isHeldBack: true }
    throw outOfRange(topic.name, partition, offset, range)
  }
  if (dryRun) return await previewTrim(source, topic, plan)
  const { topicId } = topic
  const starts = await call.api.topics.deleteRecords(call.context, { topicId }, plan.partitions)
  return { topicId, partitions: plan.partitions.map((cut, i) => ({ ...cut, ...starts[i] })) }
}

const ALTER_BODY = z.strictObject({
  policy: POLICY,
  dryRun: DRY_RUN,
  previewed: z
    .object({ basis: z.string() })
    .optional()
    .describe('The `preview` of a dry run. The change fails if the policy has changed since.'),
})

async function alter(
  call: Call,
  query: SameTopic,
  { policy: given, dryRun, previewed }: z.infer<typeof ALTER_BODY>,
): Promise<ApiAltered> {
  const { api, context } = call
  const changes = policyOf(given)
  if (changes.partitions !== undefined)
    throw invalid('partitions cannot be altered', 'POST /v1/topics/NAME/partitions adds some')
  const ref = await refOf(call, query)
  if (!dryRun && previewed === undefined)
    return detailsOf(await api.topics.alter(context, ref, changes))
  await api.topics.checkAlter(context, ref, changes)
  const topic = await api.topics.describe(context, ref)
  if (previewed !== undefined) checkPolicyBasis(topic, changes, previewed.basis)
  if (!dryRun)
    return detailsOf(await api.topics.alter(context, { topicId: topic.topicId }, changes))
  const { policy, ...preview } = await previewPolicy(planSource(call, query), topic, changes)
  return { ...detailsOf({ ...topic, policy }), preview }
}

async function resize(call: Call, query: SameTopic, request: ResizeRequest): Promise<ApiResized> {
  await refOf(call, query)
  return { ranges: await call.api.cluster.resizeRanges(call.context, call.name, request) }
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
      query: SAME_TOPIC,
      body: ALTER_BODY,
      example: { policy: { retention_ms: '30d' } },
      response: ALTERED,
    },
    alter,
  ),
  jsonRoute(
    {
      id: 'addPartitions',
      method: 'POST',
      path: '/v1/topics/:name/partitions',
      summary: 'Raise the number of partitions, which maps keys to other partitions',
      cost: ENCODED,
      query: SAME_TOPIC,
      body: z.strictObject({
        total: z.int().min(1).max(PARTITIONS_MAX),
        moveKeys: z
          .boolean()
          .default(false)
          .describe(
            'Allows it for a compacted topic, which then keeps the old value of every key that moves.',
          ),
      }),
      example: { total: 8 },
      response: TOPIC,
    },
    async (call, query, { total, moveKeys }) => {
      const { api, context } = call
      const ref = await refOf(call, query)
      if (!moveKeys)
        checkKeysMayMove(await api.topics.route(context, ref), total, '"moveKeys": true')
      return detailsOf(await api.topics.addPartitions(context, ref, total))
    },
  ),
  jsonRoute(
    {
      id: 'trimTopic',
      method: 'POST',
      path: '/v1/topics/:name/trim',
      summary: 'Delete the records before an offset or a time',
      cost: ENCODED,
      query: SAME_TOPIC,
      body: TRIM_BODY,
      example: { before: 'latest', partition: 0, dryRun: true },
      response: TRIMMED,
      authorize: ({ api, context, name }) =>
        api.access.require(context, { operation: 'delete', resource: 'topic', name }),
    },
    trim,
  ),
  jsonRoute(
    {
      id: 'compactTopic',
      method: 'POST',
      path: '/v1/topics/:name/compact',
      summary: 'Start a compaction, or poll it until its phase is done or deferred',
      cost: ENCODED,
      query: SAME_TOPIC,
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
    async (call, query, { endOffsets }) =>
      call.api.topics.compact(call.context, await refOf(call, query), endOffsets),
  ),
  jsonRoute(
    {
      id: 'splitRange',
      method: 'POST',
      path: '/v1/topics/:name/split',
      summary: 'Split a range in two',
      cost: PLAIN,
      query: SAME_TOPIC,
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
    (call, query, body) => resize(call, query, { kind: 'split', ...body }),
  ),
  jsonRoute(
    {
      id: 'mergeRanges',
      method: 'POST',
      path: '/v1/topics/:name/merge',
      summary: 'Merge two neighbouring ranges',
      cost: PLAIN,
      query: SAME_TOPIC,
      body: z.strictObject({ left: RANGE, right: RANGE }),
      example: { left: 1, right: 2 },
      response: RESIZED,
    },
    (call, query, body) => resize(call, query, { kind: 'merge', ...body }),
  ),
  jsonRoute(
    {
      id: 'deleteTopic',
      method: 'DELETE',
      path: '/v1/topics/:name',
      summary: 'Delete a topic and its records',
      cost: PLAIN,
      query: SAME_TOPIC,
      response: DELETED,
    },
    async (call, query) => {
      await call.api.topics.delete(call.context, await refOf(call, query))
      return { deleted: call.name }
    },
  ),
]
