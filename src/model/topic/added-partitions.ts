// The topics that lose records, or give wrong results, when partitions are added.

import { EastGuardError } from '../../base/errors.ts'
import type { TopicView } from './metadata.ts'
import { hasOwnRanges, isCompacted, OWN_RANGE_PARTITIONS_MAX, retentionLimits } from './policy.ts'

type Topic = Pick<TopicView, 'name' | 'policy'>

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
