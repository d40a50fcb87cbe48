// Whether a member of a consumer group may commit or fetch offsets.

import type { GroupStatus, MemberCommit } from '../../../model/group/kafka-group.ts'
import type { GroupState } from './group-state.ts'
import { adoptEpoch, type ConsumerMember, isClassic, isUnstoredEpoch } from './members.ts'
import { keyOf } from './partition-keys.ts'

/** An older epoch is enough for partitions that the member has owned since then (KIP-1251). */
export function checkCommit(group: GroupState, request: MemberCommit): GroupStatus {
  const { generationId: epoch, offsets } = request
  const member = group.members.get(request.memberId)
  if (member === undefined) return 'UNKNOWN_MEMBER_ID'
  if (!isClassic(member) && !request.mayHaveMemberEpoch) return 'UNSUPPORTED_VERSION'
  adoptEpoch(member, epoch)
  if (epoch >= member.epoch) return checkEpoch(member, epoch)
  const hasOwnedAll = offsets.every(({ topicId, partition }) => {
    const key = keyOf(topicId, partition)
    return (member.assigned.get(key) ?? member.revoking.get(key) ?? Infinity) <= epoch
  })
  return hasOwnedAll ? 'NONE' : checkEpoch(member, epoch)
}

export function checkFetch(group: GroupState, memberId: string, epoch: number): GroupStatus {
  const member = group.members.get(memberId)
  if (member === undefined) return 'UNKNOWN_MEMBER_ID'
  // A fetch needs only the right to describe the group, so it must not change the member.
  return isUnstoredEpoch(member, epoch) ? 'NONE' : checkEpoch(member, epoch)
}

function checkEpoch(member: ConsumerMember, epoch: number): GroupStatus {
  if (epoch === member.epoch) return 'NONE'
  return isClassic(member) ? 'ILLEGAL_GENERATION' : 'STALE_MEMBER_EPOCH'
}
