// Text form of topic policies, used by the native protocol and the CLI. Keys are the fields of
// policy.ts in snake_case; values are decimal numbers or keywords.

import { EastGuardError } from '../../base/errors.ts'
import { BASE_FEATURE_LEVEL, FEATURE_LEVEL_2, type Requirement } from '../cluster/versions.ts'
import {
  ACKS,
  CLEANUP_POLICIES,
  IDEMPOTENCE_MODES,
  LEADER_ROTATIONS,
  RANGE_MODES,
  REPLICATION_MODES,
  TIERS,
  TIMESTAMP_TYPES,
  type TopicPolicy,
} from './policy.ts'

type Reader = (key: string, text: string) => number | string

const number: Reader = (key, text) => {
  const value = Number(text)
  if (text.trim() === '' || !Number.isSafeInteger(value)) {
    throw new EastGuardError('INVALID_POLICY', `${key} is '${text}'; a whole number is needed`)
  }
  return value
}

const decimal: Reader = (key, text) => {
  if (text.trim() !== '' && Number.isFinite(Number(text))) return Number(text)
  throw new EastGuardError('INVALID_POLICY', `${key} is '${text}'; a number such as 0.5 is needed`)
}

export const CLEANUP_POLICY_RULE = "'delete', 'compact' or 'compact,delete' is needed"

/** Accepts the list in any order, with spaces. Undefined if it is invalid. */
export function parseCleanupPolicy(text: string): TopicPolicy['cleanupPolicy'] {
  const items = new Set(text.split(',').map((item) => item.trim().toLowerCase()))
  const sorted = [...items].sort().join()
  return CLEANUP_POLICIES.find((policy) => policy === sorted)
}

const cleanup: Reader = (key, text) => {
  const policy = parseCleanupPolicy(text)
  if (policy !== undefined) return policy
  throw new EastGuardError('INVALID_POLICY', `${key} is '${text}'; ${CLEANUP_POLICY_RULE}`)
}

function word(allowed: readonly string[]): Reader {
  return (key, text) => {
    if (allowed.includes(text)) return text
    throw new EastGuardError(
      'INVALID_POLICY',
      `${key} is '${text}'; one of ${allowed.join(', ')} is needed`,
    )
  }
}

type Key = readonly [property: keyof TopicPolicy, read: Reader, level: number]

/** The keys of release 0.1.0. A new key belongs in KEYS, with its feature level. */
const BASE_KEYS: readonly (readonly [string, readonly [keyof TopicPolicy, Reader]])[] = [
  ['partitions', ['partitions', number]],
  ['range_mode', ['rangeMode', word(RANGE_MODES)]],
  ['ranges', ['ranges', number]],
  ['replication_factor', ['replicationFactor', number]],
  ['min_insync_replicas', ['minInsyncReplicas', number]],
  ['acks_default', ['acksDefault', word(ACKS)]],
  ['retention_ms', ['retentionMs', number]],
  ['retention_bytes', ['retentionBytes', number]],
  ['segment_bytes', ['segmentBytes', number]],
  ['segment_entries', ['segmentEntries', number]],
  ['segment_ms', ['segmentMs', number]],
  ['max_message_bytes', ['maxMessageBytes', number]],
  ['tier', ['tier', word(TIERS)]],
  ['producer_id_expiry_ms', ['producerIdExpiryMs', number]],
  ['split_bytes_per_second', ['splitBytesPerSecond', number]],
  ['split_window_ms', ['splitWindowMs', number]],
  ['merge_window_ms', ['mergeWindowMs', number]],
  ['max_ranges', ['maxRanges', number]],
  ['timestamp_type', ['timestampType', word(TIMESTAMP_TYPES)]],
  ['leader_rotation', ['leaderRotation', word(LEADER_ROTATIONS)]],
  ['segment_records', ['segmentRecords', number]],
  ['replication_mode', ['replicationMode', word(REPLICATION_MODES)]],
  ['idempotence', ['idempotence', word(IDEMPOTENCE_MODES)]],
  ['cleanup_policy', ['cleanupPolicy', cleanup]],
  ['delete_retention_ms', ['deleteRetentionMs', number]],
  ['min_compaction_lag_ms', ['minCompactionLagMs', number]],
  ['min_cleanable_ratio', ['minCleanableRatio', decimal]],
]

/** By snake_case name. */
const KEYS: ReadonlyMap<string, Key> = new Map<string, Key>([
  ...BASE_KEYS.map(([name, key]) => [name, [...key, BASE_FEATURE_LEVEL]] as const),
  ['max_compaction_lag_ms', ['maxCompactionLagMs', number, FEATURE_LEVEL_2]],
])

const NAMES: ReadonlyMap<keyof TopicPolicy, string> = new Map(
  [...KEYS].map(([name, [key]]) => [key, name]),
)

/** The snake_case name of a policy property. */
export function policyKeyName(key: keyof TopicPolicy): string {
  return NAMES.get(key) ?? key
}

/** The camelCase property names. */
export const POLICY_PROPERTIES: readonly (keyof TopicPolicy)[] = [...NAMES.keys()]

export const POLICY_KEYS: readonly string[] = [...KEYS.keys()]

/** Every policy has the keys up to `tier`. The others are optional. */
export const REQUIRED_POLICY_PROPERTIES: readonly (keyof TopicPolicy)[] = POLICY_PROPERTIES.slice(
  0,
  POLICY_PROPERTIES.indexOf('tier') + 1,
)

export function isCompletePolicy(policy: Partial<TopicPolicy>): policy is TopicPolicy {
  return REQUIRED_POLICY_PROPERTIES.every((key) => policy[key] !== undefined)
}

/** Parses key-value pairs. Throws INVALID_POLICY for an unknown key or an invalid value. */
export function parsePolicy(texts: Iterable<readonly [string, string]>): Partial<TopicPolicy> {
  const policy: Record<string, number | string> = {}
  for (const [name, text] of texts) {
    const known = KEYS.get(name)
    if (known === undefined) {
      throw new EastGuardError('INVALID_POLICY', `there is no policy key '${name}'`, {
        hint: `the keys are ${POLICY_KEYS.join(', ')}`,
      })
    }
    policy[known[0]] = known[1](name, text)
  }
  return policy as Partial<TopicPolicy>
}

/** Formats a policy as key-value pairs in a fixed order. */
export function policyTexts(policy: Partial<TopicPolicy>): readonly (readonly [string, string])[] {
  const texts: (readonly [string, string])[] = []
  for (const [name, [key]] of KEYS) {
    const value = policy[key]
    if (value !== undefined) texts.push([name, String(value)])
  }
  return texts
}

/** The key with the highest feature level among those that are set. */
export function policyRequirement(policy: Partial<TopicPolicy>): Requirement {
  let highest: Requirement = { feature: 'the policy', level: BASE_FEATURE_LEVEL }
  for (const [feature, [key, , level]] of KEYS) {
    if (level > highest.level && policy[key] !== undefined) highest = { feature, level }
  }
  return highest
}
