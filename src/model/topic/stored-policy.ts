// The policy as brokers store it: with the text of each topic config that a Kafka client has set.
// Only the policy keys have an effect. The texts let the Kafka listener describe a topic as it was
// configured, which tools such as Terraform and MirrorMaker compare with what they want.
//
// A text stays only while it is true. A change of its policy key by other means removes it.

import { utf8 } from '../../base/bytes.ts'
import { POLICY_ROWS, POLICY_TABLE, type TopicPolicy, withChanges } from './policy.ts'

/** Room for both lists of throttled replicas at Kafka's limit of 32,767 bytes each. */
const KAFKA_CONFIG_BYTES_MAX = 72 * 1024
const MIN_INSYNC = POLICY_TABLE.minInsyncReplicas.kafka

export type KafkaConfigs = Readonly<Record<string, string>>

export interface StoredPolicy extends TopicPolicy {
  /** By Kafka's name. Absent if there are none. */
  readonly kafkaConfigs?: KafkaConfigs
}

export interface StoredChanges extends Partial<StoredPolicy> {
  /** The names of the texts to remove. Texts that a change does not name stay. */
  readonly deletedKafkaConfigs?: readonly string[]
}

/** A batch starts with its offset and its length. */
const BATCH_PREFIX_BYTES = 12

/**
 * The largest batch that a topic accepts. Kafka's default limit is 1 MiB after a batch's prefix, so
 * ours admits the prefix too, unless a Kafka client has asked for exactly 1 MiB.
 */
export function batchBytesMax({ maxMessageBytes, kafkaConfigs }: StoredPolicy): number {
  const row = POLICY_TABLE.maxMessageBytes
  const isDefault = maxMessageBytes === row.default && kafkaConfigs?.[row.kafka] === undefined
  return isDefault ? maxMessageBytes + BATCH_PREFIX_BYTES : maxMessageBytes
}

/** Leaves only the policy keys. */
export function withoutKafkaConfigs<Policy extends StoredChanges>(
  policy: Policy,
): Omit<Policy, 'kafkaConfigs' | 'deletedKafkaConfigs'> {
  const { kafkaConfigs: _set, deletedKafkaConfigs: _deleted, ...keys } = policy
  return keys
}

/** The result of an AlterTopic. */
export function alteredPolicy(before: StoredPolicy, changes: StoredChanges): StoredPolicy {
  const keys = withoutKafkaConfigs(changes)
  const after = withChanges(before, {
    ...raisedMinInsync(before, keys),
    ...stillLowered(before, changes),
    ...keys,
  })
  const removed = [...outdatedConfigs(before, after), ...(changes.deletedKafkaConfigs ?? [])]
  return withKafkaConfigs(after, removed, changes.kafkaConfigs)
}

/** A value that somebody has chosen no longer rises to its default. */
function stillLowered(
  { loweredDefaults = 'none' }: StoredPolicy,
  changes: StoredChanges,
): StoredChanges {
  if (loweredDefaults === 'none') return {}
  if (changes.replicationFactor !== undefined) return { loweredDefaults: 'none' }
  const isReset = changes.deletedKafkaConfigs?.includes('min.insync.replicas') === true
  return changes.minInsyncReplicas === undefined || isReset ? {} : { loweredDefaults: 'replicas' }
}

export function withKafkaConfigs(
  policy: StoredPolicy,
  removed: readonly string[],
  added: KafkaConfigs = {},
): StoredPolicy {
  const kept = Object.entries(policy.kafkaConfigs ?? {}).filter(([name]) => !removed.includes(name))
  const kafkaConfigs = { ...Object.fromEntries(kept), ...added }
  const keys = withoutKafkaConfigs(policy)
  return Object.keys(kafkaConfigs).length === 0 ? keys : { ...keys, kafkaConfigs }
}

export function isSamePolicy(a: StoredPolicy, b: StoredPolicy): boolean {
  const texts = Object.entries(a.kafkaConfigs ?? {})
  return (
    POLICY_ROWS.every(({ property }) => a[property] === b[property]) &&
    texts.length === Object.keys(b.kafkaConfigs ?? {}).length &&
    texts.every(([name, text]) => b.kafkaConfigs?.[name] === text)
  )
}

export function kafkaConfigsFault({ kafkaConfigs = {} }: StoredPolicy): string | undefined {
  const bytes = utf8(Object.entries(kafkaConfigs).flat().join('')).length
  return bytes > KAFKA_CONFIG_BYTES_MAX
    ? `the topic's Kafka configs would take ${bytes} bytes; at most ${KAFKA_CONFIG_BYTES_MAX} are allowed`
    : undefined
}

/** As in Kafka, `min.insync.replicas` may exceed the replication factor, which then caps it. */
function cappedMinInsync({ kafkaConfigs }: StoredPolicy, replicationFactor: number): number {
  return Math.min(Number(kafkaConfigs?.[MIN_INSYNC]), replicationFactor)
}

function raisedMinInsync(
  before: StoredPolicy,
  { replicationFactor = before.replicationFactor }: Partial<TopicPolicy>,
): Partial<TopicPolicy> {
  const minInsyncReplicas = cappedMinInsync(before, replicationFactor)
  return minInsyncReplicas > before.minInsyncReplicas ? { minInsyncReplicas } : {}
}

function outdatedConfigs(before: StoredPolicy, after: TopicPolicy): string[] {
  return POLICY_ROWS.flatMap(({ property, kafka, default: absent }) => {
    const isOutdated =
      kafka === MIN_INSYNC
        ? after.minInsyncReplicas !== cappedMinInsync(before, after.replicationFactor)
        : (before[property] ?? absent) !== (after[property] ?? absent)
    const name = property === 'retentionMode' ? POLICY_TABLE.cleanupPolicy.kafka : kafka
    return isOutdated ? (name ?? []) : []
  })
}
