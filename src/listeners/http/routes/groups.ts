// Consumer groups: lag and offset resets.

import * as z from 'zod'
import { EastGuardError } from '../../../base/errors.ts'
import { disconnected } from '../../../broker/api.ts'
import type { GroupOffsets } from '../../../model/group/offsets.ts'
import type { ApiGroup, ApiReset } from '../../../model/http-api.ts'
import type { TopicView } from '../../../model/topic/metadata.ts'
import { offsetsAt, partitionsOf } from '../offsets.ts'
import { PAGE_QUERY, pageOf } from '../paging.ts'
import { type Call, ENCODED, jsonRoute, PLAIN, QUERY, type Route } from '../route.ts'
import { DELETED, GROUP, GROUPS, RESET } from '../schemas.ts'

const RESET_BYTES_PER_PARTITION = 1024

const RESET_BODY = z.strictObject({
  topic: z.string(),
  partition: z.int().min(0).optional().describe('Default: all partitions.'),
  to: z.union(
    [
      z.enum(['earliest', 'latest']),
      z.strictObject({ timestamp: z.int().min(0) }),
      z.strictObject({ offset: z.int().min(0) }),
    ],
    'expected "earliest", "latest", {"timestamp": ms} or {"offset": n}',
  ),
  dryRun: z.boolean().default(false),
})

function commitsOf(group: GroupOffsets | undefined, name: string): Map<number, number> {
  const commits = group?.offsets.filter(({ topic }) => topic === name)
  return new Map(commits?.map(({ partition, offset }) => [partition, offset]))
}

async function lagOf(
  { api, context }: Call,
  group: GroupOffsets,
  name: string,
): Promise<ApiGroup['partitions']> {
  const topic = await api.topics.route(context, { name }).catch((error: unknown) => {
    // A member's assignment can name a deleted topic, or one that the caller may not see.
    const code = error instanceof EastGuardError && error.code
    if (code === 'UNKNOWN_TOPIC' || code === 'NOT_AUTHORIZED') return undefined
    throw error
  })
  if (topic === undefined) return []
  const { topicId } = topic
  const commits = commitsOf(group, name)
  const queries = partitionsOf(topic).map((partition) => ({
    topicId,
    partition,
    at: 'latest' as const,
  }))
  return (await api.records.findOffsets(context, queries)).map((found, partition) => {
    const committed = commits.get(partition) ?? null
    const end = found instanceof EastGuardError ? null : found.offset
    const lag = end === null || committed === null ? null : Math.max(0, end - committed)
    return { topic: name, partition, committed, end, lag }
  })
}

async function describeGroup(call: Call): Promise<ApiGroup> {
  const found = await call.api.offsets.describe(call.context, call.name)
  const { group, kind, members, offsets } = found
  const used = [...offsets, ...members.flatMap(({ assignment }) => assignment)]
  const topics = [...new Set(used.map(({ topic }) => topic))].sort()
  const partitions = (await Promise.all(topics.map((name) => lagOf(call, found, name)))).flat()
  const isKnown = partitions.every(({ end }) => end !== null)
  const lag = isKnown ? partitions.reduce((sum, each) => sum + (each.lag ?? 0), 0) : null
  return { group, kind, lag, members, partitions }
}

function checkOffset(topic: TopicView, partition: number, offset: number, end: number): number {
  const start = topic.logStartOffsets[partition] ?? 0
  if (offset >= start && offset <= end) return offset
  const message = `partition ${partition} accepts offsets ${start} to ${end}, not ${offset}`
  throw new EastGuardError('OFFSET_OUT_OF_RANGE', message)
}

async function resetOffsets(call: Call, body: z.infer<typeof RESET_BODY>): Promise<ApiReset> {
  const { api, context, name: group } = call
  const { to } = body
  const topic = await api.topics.route(context, { name: body.topic })
  const commits = commitsOf(await api.offsets.fetch(context, group), topic.name)
  const at = typeof to === 'string' ? to : 'timestamp' in to ? to.timestamp : 'latest'
  const chosen = partitionsOf(topic, body.partition)
  // The body is small, but the work and the response grow with the topic.
  if (!(await call.memory.lastingCharge('polls').add(chosen.length * RESET_BYTES_PER_PARTITION)))
    throw disconnected()
  const found = await offsetsAt(call, topic, chosen, at)
  const target = typeof to === 'object' && 'offset' in to ? to.offset : undefined
  const partitions = Array.from(found, ([partition, offset]) => ({
    topic: topic.name,
    partition,
    committed: commits.get(partition) ?? null,
    offset: target === undefined ? offset : checkOffset(topic, partition, target, offset),
  }))
  if (!body.dryRun) {
    const { topicId } = topic
    const offsets = partitions.map(({ partition, offset }) => ({
      topicId,
      partition,
      offset,
      metadata: '',
    }))
    await api.offsets.reset(context, { group, kind: 'native', offsets })
  }
  return { partitions }
}

export const GROUP_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listGroups',
      method: 'GET',
      path: '/v1/groups',
      summary: 'List consumer groups by name',
      cost: QUERY,
      query: PAGE_QUERY,
      response: GROUPS,
    },
    async ({ api, context }, query) =>
      GROUPS.parse(pageOf(await api.offsets.list(context), ({ group }) => group, query)),
  ),
  jsonRoute(
    {
      id: 'describeGroup',
      method: 'GET',
      path: '/v1/groups/:name',
      summary: "Describe a group's members, offsets and lag",
      cost: QUERY,
      response: GROUP,
    },
    describeGroup,
  ),
  jsonRoute(
    {
      id: 'resetOffsets',
      method: 'POST',
      path: '/v1/groups/:name/reset',
      summary: 'Set the offsets of an inactive group, creating it if needed',
      cost: ENCODED,
      body: RESET_BODY,
      response: RESET,
    },
    (call, _query, body) => resetOffsets(call, body),
  ),
  jsonRoute(
    {
      id: 'deleteGroup',
      method: 'DELETE',
      path: '/v1/groups/:name',
      summary: 'Delete an inactive group',
      cost: PLAIN,
      response: DELETED,
    },
    async ({ api, context, name }) => {
      await api.offsets.delete(context, name)
      return { deleted: name }
    },
  ),
]
