// What resets and expiry do with the pin in a pipeline's commit metadata; see model/group/output-pin.ts.

import { EastGuardError } from '../../base/errors.ts'
import { type GroupState, positionOf } from '../../core/offsets/rules.ts'
import type { OffsetCommit } from '../../model/group/offsets.ts'
import { pinOf } from '../../model/group/output-pin.ts'
import type { TopicId } from '../../model/ids.ts'
import type { OffsetQuery } from '../api/records.ts'

/** A pipeline has one output at a time. Any client can commit pins, and each topic costs a lookup. */
const OUTPUTS_MAX = 8

export type FindOffsets = (
  queries: readonly OffsetQuery[],
) => Promise<readonly ({ readonly offset: number } | EastGuardError)[]>

export function pinnedOutputs({ positions }: GroupState): TopicId[] {
  const ids = new Set(
    [...positions.values()].flatMap((each) => pinOf(each.metadata)?.topicId ?? []),
  )
  return [...ids].slice(0, OUTPUTS_MAX)
}

/**
 * A reset keeps the pins, unless it sets other metadata. Resetting a group that has caught up to
 * `latest` drops them: that is how a pipeline starts to use added partitions.
 */
export async function withPins(
  state: GroupState | undefined,
  resets: readonly OffsetCommit[],
  findOffsets: FindOffsets,
): Promise<readonly OffsetCommit[]> {
  const pinned = new Map<OffsetCommit, string>()
  let isMoved = false
  for (const reset of resets) {
    const { offset, metadata } = positionOf(state, reset)
    if (reset.metadata !== '' || pinOf(metadata) === undefined) continue
    pinned.set(reset, metadata)
    isMoved ||= offset !== reset.offset
  }
  if (pinned.size === 0 || (!isMoved && (await areAtEnd([...pinned.keys()], findOffsets))))
    return resets
  return resets.map((reset) => ({ ...reset, metadata: pinned.get(reset) ?? reset.metadata }))
}

async function areAtEnd(
  resets: readonly OffsetCommit[],
  findOffsets: FindOffsets,
): Promise<boolean> {
  const ends = await findOffsets(
    resets.map(({ topicId, partition }) => ({ topicId, partition, at: 'latest' })),
  )
  return ends.every((end, i) => {
    if (end instanceof EastGuardError) throw end
    return end.offset <= (resets[i] as OffsetCommit).offset
  })
}
