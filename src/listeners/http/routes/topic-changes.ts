// Creating, changing and deleting topics.

import * as z from 'zod'
import { toHex } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { backlogOf } from '../../../model/group/lag.ts'
import type { ApiResized, ApiTrimmed } from '../../../model/http-api.ts'
import { checkKeysMayMove } from '../../../model/topic/added-partitions.ts'
import { COMPACTION_PHASES } from '../../../model/topic/compaction.ts'
import { defaultMode } from '../../../model/topic/deduplication-mode.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { isSystemTopic } from '../../../model/topic/name.ts'
import { PARTITIONS_MAX } from '../../../model/topic/policy.ts'
import { checkTrimTime } from '../../../model/topic/position-time.ts'
import type { ResizeRequest } from '../../../model/topic/resize.ts'
import { alteredPolicy } from '../../../model/topic/stored-policy.ts'
import { POSITION, partitionsOf, resolvePosition } from '../offsets.ts'
import { POLICY, policyOf } from '../policy-body.ts'
import { invalid } from '../responses.ts'
import { type Call, ENCODED, jsonRoute, PLAIN, type Route } from '../route.ts'
import { findSameTopic, refOf, SAME_TOPIC, type SameTopic } from '../same-topic.ts'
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

/** By partition, where a trim would stop if it ignored open transactions. */
async function uncommittedOffsets(
  { api, context }: Call,
  topic: TopicView,
  { before, partition: only }: z.infer<typeof TRIM_BODY>,
): Promise<Map<number, number>> {
  const at = typeof before === 'object' && 'timestamp' in before ? before.timestamp : before
  if (typeof at === 'object' || at === 'earliest') return new Map()
  const { topicId } = topic
  const partitions = partitionsOf(topic, only)
  const found = await api.records.findOffsets(
    context,
    partitions.map((partition) => ({ topicId, partition, at, isolation: 'uncommitted' })),
  )
  return new Map(
    found.map((each, i) => {
      if (each instanceof EastGuardError) throw each
      return [partitions[i] as number, each.offset]
    }),
  )
}

async function trim(
  call: Call,
  query: SameTopic,
  body: z.infer<typeof TRIM_BODY>,
): Promise<ApiTrimmed> {
  const { api, context, name } = call
  const { before, partition: only } = body
  if (typeof before === 'object' && 'timestamp' in before)
    checkTrimTime(before.timestamp, call.ports.clock.wall())
  const topic = await findSameTopic(call, name, query)
  if (isSystemTopic(name))
    throw new EastGuardError('TOPIC_PROTECTED', `the system topic '${name}' cannot be trimmed`)
  const isOffset = typeof before === 'object' && 'offset' in before
  if (isOffset && only === undefined && topic.policy.partitions > 1)
    throw invalid('each partition has its own offsets', 'name the partition')
  const startOf = (partition: number): number => topic.logStartOffsets[partition] ?? 0
  let limits = new Map<number, number>()
  // Looked up first, so that records which arrive meanwhile do not count as held back.
  const findLimits = async (): Promise<void> => {
    limits = await uncommittedOffsets(call, topic, body)
  }
  const found = await resolvePosition(call, topic, before, only, () => 0, findLimits)
  const wanted = Array.from(found, ([partition, offset]) => ({
    partition,
    offset: Math.max(offset, startOf(partition)),
  }))
  const starts = body.dryRun
    ? wanted
    : await api.topics.deleteRecords(context, { topicId: topic.topicId }, wanted)
  return {
    partitions: starts.map(({ partition, offset }) => {
      const { heldBack } = backlogOf({ offset, highWatermark: limits.get(partition) })
      return { start: startOf(partition), partition, offset, ...(heldBack > 0 && { heldBack }) }
    }),
  }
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
      body: z.strictObject({ policy: POLICY, dryRun: DRY_RUN }),
      example: { policy: { retention_ms: '30d' } },
      response: TOPIC,
    },
    async (call, query, { policy, dryRun }) => {
      const { api, context } = call
      const changes = policyOf(policy)
      if (changes.partitions !== undefined)
        throw invalid('partitions cannot be altered', 'POST /v1/topics/NAME/partitions adds some')
      const ref = await refOf(call, query)
      if (!dryRun) return detailsOf(await api.topics.alter(context, ref, changes))
      await api.topics.checkAlter(context, ref, changes)
      const topic = await api.topics.route(context, ref)
      const after = alteredPolicy(topic.policy, changes)
      const mode = defaultMode(topic.policy, after, api.cluster.featureLevels(context).current)
      return detailsOf({ ...topic, policy: { ...after, ...mode } })
    },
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
