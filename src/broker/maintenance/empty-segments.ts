// Drops the empty segments that restarts and rebalancing leave in an idle range. Segment numbers
// are consecutive, so only those at the start of a range can go.

import type { Topic } from '../../core/metadata/types.ts'
import type { RangeContext } from '../range/context.ts'

/** Empty segments are dropped in batches of at least this many. */
const BATCH_MIN = 8

/**
 * Handles the ranges that this broker leads. `allBrokersUp` guards a segment that was force-ended
 * at zero: an absent broker may have entries of it, which it quarantines only if the segment exists.
 */
export async function dropEmptySegments(
  { metadata, nodeId }: Pick<RangeContext, 'metadata' | 'nodeId'>,
  { topicId, active, ranges }: Topic,
  allBrokersUp: () => boolean,
): Promise<void> {
  for (const { range, segments, parents } of active) {
    if (segments.at(-1)?.replicas[0] !== nodeId) continue
    const count = segments.findIndex(({ endEntry, digest }) => endEntry !== 0 || digest === '')
    const belowSegment = segments[count]?.segment
    if (count < BATCH_MIN || belowSegment === undefined) continue
    if (ranges.some((one) => parents.includes(one.range)) || !allBrokersUp()) continue
    await metadata.propose({ kind: 'DropSegments', topicId, range, belowSegment })
  }
}
