// The ways in which a new policy protects a topic's records less than its old one.

import {
  compactionPolicy,
  isCompacted,
  retentionLimits,
  type TopicPolicy,
} from '../topic/policy.ts'
import { keepingBoth } from '../topic/removal.ts'

/** Those that remove stored records come first. */
export function risksOf(before: TopicPolicy, after: TopicPolicy): string[] {
  return [...removalRisks(before, after), ...writeRisks(before, after)]
}

function removalRisks(before: TopicPolicy, after: TopicPolicy): string[] {
  const [kept, limits] = [keepingBoth(before, after), retentionLimits(after)]
  const [old, next] = [compactionPolicy(before), compactionPolicy(after)]
  return [
    (kept.retentionMs !== limits.retentionMs || kept.retentionBytes !== limits.retentionBytes) &&
      'Retention becomes shorter. Records beyond the new limit will be deleted.',
    isCompacted(after) &&
      !isCompacted(before) &&
      'Compaction will delete all but the newest record of each key, and records without a key will be refused.',
    isCompacted(after) &&
      next.minCompactionLagMs < old.minCompactionLagMs &&
      'Compaction will delete overwritten records that this limit has kept so far.',
    isCompacted(after) &&
      next.deleteRetentionMs < old.deleteRetentionMs &&
      'Tombstones will be removed sooner, so a slow consumer may miss a deletion.',
  ].filter((risk) => risk !== false)
}

/** The risks to records that are written later. */
export function writeRisks(before: TopicPolicy, after: TopicPolicy): string[] {
  const falls = (
    key: 'deduplicationWindowMs' | 'replicationFactor' | 'minInsyncReplicas',
  ): boolean => (after[key] ?? 0) < (before[key] ?? 0)
  return [
    before.acksDefault === 'all' &&
      after.acksDefault !== 'all' &&
      'Producers that do not set acks can lose acknowledged records when a leader fails.',
    falls('deduplicationWindowMs') &&
      ((after.deduplicationWindowMs ?? 0) === 0
        ? 'Records with a deduplication id or an Idempotency-Key will be refused.'
        : 'New ids will be forgotten sooner, so a late retry may be stored again.'),
    before.deduplicationMode !== 'id' &&
      after.deduplicationMode === 'id' &&
      'Only ids will be compared, so a record that shares its id with another key or value can be dropped.',
    (falls('replicationFactor') || falls('minInsyncReplicas')) && 'Records will have fewer copies.',
    before.tier === 'critical' &&
      after.tier !== 'critical' &&
      'Wildcard grants will allow writing to, changing and deleting this topic.',
  ].filter((risk) => risk !== false)
}
