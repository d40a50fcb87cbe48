// Committed offset calls. Any broker accepts them and forwards them to the group's coordinator.

import { hasCode } from '../../base/has-code.ts'
import type { Deadline } from '../../base/timing.ts'
import type {
  ClaimRequest,
  ClaimResult,
  CommitRequest,
  GroupOffsets,
} from '../../model/group/offsets.ts'
import * as wire from '../../wire/native/groups.ts'
import type { Cluster } from '../network/cluster.ts'

export async function claimOffsets(
  cluster: Cluster,
  request: ClaimRequest,
  deadline: Deadline,
): Promise<ClaimResult> {
  const what = `claiming partitions in group '${request.group}'`
  await cluster.checkSeeds(what, deadline)
  return cluster.call(what, wire.claimOffsets, request, deadline)
}

export async function commitOffsets(
  cluster: Cluster,
  request: CommitRequest,
  deadline: Deadline,
): Promise<void> {
  const what = `committing offsets of group '${request.group}'`
  await cluster.call(what, wire.commitOffsets, request, deadline)
}

/** Undefined for an unknown group. `liveMembers` also looks up a native group's members. */
export async function fetchOffsets(
  cluster: Cluster,
  group: string,
  deadline: Deadline,
  liveMembers: boolean = false,
): Promise<GroupOffsets | undefined> {
  const what = `fetching the offsets of group '${group}'`
  try {
    return await cluster.call(what, wire.fetchOffsets, { group, liveMembers }, deadline)
  } catch (error) {
    if (hasCode(error, 'UNKNOWN_GROUP')) return undefined
    throw error
  }
}
