// Looks up a native group's live members on the leader of its assignments partition.

import type { GroupMember } from '../../model/group/offsets.ts'
import { ASSIGNMENTS_TOPIC, groupPartition } from '../../model/topic/system-topics.ts'
import { type LeaderCallDeps, leaderCall } from './leader-call.ts'
import { NATIVE_MEMBERS } from './methods.ts'

type MemberLookup = (group: string) => Promise<readonly GroupMember[]>

export function nativeMembers(deps: LeaderCallDeps, local: MemberLookup): MemberLookup {
  const call = leaderCall(deps, ASSIGNMENTS_TOPIC, NATIVE_MEMBERS, local)
  return async (group) => {
    if ((await deps.systemTopics.find(ASSIGNMENTS_TOPIC)) === undefined) return []
    return call(groupPartition(group), group)
  }
}
