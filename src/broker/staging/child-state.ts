// Derives the range state of a split's or merge's child from the state at a parent's end.

import { EastGuardError } from '../../base/errors.ts'
import { runStepsYielding } from '../../base/steps.ts'
import { RangeState } from '../../core/producers/range-state.ts'
import type { ChildTarget } from '../../model/topic/resize.ts'
import type { RangeReplica } from '../range/range-replica.ts'
import { sectionTypesOf } from '../range/section-types.ts'

/** Works on a copy, because the parent resumes its appends if the resize is aborted. */
export async function childState(
  parent: RangeReplica,
  encodedState: Uint8Array,
  child: ChildTarget,
): Promise<RangeState> {
  const { clock, staged, store, producerIdExpiryMs } = parent.context
  const { topicId, policy } = parent.topic
  const expiryMs = policy.producerIdExpiryMs ?? producerIdExpiryMs
  const decode = (bytes: Uint8Array): Promise<RangeState> =>
    runStepsYielding(RangeState.decoding(bytes, expiryMs, sectionTypesOf(parent.topic)), clock)
  const own = await decode(encodedState)
  const { range, segment, firstPartition, endPartition, joinToken } = child
  if (joinToken === '')
    return await runStepsYielding(own.slicing(firstPartition, endPartition), clock)
  const key = { topicId, range, segment }
  const right = staged.recall(key, joinToken) ?? (await store.loadState(key, joinToken))
  if (right === undefined) {
    throw new EastGuardError('METADATA_CONFLICT', 'the state of the other parent is missing')
  }
  return await runStepsYielding(RangeState.joining(own, await decode(right)), clock)
}
