// Kafka's size limits in `--config`. They are per partition, and the policy's are per topic.

import type { PolicyChanges } from '../../client/api.ts'
import {
  hasOwnRanges,
  OWN_RANGE_PARTITIONS_MAX,
  POLICY_ROWS,
  type PolicyKey,
  type TopicPolicy,
} from '../../model/topic/policy.ts'
import { UsageError } from '../failure.ts'
import { policyOf } from './policy.ts'

const PER_PARTITION = POLICY_ROWS.filter(
  (row) => 'kafkaValue' in row && row.kafkaValue === 'per partition',
)

/** Parses the settings of a new topic, which gets a range per partition for Kafka's limit. */
export function policyOfNewTopic(
  settings: readonly string[],
  { partitions, ranges, mode }: { partitions?: number; ranges?: number; mode?: string },
): PolicyChanges {
  return withLimits(settings, (row, bytes) => {
    if (partitions === undefined) throw refusal(row, 'it needs --partitions')
    if (row.property !== 'retentionBytes' || partitions === 1) return scaled(row, bytes, partitions)
    if (partitions > OWN_RANGE_PARTITIONS_MAX)
      throw refusal(row, `it works for at most ${OWN_RANGE_PARTITIONS_MAX} partitions`)
    if (mode === 'auto' || (ranges ?? partitions) !== partitions)
      throw refusal(row, 'it needs a range for each, so leave out --mode and --ranges')
    return { ...scaled(row, bytes, partitions), retentionScope: 'range' }
  })
}

/** Parses changes to a topic with this policy. */
export function changesOfTopic(settings: readonly string[], policy: TopicPolicy): PolicyChanges {
  const { partitions } = policy
  return withLimits(settings, (row, bytes) => {
    const current = Number(policy[row.property] ?? -1)
    if (current >= 0 && bytes === Math.ceil(current / partitions))
      return { [row.property]: current }
    if (row.property !== 'retentionBytes') return scaled(row, bytes, partitions)
    if (hasOwnRanges(policy)) return { ...scaled(row, bytes, partitions), retentionScope: 'range' }
    if (bytes === current || partitions === 1) return { retentionBytes: bytes }
    const remedy =
      partitions > OWN_RANGE_PARTITIONS_MAX
        ? ''
        : '; set it with kafka-configs.sh, which separates them'
    throw refusal(row, `the partitions of this topic share ranges${remedy}`)
  })
}

function withLimits(
  settings: readonly string[],
  convert: (row: PolicyKey, bytes: number) => PolicyChanges,
): PolicyChanges {
  let changes: PolicyChanges = {}
  for (const setting of settings) {
    const parsed = policyOf([setting])
    const name = setting.slice(0, setting.indexOf('=')).trim().toLowerCase()
    const row = PER_PARTITION.find(({ kafka }) => kafka === name)
    const bytes = row === undefined ? -1 : Number(Object.values(parsed)[0])
    const isLimit = row !== undefined && bytes >= 0 && bytes < Number.MAX_SAFE_INTEGER
    changes = { ...changes, ...(isLimit ? convert(row, bytes) : parsed) }
  }
  return changes
}

function scaled({ property }: PolicyKey, bytes: number, partitions: number): PolicyChanges {
  return { [property]: Math.min(bytes * partitions, Number.MAX_SAFE_INTEGER) }
}

function refusal({ kafka, name }: PolicyKey, reason: string): UsageError {
  return new UsageError(
    `--config ${kafka} is Kafka's limit for each partition: ${reason}. For one limit that the whole topic shares, set ${name}`,
  )
}
