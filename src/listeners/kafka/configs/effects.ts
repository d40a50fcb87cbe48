// How a Kafka topic config maps to policy keys and back. Where a key's bounds are narrower than
// Kafka's, a value outside them takes the nearest bound.

import { POLICY_ROWS, type PolicyKey, type TopicPolicy } from '../../../model/topic/policy.ts'
import type { ChoiceRow, IntegerRow } from '../../../model/topic/policy-row.ts'
import { batchBytesMax } from '../../../model/topic/stored-policy.ts'

export interface Effect {
  /** The value of the config that corresponds to the policy. */
  read(policy: TopicPolicy): string
  /** The changes that put a normalised value into effect. */
  write(value: string, policy: TopicPolicy): Partial<TopicPolicy>
}

/** The effect of the config that a policy row names. `unlimited` is Kafka's value for no limit. */
export function effectOf(name: string, unlimited: string): Effect | undefined {
  const row = POLICY_ROWS.find(({ kafka }) => kafka === name)
  if (row === undefined) return undefined
  if (row.property === 'cleanupPolicy') return CLEANUP
  if ('choices' in row) return choice(row)
  return row.type === 'ratio' ? ratio(row) : integer(row, unlimited)
}

function integer(row: PolicyKey & IntegerRow, unlimited: string): Effect {
  const { property, kafkaValue, min, max = Number.MAX_SAFE_INTEGER } = row
  const perPartition = kafkaValue === 'per partition'
  const maxIsUnlimited = kafkaValue === 'max is unlimited'
  return {
    read(policy) {
      if (property === 'maxMessageBytes') return String(batchBytesMax(policy))
      const value = Number(policy[property] ?? row.default)
      if (value === -1 && row.kafkaNoLimit !== undefined) return String(row.kafkaNoLimit)
      if (maxIsUnlimited && (value === -1 || value > Number(unlimited))) return unlimited
      return String(perPartition && value > 0 ? Math.ceil(value / policy.partitions) : value)
    },
    write(text, { partitions, replicationFactor }) {
      const value = Number(text) * (perPartition ? partitions : 1)
      if (value < 0 || (maxIsUnlimited && (text === unlimited || value > max)))
        return { [property]: -1 }
      const highest = property === 'minInsyncReplicas' ? replicationFactor : max
      return { [property]: Math.max(min, Math.min(value, highest)) }
    },
  }
}

function ratio({ property, default: absent }: PolicyKey): Effect {
  return {
    read: (policy) => String(policy[property] ?? absent),
    // No dirty ratio reaches NaN.
    write: (text) => ({ [property]: text === 'NaN' ? 1 : Math.abs(Number(text)) }),
  }
}

function choice(row: PolicyKey & ChoiceRow): Effect {
  const { property, choices, kafkaChoices = choices } = row
  return {
    read: (policy) => kafkaChoices[choices.indexOf(String(policy[property] ?? row.default))] ?? '',
    write: (text) => ({ [property]: choices[kafkaChoices.indexOf(text)] }),
  }
}

/** The empty list, which keeps every record, is `delete` with retention disabled. */
const CLEANUP: Effect = {
  read({ cleanupPolicy = 'delete', retentionMode }) {
    if (retentionMode !== 'disabled') return cleanupPolicy
    return cleanupPolicy === 'delete' ? '' : 'compact'
  },
  write(text) {
    const retentionMode = text === '' ? 'disabled' : 'enabled'
    if (!text.includes('compact')) return { cleanupPolicy: 'delete', retentionMode }
    return { cleanupPolicy: text === 'compact' ? 'compact' : 'compact,delete', retentionMode }
  },
}
