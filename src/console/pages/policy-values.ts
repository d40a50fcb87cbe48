// Policy values in human units, and whether they have an effect.

import type { ApiTopic } from '../../model/http-api.ts'
import { POLICY_ROWS, type PolicyKey } from '../../model/topic/policy.ts'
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

function shortensRetention({ retention: was }: ApiTopic, { retention: is }: ApiTopic): boolean {
  const shrinks = (old: number, next: number): boolean => next >= 0 && (old < 0 || next < old)
  return shrinks(was.ms, is.ms) || shrinks(was.bytes, is.bytes)
}

function startsCompaction(before: ApiTopic, after: ApiTopic): boolean {
  return before.cleanupPolicy === 'delete' && after.cleanupPolicy !== 'delete'
}

/** Whether the change has a loss that an undo window delays. */
export function removesRecords(before: ApiTopic, after: ApiTopic): boolean {
  return shortensRetention(before, after) || startsCompaction(before, after)
}

/** Warnings about data that a change of the policy can lose. */
export function lossesOf(before: ApiTopic, after: ApiTopic): string[] {
  const falls = (key: string): boolean => {
    const fallback = POLICY_ROWS.find(({ name }) => name === key)?.default
    return Number(after.policy[key] ?? fallback) < Number(before.policy[key] ?? fallback)
  }
  const isCompacted = after.cleanupPolicy !== 'delete'
  const losses = [
    shortensRetention(before, after) &&
      'Retention becomes shorter. Records beyond the new limit will be deleted.',
    startsCompaction(before, after) &&
      'Compaction will delete all but the newest record of each key, and records without a key will be refused.',
    isCompacted &&
      falls('min_compaction_lag_ms') &&
      'Compaction will delete overwritten records that this limit has kept so far.',
    isCompacted &&
      falls('delete_retention_ms') &&
      'Tombstones will be removed sooner, so a slow consumer may miss a deletion.',
    before.policy['acks_default'] === 'all' &&
      after.policy['acks_default'] !== 'all' &&
      'Producers that do not set acks can lose acknowledged records when a leader fails.',
    falls('deduplication_window_ms') &&
      (!hasWindow(after.policy)
        ? 'Records with a deduplication id or an Idempotency-Key will be refused.'
        : 'New ids will be forgotten sooner, so a late retry may be stored again.'),
    before.policy['deduplication_mode'] !== 'id' &&
      after.policy['deduplication_mode'] === 'id' &&
      'Only ids will be compared, so a record that shares its id with another key or value can be dropped.',
    (falls('replication_factor') || falls('min_insync_replicas')) &&
      'Records will have fewer copies.',
    before.tier === 'critical' &&
      after.tier !== 'critical' &&
      'Wildcard grants will allow writing to, changing and deleting this topic.',
  ]
  return losses.filter((loss) => loss !== false)
}
