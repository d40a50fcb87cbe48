// Resolves topic names or a pattern to the topics that exist now.

import { forEachConcurrently } from '../../base/concurrently.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Deadline } from '../../base/timing.ts'
import { MEMBER_TOPICS_MAX, type SubscribedTopic } from '../../model/group/membership.ts'
import type { TopicId } from '../../model/ids.ts'
import { isInternalTopic } from '../../model/topic/name.ts'
import { checkAccess } from '../../wire/native/access.ts'
import { describeTopics } from '../../wire/native/describe-topics.ts'
import { LIST_TOPICS_MAX, listTopics } from '../../wire/native/topics.ts'
import type { Cluster } from '../network/cluster.ts'
import type { GroupSettings } from './settings.ts'

const WHAT = 'looking up the subscribed topics'
const CHECKS_IN_FLIGHT = 16

export class Subscription {
  private readonly cluster: Cluster
  private readonly settings: Pick<GroupSettings, 'group' | 'subscription'>
  /** Whether the user may read each topic that matches the pattern. */
  private verdicts = new Map<TopicId, boolean>()

  constructor(cluster: Cluster, settings: Pick<GroupSettings, 'group' | 'subscription'>) {
    this.cluster = cluster
    this.settings = settings
  }

  /** A named topic that does not exist is left out, or with `mustExist` is an error. */
  async topics(mustExist: boolean, deadline: Deadline): Promise<SubscribedTopic[]> {
    const { cluster, settings } = this
    const { subscription } = settings
    if (!(subscription instanceof RegExp))
      return namedTopics(cluster, subscription, mustExist, deadline)
    return this.readable(await matchTopics(cluster, subscription, deadline), deadline)
  }

  /** Only a refusal is checked again, so that a later grant takes effect. */
  private async readable(
    topics: readonly SubscribedTopic[],
    deadline: Deadline,
  ): Promise<SubscribedTopic[]> {
    const { cluster, verdicts } = this
    const unsure = topics.filter(({ topicId }) => verdicts.get(topicId) !== true)
    await forEachConcurrently(unsure, CHECKS_IN_FLIGHT, async ({ name, topicId }) => {
      const action = { operation: 'consume', resource: 'topic', name } as const
      const { allowed, reason } = await cluster.call(
        WHAT,
        checkAccess,
        { action, user: '' },
        deadline,
      )
      if (!allowed && !verdicts.has(topicId)) {
        const fields = { group: this.settings.group, topic: name, reason }
        cluster.ports.log.warn(
          'skipping a topic that matches the pattern, but may not be read',
          fields,
        )
      }
      verdicts.set(topicId, allowed)
    })
    this.verdicts = new Map(topics.map(({ topicId }) => [topicId, verdicts.get(topicId) === true]))
    return topics.filter(({ topicId }) => verdicts.get(topicId))
  }
}

async function namedTopics(
  cluster: Cluster,
  subscription: readonly string[],
  mustExist: boolean,
  deadline: Deadline,
): Promise<SubscribedTopic[]> {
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
