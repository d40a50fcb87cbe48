// Topic policy validation. Error messages use the snake_case keys of policy-keys.ts.

import { EastGuardError } from '../../base/errors.ts'
import { BATCH_BYTES_MAX } from '../limits.ts'
import {
  ACKS,
  CLEANUP_POLICIES,
  compactionPolicy,
  IDEMPOTENCE_MODES,
  LEADER_ROTATIONS,
  MIB,
  PARTITIONS_MAX,
  RANGE_MODES,
  REPLICATION_MODES,
  TIERS,
  TIMESTAMP_TYPES,
  type TopicPolicy,
} from './policy.ts'
import {
  CLEANUP_POLICY_RULE,
  policyKeyName as name,
  REQUIRED_POLICY_PROPERTIES,
} from './policy-keys.ts'

const REPLICATION_FACTOR_MAX = 7

interface Bounds {
  readonly min: number
  readonly max: number
  /** -1, "no limit", is allowed too. */
  readonly unlimited?: boolean
}

type NumberKey = {
  [Key in keyof TopicPolicy]-?: TopicPolicy[Key] extends number | undefined ? Key : never
}[keyof TopicPolicy]

const BOUNDS: readonly (readonly [NumberKey, Bounds])[] = [
  ['partitions', { min: 1, max: PARTITIONS_MAX }],
  ['ranges', { min: 1, max: PARTITIONS_MAX }],
  ['replicationFactor', { min: 1, max: REPLICATION_FACTOR_MAX }],
  ['minInsyncReplicas', { min: 1, max: REPLICATION_FACTOR_MAX }],
  ['retentionMs', { min: 1000, max: Number.MAX_SAFE_INTEGER, unlimited: true }],
  ['retentionBytes', { min: MIB, max: Number.MAX_SAFE_INTEGER, unlimited: true }],
  ['segmentBytes', { min: 64 * 1024, max: 16 * 1024 * MIB }],
  ['segmentEntries', { min: 1, max: 100_000_000 }],
  ['segmentRecords', { min: 1, max: Number.MAX_SAFE_INTEGER }],
  ['segmentMs', { min: 1000, max: 365 * 24 * 3600 * 1000 }],
  ['maxMessageBytes', { min: 1024, max: BATCH_BYTES_MAX }],
  ['producerIdExpiryMs', { min: 1000, max: 365 * 24 * 3600 * 1000 }],
  ['splitBytesPerSecond', { min: 1024, max: Number.MAX_SAFE_INTEGER, unlimited: true }],
  ['splitWindowMs', { min: 1000, max: 24 * 3600 * 1000 }],
  ['mergeWindowMs', { min: 1000, max: Number.MAX_SAFE_INTEGER, unlimited: true }],
  ['deleteRetentionMs', { min: 0, max: Number.MAX_SAFE_INTEGER }],
  ['minCompactionLagMs', { min: 0, max: Number.MAX_SAFE_INTEGER }],
  ['maxCompactionLagMs', { min: 1, max: Number.MAX_SAFE_INTEGER, unlimited: true }],
  ['maxRanges', { min: 1, max: PARTITIONS_MAX }],
]

/** Throws INVALID_POLICY with the key, the value and what is allowed. */
export function checkPolicy(policy: TopicPolicy): void {
  const { partitions, ranges, rangeMode, replicationFactor, minInsyncReplicas } = policy
  for (const [key, bounds] of BOUNDS) {
    const value = policy[key]
    if (value === undefined && !REQUIRED_POLICY_PROPERTIES.includes(key)) continue
    if (bounds.unlimited === true && value === -1) continue
    if (
      value === undefined ||
      !Number.isSafeInteger(value) ||
      value < bounds.min ||
      value > bounds.max
    ) {
      const extra = bounds.unlimited === true ? ', or -1 for no limit' : ''
      throw invalid(policy, key, `${bounds.min} to ${bounds.max} is allowed${extra}`)
    }
  }
  if (ranges > partitions) {
    throw invalid(policy, 'ranges', `at most ${name('partitions')}, ${partitions}, is allowed`)
  }
  if (rangeMode === 'auto' && ranges !== 1) {
    throw invalid(policy, 'ranges', 'more than one range requires range_mode fixed')
  }
  if (minInsyncReplicas > replicationFactor) {
    const max = `${name('replicationFactor')}, ${replicationFactor}`
    throw invalid(policy, 'minInsyncReplicas', `at most ${max}, is allowed`)
  }
  mustBeOneOf(policy, 'acksDefault', ACKS)
  mustBeOneOf(policy, 'tier', TIERS)
  if (policy.timestampType !== undefined) mustBeOneOf(policy, 'timestampType', TIMESTAMP_TYPES)
  mustBeOneOf(policy, 'rangeMode', RANGE_MODES)
  if (policy.leaderRotation !== undefined) mustBeOneOf(policy, 'leaderRotation', LEADER_ROTATIONS)
  if (policy.replicationMode !== undefined)
    mustBeOneOf(policy, 'replicationMode', REPLICATION_MODES)
  if (policy.idempotence !== undefined) mustBeOneOf(policy, 'idempotence', IDEMPOTENCE_MODES)
  checkCompaction(policy)
}

function checkCompaction(policy: TopicPolicy): void {
  const { cleanupPolicy, minCleanableRatio, minCompactionLagMs, maxCompactionLagMs } =
    compactionPolicy(policy)
  if (!CLEANUP_POLICIES.includes(cleanupPolicy))
    throw invalid(policy, 'cleanupPolicy', CLEANUP_POLICY_RULE)
  if (!(minCleanableRatio >= 0 && minCleanableRatio <= 1))
    throw invalid(policy, 'minCleanableRatio', '0 to 1 is allowed')
  if (maxCompactionLagMs !== -1 && maxCompactionLagMs < minCompactionLagMs) {
    const min = `${name('minCompactionLagMs')}, ${minCompactionLagMs}`
    throw invalid(policy, 'maxCompactionLagMs', `at least ${min}, is needed`)
  }
}

function mustBeOneOf(
  policy: TopicPolicy,
  key: keyof TopicPolicy,
  allowed: readonly unknown[],
): void {
  if (!allowed.includes(policy[key]))
    throw invalid(policy, key, `one of ${allowed.join(', ')} is needed`)
}

function invalid(policy: TopicPolicy, key: keyof TopicPolicy, rule: string): EastGuardError {
  return new EastGuardError('INVALID_POLICY', `${name(key)} is ${String(policy[key])}; ${rule}`)
}
