// Reads what the cluster has, as far as the caller may see it.

import { ADMINISTER } from '../../model/access/grants.ts'
import type { Identity } from '../../model/access/types.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { accessOf } from '../commands/users.ts'
import type { CommandContext } from '../context.ts'
import { BULK_CALL_TIMEOUT_MS } from '../timings.ts'

const TOPICS_PER_CALL = 200

export interface Caller extends Identity {
  readonly isAdmin: boolean
}

/** Fails within the usual time-out if no broker answers, and gives the later calls more time. */
export async function connect(
  given: CommandContext,
): Promise<{ context: CommandContext; caller: Caller }> {
  const access = accessOf(given)
  const identity = await access.whoami()
  const isAdmin = identity.user !== '' && (await access.check(ADMINISTER)).allowed
  const context = { ...given, call: { ...given.call, timeoutMs: BULK_CALL_TIMEOUT_MS } }
  return { context, caller: { ...identity, isAdmin } }
}

export async function describeTopics(
  { client, call }: CommandContext,
  names: readonly string[],
): Promise<TopicView[]> {
  const topics: TopicView[] = []
  for (let at = 0; at < names.length; at += TOPICS_PER_CALL)
    topics.push(
      ...(await client.admin().describeTopics(names.slice(at, at + TOPICS_PER_CALL), call)),
    )
  return topics
}
