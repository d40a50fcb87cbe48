// Drops the empty segments that restarts and rebalancing leave in an idle range.

import { redundantSegments } from '../../core/metadata/empty-segments.ts'
import { lastSegment } from '../../core/metadata/topic.ts'
import type { Topic } from '../../core/metadata/types.ts'
import type { RangeContext } from '../range/context.ts'

/** Empty segments are dropped in batches of at least this many. */
const BATCH_MIN = 7

/**
 * Handles the ranges that this broker leads. `allBrokersUp` guards a segment that was force-ended
 * at zero: an absent broker may have entries of it, which it quarantines only if the segment exists.
 */
export async function dropEmptySegments(
  { metadata, nodeId }: Pick<RangeContext, 'metadata' | 'nodeId'>,
  { topicId, active }: Topic,
  allBrokersUp: () => boolean,
): Promise<void> {
  for (const range of active) {
    const { replicas, segment: belowSegment } = lastSegment(range)
    if (replicas[0] !== nodeId) continue
    if (redundantSegments(range).length < BATCH_MIN || !allBrokersUp()) continue
    await metadata.propose({ kind: 'DropEmptySegments', topicId, range: range.range, belowSegment })
  }
}
