// Offset lookups for several partitions of a topic.

import { EastGuardError } from '../../base/errors.ts'
import type { OffsetQuery } from '../../broker/api.ts'
import type { TopicView } from '../../model/topic/metadata.ts'
import { selectPartitions } from '../../model/topic/partitions.ts'
import type { Isolation } from '../../model/transaction/types.ts'
import type { Call } from './route.ts'

/** The given partition, or all of them. */
export function partitionsOf(topic: TopicView, only?: number): readonly number[] {
  return selectPartitions(topic, only === undefined ? undefined : [only])
}

/** Maps each partition to its offset. Rejects if any lookup fails. */
export async function offsetsAt(
  { api, context }: Call,
  { topicId }: TopicView,
  partitions: readonly number[],
  at: OffsetQuery['at'],
  beforeMarkers: boolean = false,
  isolation: Isolation = 'committed',
): Promise<Map<number, number>> {
  const queries = partitions.map((partition) => ({ topicId, partition, at, isolation }))
  const results = await api.records.findOffsets(context, queries)
  return new Map(
    results.map((result, i) => {
      if (result instanceof EastGuardError) throw result
      return [
        partitions[i] as number,
        (beforeMarkers ? result.recordsEnd : undefined) ?? result.offset,
      ]
    }),
  )
}
