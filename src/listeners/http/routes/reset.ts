// Resetting a group's offsets.

import * as z from 'zod'
import type { ApiReset } from '../../../model/http-api.ts'
import { commitsOf, planReset } from '../../../model/plan/reset.ts'
import type { ResetPosition } from '../../../model/plan/types.ts'
import { planSource } from '../plan-source.ts'
import { listOf, NATURAL, positionWith } from '../position.ts'
import { invalid } from '../responses.ts'
import { type Call, ENCODED, jsonRoute, type Route } from '../route.ts'
import { SAME_TOPIC, type SameTopic } from '../same-topic.ts'
import { RESET } from '../schemas.ts'

const BODY = z.strictObject({
  topic: z.string(),
  partition: NATURAL.optional().describe('Default: all partitions.'),
  to: positionWith(
    z.object({
      partition: NATURAL,
      committed: z.int().nullable(),
      offset: NATURAL,
      skipped: NATURAL,
      dropped: z.object({ waitingRecords: listOf(z.object({ offset: NATURAL })) }).optional(),
    }),
  ),
  dryRun: z.boolean().default(false).describe('Changes nothing, and works while the group runs.'),
})
type Body = z.infer<typeof BODY>

function positionOf({ to, topic, partition }: Body): ResetPosition {
  if (typeof to === 'string' || 'offset' in to || 'timestampMs' in to) return to
  if (partition !== undefined)
    throw invalid('a list of offsets names its own partitions', 'leave out the field partition')
  if ('offsets' in to) return { offsets: to.offsets.map((each) => ({ topic, ...each })) }
  const { topicId, partitions } = to.previewed
  return {
    previewed: partitions.map((each) => ({ topic, topicId, previous: each.committed, ...each })),
  }
}

async function resetOffsets(call: Call, sameTopic: SameTopic, body: Body): Promise<ApiReset> {
  const { api, context, name: group } = call
  const { topic, partition, dryRun } = body
  const partitions = partition === undefined ? undefined : [partition]
  const query = { group, to: positionOf(body), topic, partitions, dryRun }
  const resets = await planReset(planSource(call, sameTopic), query)
  const topicId = resets[0]?.topicId
  if (topicId === undefined) throw invalid('the preview has no partitions', 'send it unchanged')
  if (!dryRun)
    await api.offsets.reset(context, { group, kind: 'native', offsets: commitsOf(resets) })
  return {
    topicId,
    partitions: resets.map(({ topicId: _id, previous, ...rest }) => ({
      ...rest,
      committed: previous,
    })),
  }
}

export const RESET_ROUTE: Route = jsonRoute(
  {
    id: 'resetOffsets',
    method: 'POST',
    path: '/v1/groups/:name/reset',
    summary: 'Set the offsets of an inactive group, creating it if needed',
    cost: ENCODED,
    query: SAME_TOPIC,
    body: BODY,
    example: { topic: 'orders', to: 'earliest', dryRun: true },
    response: RESET,
  },
  resetOffsets,
)
