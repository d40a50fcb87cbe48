// Gives each partition of an existing topic a range of its own, for a size limit per partition.
//
// SeparatePartitions changes only the policy, to that of a topic which was created this way. The
// topic then has fewer active ranges than `ranges` says, and its coordinator splits them until it
// has as many. No other state is kept, so a new coordinator or a restored topic just goes on.

import { protectedFault } from '../../model/topic/change-faults.ts'
import { OWN_RANGE_PARTITIONS_MAX } from '../../model/topic/policy.ts'
import { isSamePolicy } from '../../model/topic/stored-policy.ts'
import type { CommandOf, DropScope, ResultOf, Step } from './commands.ts'
import { refuse } from './topic.ts'
import { alterTopic, policyConflict } from './topics.ts'
import type { Range, Topic } from './types.ts'

export function separatePartitions(
  topic: Topic,
  command: CommandOf<'SeparatePartitions'>,
): Step<ResultOf<'SeparatePartitions'>> {
  const fault =
    policyConflict(topic, command.seen) ?? protectedFault(topic, 'given a range per partition')
  if (fault !== undefined) return { result: fault }
  const { partitions } = topic.policy
  if (partitions > OWN_RANGE_PARTITIONS_MAX) {
    const message = `'${topic.name}' has ${partitions} partitions, and at most ${OWN_RANGE_PARTITIONS_MAX} get their own ranges`
    return { result: refuse('INVALID_POLICY', message) }
  }
  const layout = { rangeMode: 'fixed', ranges: partitions, retentionScope: 'range' } as const
  const separated = { ...topic.policy, ...layout }
  const { result } = alterTopic(topic, { ...command, kind: 'AlterTopic' }, separated)
  if (!result.ok || (command.isIdempotent === true && result.answer.topic === topic))
    return { result }
  // The layout and the other changes each raise the version.
  const version = topic.version + (isSamePolicy(result.answer.topic.policy, separated) ? 1 : 2)
  const changed = { ...result.answer.topic, version }
  return { result: { ok: true, answer: { topic: changed } }, topic: changed }
}

export function hasPendingSplits({ policy, active }: Topic): boolean {
  return policy.rangeMode === 'fixed' && active.length < policy.ranges
}

/** Partitions that are added beyond the limit share a range for good. */
export function awaitsSplit(topic: Topic, range: Range): boolean {
  const { state, firstPartition, endPartition } = range
  return (
    hasPendingSplits(topic) &&
    state === 'active' &&
    endPartition - firstPartition > 1 &&
    firstPartition < OWN_RANGE_PARTITIONS_MAX
  )
}

/**
 * Whose newer data must reach a size limit before a segment of the range goes: the topic's, the
 * range's, or that of each partition with records in the segment.
 */
export function sizeScopeOf(topic: Topic, range: Range): DropScope {
  if (topic.policy.retentionScope !== 'range') return 'topic'
  return range.state === 'sealed' || awaitsSplit(topic, range) ? 'partition' : 'range'
}
