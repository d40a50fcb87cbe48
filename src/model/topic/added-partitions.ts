// The ranges that added partitions form, and the topics that would lose records or give wrong results.

import { EastGuardError } from '../../base/errors.ts'
import type { TopicView } from './metadata.ts'
import {
  hasOwnRanges,
  isCompacted,
  OWN_RANGE_PARTITIONS_MAX,
  retentionLimits,
  type TopicPolicy,
} from './policy.ts'

type Topic = Pick<TopicView, 'name' | 'policy'>

/** The number of partitions in each of the ranges that are added. */
export function addedRangeWidths(
  { partitions, retentionScope }: Pick<TopicPolicy, 'partitions' | 'retentionScope'>,
  total: number,
): number[] {
  const ownBelow = retentionScope === 'range' ? OWN_RANGE_PARTITIONS_MAX : 0
  const own = Math.max(0, Math.min(total, ownBelow) - partitions)
  const rest = total - partitions - own
  return [...Array.from({ length: own }, () => 1), ...(rest > 0 ? [rest] : [])]
}

/** Compaction works within a partition. `option` is how the caller's interface overrides this. */
export function checkKeysMayMove({ name, policy }: Topic, total: number, option: string): void {
  if (total <= policy.partitions || !isCompacted(policy)) return
  const message = `the topic '${name}' is compacted, and more partitions would move its keys: their old values would stay for good, even after a deletion, and tables would show them`
  throw new EastGuardError('INVALID_POLICY', message, {
    hint: `split a range for more throughput, or copy the records to a new topic. If the topic is empty or its producers choose the partitions, add ${option}`,
  })
}

export function checkLimitStaysPerPartition({ name, policy }: Topic, total: number): void {
  const isPerPartition =
    policy.retentionScope === 'range' &&
    hasOwnRanges(policy) &&
    retentionLimits(policy).retentionBytes >= 0
  if (!isPerPartition || total <= Math.max(OWN_RANGE_PARTITIONS_MAX, policy.partitions + 1)) return
  // The remedy is in the message, because Kafka clients get no hint.
  const message = `the topic '${name}' has a size limit per partition, which works for at most ${OWN_RANGE_PARTITIONS_MAX} partitions; first remove the limit, or let the partitions share it with retention_scope=topic`
  throw new EastGuardError('INVALID_POLICY', message)
}
