// Kafka's retention.bytes is a limit per partition. Retention drops whole segments, which hold all
// partitions of a range, so the limit needs a range per partition and `retention_scope=range`.

import { EastGuardError } from '../../../base/errors.ts'
import {
  hasOwnRanges,
  OWN_RANGE_PARTITIONS_MAX,
  POLICY_TABLE,
  retentionLimits,
  type TopicPolicy,
} from '../../../model/topic/policy.ts'
import {
  alteredPolicy,
  type StoredChanges,
  type StoredPolicy,
} from '../../../model/topic/stored-policy.ts'
import type { KafkaClientSession } from '../handler.ts'
import { defaultsFor } from '../topic-configs.ts'
import { impliedValue, topicText } from './describe.ts'
import { TOPIC_CONFIGS, type TopicConfig } from './table.ts'

const NAME = POLICY_TABLE.retentionBytes.kafka

function setsLimit({ kafkaConfigs, retentionBytes = -1 }: StoredChanges): boolean {
  // Some programs write Long.MAX_VALUE for no limit.
  const isLimit = retentionBytes >= 0 && retentionBytes < Number.MAX_SAFE_INTEGER
  return isLimit && kafkaConfigs?.[NAME] !== undefined
}

function tooManyPartitions(partitions: number): EastGuardError {
  // The remedy is in the message, because Kafka clients get no hint.
  const message = `${NAME} is a limit per partition, which works for at most ${OWN_RANGE_PARTITIONS_MAX} partitions, not ${partitions}; use fewer, or let the whole topic share one limit with eg-cli's retention_bytes`
  return new EastGuardError('INVALID_POLICY', message)
}

/** The ranges that a new topic needs for these configs. Throws INVALID_POLICY if they are too many. */
export function rangesFor(configs: StoredChanges, partitions: number): Partial<TopicPolicy> {
  if (!setsLimit(configs) || configs.cleanupPolicy === 'compact') return {}
  if (partitions <= OWN_RANGE_PARTITIONS_MAX) return { rangeMode: 'fixed', ranges: partitions }
  if (configs.retentionMode === 'disabled') return {}
  throw tooManyPartitions(partitions)
}

/**
 * Whether the changes put a new limit into effect on a topic whose partitions share ranges. Tools
 * write back the configs that they have read, which must not convert a topic after an upgrade.
 * Throws INVALID_POLICY if the topic has too many partitions for a new limit.
 */
export function needsOwnRanges(
  session: KafkaClientSession,
  changes: StoredChanges,
  before: StoredPolicy,
): boolean {
  if (hasOwnRanges(before)) return false
  const after = alteredPolicy(before, changes)
  if (!setsLimit(after)) return false
  const config = TOPIC_CONFIGS.get(NAME) as TopicConfig
  const limitOf = (policy: StoredPolicy): string | undefined => {
    const text = topicText(config, policy, defaultsFor(session, policy))
    const hasEffect = text !== undefined && retentionLimits(policy).retentionBytes >= 0
    return hasEffect ? config.type.normalize(text) : undefined
  }
  const limit = limitOf(after)
  if (limit === undefined || limit === limitOf(before)) return false
  if (before.partitions <= OWN_RANGE_PARTITIONS_MAX) return true
  // The value that is described may be the broker's default.
  if (retentionLimits(before).retentionBytes >= 0 && limit === impliedValue(config, before))
    return false
  throw tooManyPartitions(before.partitions)
}

/** Adds the scope that the changes imply for a topic with this policy. */
export function withRetentionScope(changes: StoredChanges, policy: TopicPolicy): StoredChanges {
  if (setsLimit(changes) && hasOwnRanges(policy)) return { ...changes, retentionScope: 'range' }
  // The broker's default is a limit for the whole topic. Without one the scope stays, so that added
  // partitions still get their own ranges.
  const { deletedKafkaConfigs = [], retentionBytes = -1 } = changes
  return deletedKafkaConfigs.includes(NAME) && retentionBytes >= 0
    ? { ...changes, retentionScope: 'topic' }
    : changes
}
