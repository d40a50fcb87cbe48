// Translates between a topic's metadata and the Resize state machine.

import { assert } from '../../../base/assert.ts'
import type { ChildPlacement, CommandOf, GivenEnd } from '../../../core/metadata/commands.ts'
import { lastSegment } from '../../../core/metadata/topic.ts'
import type { Range, Topic } from '../../../core/metadata/types.ts'
import type { Candidates } from '../../../core/segment/reconciler-types.ts'
import type { ResizeCommit } from '../../../core/segment/resize.ts'
import {
  type MovedChild,
  type Parent,
  planMerge,
  planSplit,
  type ResizePlan,
} from '../../../core/segment/resize-plan.ts'
import type { TopicId } from '../../../model/ids.ts'
import type { ValidResize } from './resize-request.ts'

export function planResize(
  topic: Topic,
  valid: ValidResize,
  candidates: Candidates,
  moved?: MovedChild,
): ResizePlan {
  const context = { nextRange: topic.nextRange, policy: topic.policy, candidates }
  const first = parentOf(valid.parents[0])
  if (valid.kind === 'split') return planSplit(first, valid.at, context, moved)
  return planMerge(first, parentOf(valid.parents[1]), context)
}

function parentOf(of: Range): Parent {
  const { range, firstPartition, endPartition } = of
  const { segment, attempt, replicas } = lastSegment(of)
  const [leader] = replicas
  assert(leader !== undefined, 'an open segment has a leader')
  return { range, firstPartition, endPartition, segment, attempt, leader, replicas }
}

export function resizeCommand(
  topicId: TopicId,
  plan: ResizePlan,
  { ends, children }: ResizeCommit,
  timeMs: number,
): CommandOf<'SplitRange'> | CommandOf<'MergeRange'> {
  const offsets = children.flatMap(({ nextOffsets }) => nextOffsets)
  const base = plan.parents[0].firstPartition
  const end = (index: number): GivenEnd => {
    const parent = plan.parents[index]
    const endEntry = ends[index]
    assert(parent !== undefined && endEntry !== undefined, 'every parent has an end')
    const { range, segment, attempt, firstPartition, endPartition } = parent
    const nextOffsets = offsets.slice(firstPartition - base, endPartition - base)
    return { range, segment, attempt, endEntry, nextOffsets }
  }
  const child = (index: number): ChildPlacement => {
    const staged = children[index]
    assert(staged !== undefined, 'every child is staged')
    const { range, replicas, token, stateDigest } = staged
    return { range, replicas, token, stateDigest }
  }
  if (plan.kind === 'merge') {
    return { kind: 'MergeRange', topicId, left: end(0), right: end(1), child: child(0), timeMs }
  }
  const atPartition = plan.children[1].firstPartition
  return {
    kind: 'SplitRange',
    topicId,
    ...end(0),
    atPartition,
    left: child(0),
    right: child(1),
    timeMs,
  }
}
