// Kafka's topic configs, as the handlers need them. The rules are in configs/.

import { hasCode } from '../../base/has-code.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { StoredPolicy } from '../../model/topic/stored-policy.ts'
import { describeTopic } from './configs/describe.ts'
import { changesOf } from './configs/edit.ts'
import type { KafkaClientSession } from './handler.ts'

export const RESOURCE_TYPE = { TOPIC: 2, BROKER: 4, GROUP: 32 } as const

/** The policy that a topic of this shape has when no config is set. */
export function defaultsFor(
  { broker, context }: KafkaClientSession,
  { partitions, replicationFactor }: TopicPolicy,
): TopicPolicy {
  try {
    return broker.topics.resolvePolicy(context, { partitions, replicationFactor })
  } catch (error) {
    if (!hasCode(error, 'NOT_ENOUGH_BROKERS')) throw error
    // The cluster has shrunk since the topic was created.
    return { ...broker.topics.resolvePolicy(context, { partitions }), replicationFactor }
  }
}

/** The configs of a new topic. The last value of a repeated name counts, and null is the default. Throws INVALID_POLICY. */
export function parseConfigs(
  configs: readonly { readonly name: string; readonly value: string | null }[],
  current: TopicPolicy,
  defaults: TopicPolicy,
): Partial<StoredPolicy> {
  const values = new Map(configs.map(({ name, value }) => [name, value]))
  const edits = Array.from(values, ([name, value]) =>
    value === null
      ? ({ operation: 'delete', name } as const)
      : ({ operation: 'set', name, value } as const),
  )
  return changesOf(edits, current, defaults)
}

/** For the CreateTopics response, in which Kafka returns each given value as it was written. */
export function formatConfigs(
  policy: StoredPolicy,
  defaults: TopicPolicy,
): { name: string; value: string; configSource: number }[] {
  return describeTopic(policy, defaults).map(({ name, value, configSource }) => ({
    name,
    value: policy.kafkaConfigs?.[name] ?? value,
    configSource,
  }))
}
