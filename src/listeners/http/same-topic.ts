// The `topicId` parameter, which keeps a confirmed change from acting on a recreated topic.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { TopicRef } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Call } from './route.ts'

export interface SameTopic {
  readonly topicId?: string | undefined
}

export const SAME_TOPIC: z.ZodType<SameTopic> = z.strictObject({
  topicId: z.string().optional().describe('Fail unless the topic still has this id.'),
})

export async function findSameTopic(
  { api, context }: Call,
  name: string,
  { topicId }: SameTopic,
): Promise<TopicView> {
  const topic = await api.topics.route(context, { name })
  if (topicId === undefined || topicId === topic.topicId) return topic
  throw new EastGuardError('UNKNOWN_TOPIC', `the topic '${name}' was deleted and created again`, {
    hint: 'nothing was changed; review the new topic before you repeat this',
  })
}

/** Refers to the topic of the request's path. */
export async function refOf(call: Call, query: SameTopic): Promise<TopicRef> {
  const { name } = call
  if (query.topicId === undefined) return { name }
  return { topicId: (await findSameTopic(call, name, query)).topicId }
}
