// Resolves topic names or a pattern to the topics that exist now.

import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { MEMBER_TOPICS_MAX, type SubscribedTopic } from '../../model/group/membership.ts'
import { isInternalTopic } from '../../model/topic/name.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import { LIST_TOPICS_MAX, listTopics } from '../../wire/native/topics.ts'
import type { Cluster } from '../network/cluster.ts'

const WHAT = 'looking up the subscribed topics'

/** A named topic that does not exist is left out, or with `mustExist` is an error. */
export async function findTopics(
  cluster: Cluster,
  subscription: readonly string[] | RegExp,
  mustExist: boolean,
  deadline: Deadline,
): Promise<SubscribedTopic[]> {
  if (subscription instanceof RegExp) return matchTopics(cluster, subscription, deadline)
  const { topics } = await cluster.call(
    WHAT,
    describeTopics,
    { names: subscription, brief: true },
    deadline,
  )
  return topics.flatMap((described) => {
    if ('error' in described) {
      if (described.error === 'UNKNOWN_TOPIC' && !mustExist) return []
      throw new EastGuardError(described.error, described.message)
    }
    const { name, topicId, policy } = described.topic
    return [{ name, topicId, partitions: policy.partitions }]
  })
}

async function matchTopics(
  cluster: Cluster,
  pattern: RegExp,
  deadline: Deadline,
): Promise<SubscribedTopic[]> {
  const found: SubscribedTopic[] = []
  for (let after = ''; ; ) {
    const page = await cluster.call(WHAT, listTopics, { after, limit: LIST_TOPICS_MAX }, deadline)
    for (const { name, topicId, partitions } of page.topics) {
      // Unlike `test`, `search` keeps no state in a pattern with the g flag.
      if (!isInternalTopic(name) && name.search(pattern) >= 0)
        found.push({ name, topicId, partitions })
      after = name
    }
    if (found.length > MEMBER_TOPICS_MAX)
      throw new EastGuardError(
        'GROUP_FULL',
        `${pattern} matches more than ${MEMBER_TOPICS_MAX} topics`,
      )
    if (!page.more) return found
  }
}

export function sameTopics(a: readonly SubscribedTopic[], b: readonly SubscribedTopic[]): boolean {
  return (
    a.length === b.length &&
    a.every((topic, i) => topic.topicId === b[i]?.topicId && topic.partitions === b[i].partitions)
  )
}
