// A group as it is shown to a user who may not describe all of its topics.

import { EMPTY, equalBytes } from '../../base/bytes.ts'
import type { GroupOffsets } from './offsets.ts'

/**
 * Stands in for the coordinator's state, which names topics and which no client reads. A response
 * cannot get a further field, because released clients reject trailing bytes.
 */
const HAS_HIDDEN_TOPICS = Uint8Array.of(1)

export function withVisibleTopics<Group extends GroupOffsets>(
  group: Group,
  mayDescribe: (topic: string) => boolean,
): Group {
  let isComplete = true
  const isVisible = ({ topic }: { readonly topic: string }): boolean => {
    const isAllowed = mayDescribe(topic)
    isComplete &&= isAllowed
    return isAllowed
  }
  const offsets = group.offsets.filter(isVisible)
  const members = group.members.map((member) => ({
    ...member,
    assignment: member.assignment.filter(isVisible),
  }))
  return { ...group, offsets, members, record: isComplete ? EMPTY : HAS_HIDDEN_TOPICS }
}

/** Whether topics were left out, so that the group's lag is unknown. */
export function hasHiddenTopics({ record }: GroupOffsets): boolean {
  return equalBytes(record, HAS_HIDDEN_TOPICS)
}
