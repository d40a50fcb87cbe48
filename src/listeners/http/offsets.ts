// Offset lookups for several partitions of a topic.

import { EastGuardError } from '../../base/errors.ts'
import type { OffsetQuery } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import type { Call } from './route.ts'

export function checkPartition({ name, policy }: TopicView, partition: number): number {
  if (partition < policy.partitions) return partition
  const message = `topic '${name}' has partitions 0 to ${policy.partitions - 1}, not ${partition}`
  throw new EastGuardError('UNKNOWN_PARTITION', message)
}

/** The given partition, or all of them. */
export function partitionsOf(topic: TopicView, only?: number): number[] {
  if (only !== undefined) return [checkPartition(topic, only)]
  return Array.from({ length: topic.policy.partitions }, (_, partition) => partition)
}

/** Maps each partition to its offset. Rejects if any lookup fails. */
export async function offsetsAt(
  { api, context }: Call,
  { topicId }: TopicView,
  partitions: readonly number[],
  at: OffsetQuery['at'],
): Promise<Map<number, number>> {
  const queries = partitions.map((partition) => ({ topicId, partition, at }))
  const results = await api.records.findOffsets(context, queries)
  return new Map(
    results.map((result, i) => {
      if (result instanceof EastGuardError) throw result
      return [partitions[i] as number, result.offset]
    }),
  )
}
