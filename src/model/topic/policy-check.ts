// Topic policy validation: each value against its row, then the rules between keys.

import { EastGuardError } from '../../base/errors.ts'
import { compactionPolicy, POLICY_ROWS, type PolicyKey, type TopicPolicy } from './policy.ts'
import { choicesText, policyKeyName } from './policy-keys.ts'
import type { PolicyRow } from './policy-row.ts'
import { kafkaConfigsFault, type StoredPolicy } from './stored-policy.ts'

/** Throws INVALID_POLICY with the key, the value and what is allowed. */
export function checkPolicy(policy: StoredPolicy): void {
  for (const row of POLICY_ROWS) {
    const value = policy[row.property]
    if (value === undefined && !row.required) continue
    checkPolicyValue(row, value)
  }
  checkCombination(policy)
  const fault = kafkaConfigsFault(policy)
  if (fault !== undefined) throw new EastGuardError('INVALID_POLICY', fault)
}

export function checkPolicyValue(row: PolicyKey, value: number | string | undefined): void {
  const rule = brokenRule(row, value)
  if (rule !== undefined) throw invalid({ [row.property]: value }, row.property, rule)
}

function brokenRule(row: PolicyRow, value: number | string | undefined): string | undefined {
  if ('choices' in row)
    return row.choices.some((choice) => choice === value)
      ? undefined
      : `${choicesText(row)} is needed`
  const number = typeof value === 'number' ? value : Number.NaN
  if (row.type === 'ratio') return number >= 0 && number <= 1 ? undefined : '0 to 1 is allowed'
  const { min, max = Number.MAX_SAFE_INTEGER, unlimited } = row
  if (unlimited && number === -1) return undefined
  if (Number.isSafeInteger(number) && number >= min && number <= max) return undefined
  return `${min} to ${max} is allowed${unlimited ? ', or -1 for no limit' : ''}`
}

function checkCombination(policy: TopicPolicy): void {
  const { partitions, ranges, rangeMode, replicationFactor, minInsyncReplicas } = policy
  if (ranges > partitions)
    throw invalid(policy, 'ranges', `at most partitions, ${partitions}, is allowed`)
  if (rangeMode === 'auto' && ranges !== 1)
    throw invalid(policy, 'ranges', 'more than one range requires range_mode fixed')
  // A merge would let one partition use up the share of another.
  if (rangeMode === 'auto' && policy.retentionScope === 'range')
    throw invalid(policy, 'retentionScope', 'that requires a topic created with range_mode fixed')
  if (minInsyncReplicas > replicationFactor) {
    const rule = `at most replication_factor, ${replicationFactor}, is allowed`
    throw invalid(policy, 'minInsyncReplicas', rule)
  }
  const { minCompactionLagMs, maxCompactionLagMs } = compactionPolicy(policy)
  if (maxCompactionLagMs !== -1 && maxCompactionLagMs < minCompactionLagMs) {
    const rule = `at least min_compaction_lag_ms, ${minCompactionLagMs}, is needed`
    throw invalid(policy, 'maxCompactionLagMs', rule)
  }
}

function invalid(
  policy: Partial<TopicPolicy>,
  key: keyof TopicPolicy,
  rule: string,
): EastGuardError {
  const message = `${policyKeyName(key)} is ${String(policy[key])}; ${rule}`
  return new EastGuardError('INVALID_POLICY', message)
}
