// The waiting records of a group that uses `run`: listing, retrying and giving up.

import * as z from 'zod'
import type { RecordRequest } from '../../../model/group/progress.ts'
import { summariseProgress } from '../../../model/group/progress-summary.ts'
import { retryAll } from '../../../model/group/retry-all.ts'
import { pageOf, SLICE } from '../paging.ts'
import { jsonRoute, PLAIN, QUERY, type Route } from '../route.ts'
import { findSameTopic, SAME_TOPIC } from '../same-topic.ts'
import { GROUP_PROGRESS, REQUESTED, RETRIED } from '../schemas.ts'

const RECORD = z.strictObject({
  topic: z.string(),
  partition: z.int32().min(0),
  offset: z.int().min(0),
})

function requestRoute(action: RecordRequest['action'], id: string, summary: string): Route {
  return jsonRoute(
    {
      id,
      method: 'POST',
      path: `/v1/groups/:name/${action}`,
      summary,
      cost: PLAIN,
      query: SAME_TOPIC,
      body: RECORD,
      example: { topic: 'orders', partition: 0, offset: 42 },
      response: REQUESTED,
    },
    async (call, query, { topic, partition, offset }) => {
      const { api, context, name: group } = call
      const { topicId } = await findSameTopic(call, topic, query)
      await api.offsets.addRecordRequest(context, { group, topicId, partition, action, offset })
      return { requested: action }
    },
  )
}

export const WAITING_RECORD_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'describeProgress',
      method: 'GET',
      path: '/v1/groups/:name/progress',
      summary: "List a group's waiting records, with the age of its oldest unfinished record",
      cost: QUERY,
      query: z.strictObject(SLICE),
      response: GROUP_PROGRESS,
    },
    async ({ api, context, name }, slice) => {
      const progress = summariseProgress(await api.offsets.describeProgress(context, name))
      return { ...progress, waitingRecords: pageOf(progress.waitingRecords, slice) }
    },
  ),
  requestRoute('retry', 'retryRecord', 'Make a group try a waiting record now'),
  jsonRoute(
    {
      id: 'retryAllRecords',
      method: 'POST',
      path: '/v1/groups/:name/retry-all',
      summary: 'Make a group try all its waiting records now',
      cost: QUERY,
      query: z.strictObject({}),
      body: z.strictObject({}),
      example: {},
      response: RETRIED,
    },
    async ({ api: { offsets }, context, name }) => ({
      records: await retryAll(name, await offsets.describeProgress(context, name), (request) =>
        offsets.addRecordRequest(context, request),
      ),
    }),
  ),
  requestRoute('give-up', 'giveUpRecord', 'Make a group treat a waiting record as failed'),
]
