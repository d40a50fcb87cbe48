// Lists, undoes and purges the removals that wait for the end of the undo window.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import type { Deadline } from '../../base/timing.ts'
import { checkTopicName } from '../../model/topic/name.ts'
import {
  type PendingRemoval,
  type PendingRemovals,
  REMOVAL_KEYS,
  type RemovalOutcome,
  valueOf,
} from '../../model/topic/removal.ts'
import * as wire from '../../wire/native/topics.ts'
import type { Cluster } from '../network/cluster.ts'

export async function listRemovals(
  cluster: Cluster,
  topic: string | undefined,
  deadline: Deadline,
): Promise<PendingRemovals> {
  if (topic !== undefined) checkTopicName(topic)
  const removals: PendingRemoval[] = []
  for (let after = ''; ; ) {
    const request = { topic: topic ?? '', after }
    const page = await cluster.call(
      'listing pending removals',
      wire.listRemovals,
      request,
      deadline,
    )
    removals.push(...page.removals)
    if (page.next === '') return { windowMs: page.windowMs, removals }
    after = page.next
  }
}

/** The request names the removal, so that a retry cannot end another one. */
export async function endRemoval(
  cluster: Cluster,
  topic: string,
  outcome: RemovalOutcome,
  deadline: Deadline,
): Promise<PendingRemoval> {
  const what = `the ${outcome} of topic '${topic}'`
  await cluster.checkSeeds(what, deadline)
  const { windowMs, removals } = await listRemovals(cluster, topic, deadline)
  const [removal] = removals
  if (removal === undefined) {
    const cause = windowMs === 0 ? '; the cluster has no undo_window_ms' : ''
    throw new EastGuardError(
      'NO_PENDING_REMOVAL',
      `the topic '${topic}' has nothing to ${outcome}${cause}`,
    )
  }
  try {
    await cluster.call(what, wire.endRemoval, { ...removal, outcome }, deadline)
  } catch (error) {
    // An earlier attempt, whose response was lost, may have ended it.
    if (
      !hasCode(error, 'NO_PENDING_REMOVAL') ||
      (await outcomeOf(cluster, removal, deadline)) !== outcome
    )
      throw error
  }
  cluster.forgetTopic(topic)
  return removal
}

/** How a removal has ended. Undefined if another has taken its place. */
async function outcomeOf(
  cluster: Cluster,
  { topic, topicId, kind, previous }: PendingRemoval,
  deadline: Deadline,
): Promise<RemovalOutcome | undefined> {
  const [pending] = (await listRemovals(cluster, topic, deadline)).removals
  if (pending?.topicId === topicId)
    return kind === 'deletion' && pending.kind === 'policy' ? 'undo' : undefined
  try {
    const { view } = await cluster.freshRoute(topic, deadline)
    const isRestored = REMOVAL_KEYS.every(
      (key) => previous[key] === undefined || previous[key] === valueOf(view.policy, key),
    )
    return view.topicId === topicId && isRestored ? 'undo' : 'purge'
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_TOPIC')) return 'purge'
    throw error
  }
}
