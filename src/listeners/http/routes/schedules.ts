// Scheduled records: scheduling, cancelling, counting and listing. Ids travel in bodies and queries,
// because a path cannot hold every text.

import * as z from 'zod'
import { fromUtf8 } from '../../../base/bytes.ts'
import { EastGuardError } from '../../../base/errors.ts'
import { runStepsYielding } from '../../../base/steps.ts'
import { deadlineIn } from '../../../base/timing.ts'
import type { ApiCancelled, ApiSchedule, ApiScheduled } from '../../../model/http-api.ts'
import { idOfOffset } from '../../../model/schedule/headers.ts'
import { LISTED_SCHEDULES_MAX, SCHEDULE_ID_BYTES_MAX } from '../../../model/schedule/limits.ts'
import { scheduleLogName } from '../../../model/schedule/log.ts'
import { type ListedSchedule, timingOf } from '../../../model/schedule/messages.ts'
import { IDEMPOTENCY_KEY_HELP } from '../idempotency-key.ts'
import { toJsonBytes } from '../json-bytes.ts'
import { authorizeProduce, produce } from '../produce.ts'
import { toStoredForms } from '../record-body.ts'
import { RecordWriter } from '../record-writer.ts'
import { errorBody } from '../responses.ts'
import { type Call, ENCODED, jsonRoute, PLAIN, QUERY, type Route } from '../route.ts'
import { findSameTopic, SAME_TOPIC } from '../same-topic.ts'
import { CANCEL_BODY, cancellations, logRecords, SCHEDULE_BODY } from '../schedule-body.ts'
import { CANCELLED, SCHEDULE_PAGE, SCHEDULE_SUMMARY, SCHEDULED } from '../schemas.ts'
import { HTTP_PRODUCE_TIMEOUT_MS } from '../timings.ts'
import { wholeNumber } from '../validation.ts'

async function schedule(
  call: Call,
  { records }: z.infer<typeof SCHEDULE_BODY>,
): Promise<ApiScheduled> {
  const { api, context, name, ports } = call
  const log = scheduleLogName(name)
  const target = await api.topics.route(context, { name })
  const converted = await runStepsYielding(
    logRecords(target, records, ports.clock.wall()),
    ports.clock,
  )
  // Creates the log on first use.
  await api.topics.route(context, { name: log })
  return await produce(call, log, converted, ({ hasId, outcome }, index) => {
    if (outcome instanceof EastGuardError) return { scheduleId: null, error: errorBody(outcome) }
    const scheduleId = records[index]?.scheduleId ?? idOfOffset(outcome.offset)
    return { scheduleId, error: null, ...(hasId && { duplicate: outcome.duplicate }) }
  })
}

/** A repeated cancellation has the same outcome, so any failure fails the whole request. */
async function cancel(call: Call, ids: readonly string[]): Promise<ApiCancelled> {
  const { api, context, name: topic, ports } = call
  const all = cancellations(ids)
  const log = await api.topics.route(context, { name: scheduleLogName(topic) })
  const writer = new RecordWriter(call, log, deadlineIn(ports.clock, HTTP_PRODUCE_TIMEOUT_MS))
  const shared = {
    partition: 0,
    key: null,
    value: null,
    timestamp: ports.clock.wall(),
    hasId: false,
  }
  for (const [index, headers] of all.entries()) writer.add({ index, headers, ...shared })
  const offsets = (await writer.write()).map((outcome) => {
    if (outcome instanceof EastGuardError) throw outcome
    return outcome.offset
  })
  const { outcomes } = await api.schedules.findCancelOutcomes(context, { topic, offsets })
  const results = ids.map((scheduleId, index) => {
    const outcome = outcomes[index]
    if (outcome !== undefined) return { scheduleId, outcome }
    const message = 'the cancellations are stored, but their outcomes are not known'
    throw new EastGuardError('TIMEOUT', message, { hint: 'repeat the request' })
  })
  return { results }
}

function scheduleOf(record: ListedSchedule): ApiSchedule {
  return {
    ...timingOf(record),
    key: toJsonBytes(record.key ?? null),
    value: toJsonBytes(record.value ?? null),
    headers: record.headers.map(({ key, value }) => ({
      key: fromUtf8(key),
      value: toJsonBytes(value ?? null),
    })),
  }
}

export const SCHEDULE_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'schedule',
      method: 'POST',
      path: '/v1/topics/:name/schedules',
      summary: 'Store records that the brokers append to the topic when they are due',
      cost: PLAIN,
      headers: { 'Idempotency-Key': IDEMPOTENCY_KEY_HELP },
      body: SCHEDULE_BODY,
      example: { records: [{ value: { order: 42 }, delayMs: '30m', scheduleId: 'expire-42' }] },
      prepare: toStoredForms,
      response: SCHEDULED,
      authorize: authorizeProduce,
      errorOf: ({ error }) => error,
    },
    (call, _query, body) => schedule(call, body),
  ),
  jsonRoute(
    {
      id: 'cancelSchedules',
      method: 'POST',
      path: '/v1/topics/:name/schedules/cancel',
      summary: 'Cancel scheduled records by their ids',
      cost: ENCODED,
      query: SAME_TOPIC,
      body: CANCEL_BODY,
      example: { scheduleIds: ['expire-42'] },
      response: CANCELLED,
      authorize: authorizeProduce,
    },
    async (call, query, { scheduleIds }) => {
      await findSameTopic(call, call.name, query)
      return await cancel(call, scheduleIds)
    },
  ),
  jsonRoute(
    {
      id: 'describeSchedules',
      method: 'GET',
      path: '/v1/topics/:name/schedules/summary',
      summary: "Count a topic's scheduled records, and show those that are due first",
      cost: QUERY,
      query: z.strictObject({
        upcoming: wholeNumber(0, LISTED_SCHEDULES_MAX)
          .default(0)
          .describe('How many records to return. It needs the grant to consume.'),
      }),
      response: SCHEDULE_SUMMARY,
    },
    async ({ api, context, name: topic }, { upcoming }) => {
      const found = await api.schedules.describe(context, { topic, upcoming })
      const { waiting, recurring, nextDueMs = null, lateMs } = found
      return { waiting, recurring, nextDueMs, lateMs, upcoming: found.upcoming.map(scheduleOf) }
    },
  ),
  jsonRoute(
    {
      id: 'listSchedules',
      method: 'GET',
      path: '/v1/topics/:name/schedules',
      summary: "List a topic's scheduled records, in the order in which they were scheduled",
      cost: QUERY,
      query: z.strictObject({
        idPrefix: z.string().max(SCHEDULE_ID_BYTES_MAX).default(''),
        after: wholeNumber(0).default(0).describe("The previous page's `next`."),
        limit: wholeNumber(1, LISTED_SCHEDULES_MAX).default(100),
      }),
      response: SCHEDULE_PAGE,
    },
    async ({ api, context, name: topic }, { idPrefix, after, limit }) => {
      const page = await api.schedules.list(context, { topic, idPrefix, from: after, limit })
      return { records: page.records.map(scheduleOf), next: page.next ?? null }
    },
  ),
]
