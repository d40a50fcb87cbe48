// Values for each row of the policy table, so that tests cover a new row without being edited.

import { POLICY_DEFAULTS, type PolicyKey, type TopicPolicy } from '../../src/model/topic/policy.ts'

export type Value = number | string

/** The ends of the row's range, or all its choices. */
export function allowedValues(row: PolicyKey): readonly Value[] {
  if ('choices' in row) return row.choices
  if (row.type === 'ratio') return [0, 0.25, 1]
  return [row.min, row.max ?? Number.MAX_SAFE_INTEGER, ...(row.unlimited ? [-1] : [])]
}

/** The nearest values that are not allowed. */
export function refusedValues(row: PolicyKey): readonly Value[] {
  if ('choices' in row) return ['other']
  if (row.type === 'ratio') return [-0.01, 1.01]
  const outside = [row.min - 1, row.min + 0.5, (row.max ?? Number.MAX_SAFE_INTEGER) + 1, -2]
  return row.unlimited ? outside.filter((value) => value !== -1) : [...outside, -1]
}

/** A policy with the value, whose other keys satisfy the rules between keys. */
export function policyWith({ property }: PolicyKey, value: Value): TopicPolicy {
  return {
    ...POLICY_DEFAULTS,
    replicationFactor: 7,
    minInsyncReplicas: 1,
    ...(property === 'retentionScope' && { rangeMode: 'fixed' }),
    ...(property === 'ranges' && { partitions: 100_000, rangeMode: 'fixed' }),
    [property]: value,
  }
}
