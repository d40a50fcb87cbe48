// The offset commits of Kafka clients, fenced by their group.

import { EastGuardError } from '../../../base/errors.ts'
import type { GroupStatus, MemberCommit } from '../../../model/group/kafka-group.ts'
import type { StoredGroup } from '../../../model/group/offsets.ts'
import type { TransactionalAppend } from '../../system/system-topics.ts'
import type { OffsetCoordinator } from '../offset-coordinator.ts'
import type { LoadedGroup } from './loaded-group.ts'

/** A consumer group's epoch changes without affecting most members, so the store must not compare it. */
const ANY_GENERATION = Number.MAX_SAFE_INTEGER

export interface CommitDeps {
  readonly store: Pick<OffsetCoordinator, 'decide' | 'commit' | 'put' | 'reset'>
  read(group: string): Promise<StoredGroup | undefined>
  open(group: string, stored: StoredGroup): LoadedGroup
}

interface Committer {
  readonly user: string | undefined
  readonly transaction?: TransactionalAppend
}

export function commitOffsets(
  deps: CommitDeps,
  request: MemberCommit,
  by: Committer,
): Promise<GroupStatus> {
  return deps.store.decide(request.group, () => checkAndCommit(deps, request, by))
}

async function checkAndCommit(
  deps: CommitDeps,
  request: MemberCommit,
  by: Committer,
): Promise<GroupStatus> {
  const { group, generationId, memberId, groupInstanceId, offsets } = request
  const { store } = deps
  try {
    const stored = await deps.read(group)
    const hasMembers = (stored?.members.length ?? 0) > 0
    if (generationId >= 0 || (hasMembers && (memberId !== '' || groupInstanceId !== null))) {
      if (stored !== undefined) return await commitAsMember(deps, stored, request, by)
      return request.mayHaveMemberEpoch && !by.transaction
        ? 'GROUP_ID_NOT_FOUND'
        : 'ILLEGAL_GENERATION'
    }
    if (by.transaction !== undefined) await store.put({ group, offsets, ...by })
    else if (offsets.length > 0)
      await store.reset({ group, kind: 'kafka', offsets, ...by }, 'kafka')
    // A request without a valid offset is only checked, so that it creates no group.
    else if (hasMembers) return 'UNKNOWN_MEMBER_ID'
    return 'NONE'
  } catch (error) {
    const code = error instanceof EastGuardError ? error.code : undefined
    if (code === 'GROUP_ACTIVE') return 'UNKNOWN_MEMBER_ID'
    if (code === 'STALE_EPOCH')
      return by.transaction ? 'ILLEGAL_GENERATION' : 'REBALANCE_IN_PROGRESS'
    throw error
  }
}

async function commitAsMember(
  deps: CommitDeps,
  stored: StoredGroup,
  request: MemberCommit,
  by: Committer,
): Promise<GroupStatus> {
  const { group, generationId } = request
  const loaded = deps.open(group, stored)
  const check = (): GroupStatus => {
    const status = loaded.core.checkCommit(request, loaded.now())
    if (by.transaction === undefined) return status
    // A transaction may commit while a classic group waits for its assignment.
    if (status === 'REBALANCE_IN_PROGRESS') return 'NONE'
    return status === 'STALE_MEMBER_EPOCH' ? 'ILLEGAL_GENERATION' : status
  }
  let status = await loaded.run<GroupStatus>((_core, _now, reply) => reply(check()), false)
  if (status !== 'NONE') return status
  const isConsumer = loaded.core.consumer !== undefined
  // The partitions may pass to another member before the record is appended.
  const checkAgain = (): void => {
    if (loaded.isUnloaded)
      throw new EastGuardError('NOT_LEADER', `the coordinator of '${group}' has changed`)
    const current = check()
    const isReplaced = current === 'FENCED_INSTANCE_ID' || current === 'UNKNOWN_MEMBER_ID'
    if (isConsumer ? current === 'NONE' : !isReplaced) return
    status = current
    throw new EastGuardError('STALE_EPOCH', 'the member has lost a partition')
  }
  const epoch = isConsumer ? ANY_GENERATION : generationId
  const offsets = request.offsets.map((commit) => ({ ...commit, epoch }))
  // The store compares a classic group's generation, which replacing a static member does not change.
  const precondition = isConsumer || request.groupInstanceId !== null ? checkAgain : undefined
  await deps.store
    .commit(
      { group, incarnation: stored.incarnation, rewind: true, offsets, precondition, ...by },
      'kafka',
    )
    .catch((error: unknown) => {
      if (status === 'NONE') throw error
    })
  return status
}
