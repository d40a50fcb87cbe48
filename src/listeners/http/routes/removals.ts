// Listing, undoing and purging pending removals.

import * as z from 'zod'
import { EastGuardError } from '../../../base/errors.ts'
import { REMOVAL_KINDS, type RemovalOutcome } from '../../../model/topic/removal.ts'
import { pageOfRemovals } from '../../common/removals.ts'
import { ENCODED, jsonRoute, type Route } from '../route.ts'
import { SAME_TOPIC } from '../same-topic.ts'

const REMOVAL = z.object({
  topic: z.string(),
  topicId: z.string(),
  kind: z.enum(REMOVAL_KINDS),
  deadlineMs: z.int(),
  bytes: z.int().describe('One copy of the segments from which a purge could remove records.'),
  previous: z
    .record(z.string(), z.union([z.number(), z.string()]))
    .describe('The policy values that an undo restores.'),
  expired: z
    .object({ beforeMs: z.int(), isAll: z.boolean() })
    .optional()
    .describe(
      'Present if retention may remove records at once after an undo: those written before `beforeMs`.',
    ),
})

function endRoute(outcome: RemovalOutcome, summary: string): Route {
  return jsonRoute(
    {
      id: `${outcome}Removal`,
      method: 'POST',
      path: `/v1/removals/:name/${outcome}`,
      summary,
      cost: ENCODED,
      query: SAME_TOPIC,
      body: z
        .strictObject({ kind: REMOVAL.shape.kind.optional(), deadlineMs: z.int().optional() })
        .describe('As listed. With them, a late or repeated request cannot end another removal.'),
      example: {},
      response: REMOVAL,
      authorize: ({ api, context, name }) =>
        api.access.require(context, { operation: 'delete', resource: 'topic', name }),
    },
    async ({ api, context, name }, query, body) => {
      const [removal] = (await api.topics.describeRemovals(context, [name])).removals
      if (removal === undefined || (query.topicId ?? removal.topicId) !== removal.topicId)
        throw new EastGuardError(
          'NO_PENDING_REMOVAL',
          `the topic '${name}' has nothing to ${outcome}`,
        )
      const { topicId } = removal
      const { kind = removal.kind, deadlineMs = removal.deadlineMs } = body
      await api.topics[outcome](context, name, { topicId, kind, deadlineMs })
      return removal
    },
  )
}

export const REMOVAL_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listRemovals',
      method: 'GET',
      path: '/v1/removals',
      summary: 'List the deletions and changes of policy that can be undone',
      cost: ENCODED,
      query: z.strictObject({
        topic: z.string().default('').describe('Default: all topics.'),
        after: z.string().default('').describe("The previous page's `next`."),
      }),
      response: z.object({
        windowMs: z.int().describe('The undo window; 0 if it is off.'),
        next: z.string().describe('Empty on the last page.'),
        removals: z.array(REMOVAL).readonly(),
      }),
    },
    ({ api, context }, query) => pageOfRemovals(api, context, query),
  ),
  endRoute('undo', "Undo a topic's deletion, lowered retention or changed cleanup policy"),
  endRoute('purge', 'Remove now what is kept for an undo'),
]
