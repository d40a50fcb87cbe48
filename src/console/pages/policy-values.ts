// Policy values in human units, and whether they have an effect.

import type { ApiTopic } from '../../model/http-api.ts'
import { type PolicyKey } from '../../model/topic/policy.ts'
import { refusal } from '../api.ts'
import { exactBytes, exactDuration } from '../format.ts'

/** The doc comments of the policy table by property, from scripts/bundle.mjs. */
declare const POLICY_HELP: Readonly<Record<string, string>>

export const EXAMPLES: Partial<Record<PolicyKey['type'], string>> = {
  duration: '30s, 12h or 7d',
  size: '64KiB or 10GiB',
  rate: '16MiB/s',
  ratio: '0.5',
}

export function helpOf({ property }: PolicyKey): string {
  return POLICY_HELP[property] ?? ''
}

/** In the form that the broker reads. Empty for a key that is not set and has no default. */
export function valueText(row: PolicyKey, { policy }: Pick<ApiTopic, 'policy'>): string {
  // A window without a stored mode is from before feature level 6.
  const absent = row.property === 'deduplicationMode' && hasWindow(policy) ? 'id' : row.default
  const text = policy[row.name] ?? String(absent ?? '')
  if (text === '' || 'choices' in row || row.type === 'ratio' || row.type === 'count') return text
  if (text === '-1') return row.unlimited === 'never' ? 'never' : 'unlimited'
  if (row.type === 'duration') return exactDuration(Number(text))
  return `${exactBytes(Number(text))}${row.type === 'rate' ? '/s' : ''}`
}

/** The broker would read a bare 7 as milliseconds, where a person means days. */
export function requireUnit(type: PolicyKey['type'], text: string): void {
  if (type === 'ratio' || EXAMPLES[type] === undefined || !/^\s*[1-9][\d.]*\s*$/.test(text)) return
  throw refusal(`${text.trim()} has no unit`, `write it like ${EXAMPLES[type]}`)
}

const COMPACTION_KEYS = /compaction|cleanable|^delete_retention/
const SCALING_KEYS = /^split_|^merge_|^max_ranges/

/** Why the key has no effect on this topic, if it has none. */
export function whyIdle({ name }: PolicyKey, { cleanupPolicy, policy }: ApiTopic): string | false {
  if (name.startsWith('retention_') && cleanupPolicy === 'compact')
    return 'the topic is only compacted'
  if (/^retention_(ms|bytes)/.test(name))
    return policy['retention_mode'] === 'disabled' && 'retention is disabled'
  if (name.startsWith('local_retention_')) {
    if (policy['remote_storage'] !== 'enabled') return 'remote storage is disabled'
    return cleanupPolicy !== 'delete' && 'a compacted topic keeps its local copies'
  }
  if (name === 'deduplication_mode')
    return !hasWindow(policy) && 'the topic has no deduplication window'
  if (COMPACTION_KEYS.test(name)) return cleanupPolicy === 'delete' && 'the topic is not compacted'
  return SCALING_KEYS.test(name) && policy['range_mode'] === 'fixed' && 'the ranges are fixed'
}

function hasWindow(policy: ApiTopic['policy']): boolean {
  return Number(policy['deduplication_window_ms'] ?? 0) > 0
}
