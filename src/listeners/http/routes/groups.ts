// Consumer groups: their state and lag.

import * as z from 'zod'
import { forEachConcurrently } from '../../../base/concurrently.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { deadlineIn, remainingMs, within } from '../../../base/timing.ts'
import type { ApiGroup, ApiList, ApiListedGroup } from '../../../model/http-api.ts'
import { currentEnds, groupPartitions, reportedEnds, statusOf } from '../group-lag.ts'
import { matching, ORDER, PAGE, pageOf, ranking } from '../paging.ts'
import { type Call, jsonRoute, PLAIN, QUERY, type Route, STATUS } from '../route.ts'
import { DELETED, GROUP, GROUPS } from '../schemas.ts'
import { GROUP_STATUSES_TIMEOUT_MS } from '../timings.ts'
import { FLAG } from '../validation.ts'
import { RESET_ROUTE } from './reset.ts'

const CONCURRENT_GROUPS = 8

const LIST_QUERY = z.strictObject({
  ...PAGE,
  topic: z
    .string()
    .optional()
    .describe('Only the groups that read this topic, and their lag in it.'),
  status: FLAG.describe("Adds each listed group's state, member count and lag."),
  sort: z
    .enum(['name', 'lag'])
    .default('name')
    .describe('`lag` implies `status`. Groups that could not be described come first.'),
  order: ORDER,
})

/** Only the page is measured, unless the order depends on the lag. */
async function listGroups(
  call: Call,
  { search, topic, status, sort, order, ...slice }: z.infer<typeof LIST_QUERY>,
): Promise<ApiList<ApiListedGroup>> {
  const { api, context } = call
  const topicId =
    topic === undefined ? topic : (await api.topics.route(context, { name: topic })).topicId
  const all = await (topicId
    ? api.offsets.listReaders(context, topicId)
    : api.offsets.list(context))
  const groups = matching(all, ({ group }) => group, search)
  if (sort === 'lag') {
    const measured = await withStatuses(call, groups, topic)
    const lags = measured.map((each) => each.status?.lag ?? null)
    const ranked = ranking(lags, order).map((i) => measured[i] as ApiListedGroup)
    return pageOf(
      ranked.sort((a, b) => Number(b.status === null) - Number(a.status === null)),
      slice,
    )
  }
  const page = pageOf(order === 'asc' ? groups : groups.toReversed(), slice)
  return status ? { ...page, items: await withStatuses(call, page.items, topic) } : page
}

async function withStatuses(
  call: Call,
  groups: readonly ApiListedGroup[],
  topic: string | undefined,
): Promise<ApiListedGroup[]> {
  const { api, context } = call
  const lookUp = reportedEnds(call)
  const items: ApiListedGroup[] = groups.map(({ group, kind }) => ({
    group,
    kind,
    status: null,
  }))
  const { clock } = call.ports
  const deadline = deadlineIn(clock, GROUP_STATUSES_TIMEOUT_MS, call.signal)
  await forEachConcurrently(groups, CONCURRENT_GROUPS, async ({ group, kind }, i) => {
    if (call.signal.aborted || remainingMs(clock, deadline) === 0) return
    try {
      const found = await within(clock, deadline, 'a group', api.offsets.describe(context, group))
      const totals = statusOf(found, await groupPartitions(found, lookUp, topic), topic)
      items[i] = { group, kind, status: { members: found.members.length, ...totals } }
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
    }
  })
  return items
}

async function describeGroup(call: Call): Promise<ApiGroup> {
  const found = await call.api.offsets.describe(call.context, call.name)
  const { group, kind, members } = found
  const partitions = await groupPartitions(found, currentEnds(call))
  return { group, kind, ...statusOf(found, partitions), members, partitions }
}

export const GROUP_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listGroups',
      method: 'GET',
      path: '/v1/groups',
      summary: 'List consumer groups by name or lag',
      cost: STATUS,
      query: LIST_QUERY,
      response: GROUPS,
    },
    listGroups,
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
  RESET_ROUTE,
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
