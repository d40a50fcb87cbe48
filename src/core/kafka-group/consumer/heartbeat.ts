// ConsumerGroupHeartbeat: joins, leaves and reconciles a member that uses the consumer protocol.

import {
  type ConsumerHeartbeat,
  type HeartbeatResult,
  JOIN_EPOCH,
  LEAVE_EPOCH,
  type Refusal,
  STATIC_LEAVE_EPOCH,
} from '../../../model/group/consumer-group.ts'
import type { GroupState, MemberUpdate } from './group-state.ts'
import { adoptEpoch, type ConsumerMember, isClassic } from './members.ts'
import { keysOf, listOf, type PartitionKey } from './partition-keys.ts'

export interface ResolvedHeartbeat extends ConsumerHeartbeat {
  readonly user: string
  /** The topics of a pattern that the user may see, if they are known yet. */
  matchesOf(pattern: string): readonly string[] | undefined
}

type Owned = ReadonlySet<PartitionKey> | undefined

export function heartbeat(
  group: GroupState,
  request: ResolvedHeartbeat,
  now: number,
): HeartbeatResult {
  const { memberId, memberEpoch, rebalanceTimeoutMs, topics, pattern, isRetry = false } = request
  if (memberEpoch < 0) return leave(group, request, now)
  const isJoin = memberEpoch === JOIN_EPOCH
  const owned = request.owned === null ? undefined : new Set(keysOf(request.owned))
  const existing = isJoin ? predecessorOf(group, request) : current(group, request, owned)
  if (existing !== undefined && 'status' in existing) return existing
  // The member has sent a newer heartbeat, so it has abandoned this one and will not read the
  // response. A new epoch that it never learns of would fence it at its next heartbeat.
  if (!isJoin && existing !== undefined && memberEpoch < existing.sentEpoch) {
    const assignment = listOf(existing.assigned.keys())
    return { status: 'NONE', memberId, memberEpoch: existing.epoch, assignment, isWaiting: false }
  }
  const member = group.update(existing, updateOf(group, existing, request), now)
  if ('status' in member) return member
  member.sentEpoch = memberEpoch
  // A member that returns is stored again, even if nothing else about it changes.
  if (member.epoch === STATIC_LEAVE_EPOCH) group.revision++
  const { assigned, revoking } = member
  const kept = revoking.size > 0 ? [...assigned.keys()] : undefined
  // The end of a revocation does not change what the member is assigned.
  const hasChanged =
    group.reconcile(member, memberEpoch, owned, now) &&
    !(kept?.length === assigned.size && kept.every((key) => assigned.has(key)))
  // Clients send every field after an error, when they may have missed a response.
  const isFull = rebalanceTimeoutMs !== -1 && (topics ?? pattern) !== null && owned !== undefined
  return {
    status: 'NONE',
    memberId,
    memberEpoch: member.epoch,
    assignment: isJoin || isFull || isRetry || hasChanged ? listOf(member.assigned.keys()) : null,
    isWaiting:
      group.assignmentEpoch < group.groupEpoch || member.assigned.size < member.target.size,
  }
}

/** The member whose place and partitions a joining one takes over, if any. */
function predecessorOf(
  group: GroupState,
  request: ConsumerHeartbeat,
): ConsumerMember | Refusal | undefined {
  const sameId = group.members.get(request.memberId)
  const sameInstance = group.members.instance(request.groupInstanceId)
  if (sameInstance === undefined || sameInstance === sameId) return sameId
  if (
    sameId === undefined &&
    (sameInstance.epoch === STATIC_LEAVE_EPOCH || isClassic(sameInstance))
  )
    return sameInstance
  const message =
    'another member has the instance id; it is free when that member leaves or its session ends'
  return { status: 'UNRELEASED_INSTANCE_ID', message }
}

function current(
  group: GroupState,
  request: ConsumerHeartbeat,
  owned: Owned,
): ConsumerMember | Refusal {
  const { memberEpoch } = request
  const member = group.members.find(request)
  if ('status' in member) return member
  adoptEpoch(member, memberEpoch)
  if (memberEpoch === member.epoch) return member
  const hasMissedResponse =
    memberEpoch === member.previousEpoch &&
    memberEpoch < member.epoch &&
    // Without `owned`, the first attempt can have raised the epoch only if nothing was revoked.
    (owned === undefined
      ? request.isRetry === true
      : [...owned].every((key) => member.assigned.has(key) || member.revoking.has(key)))
  if (hasMissedResponse) return member
  const message = `the member's epoch is ${member.epoch}, not ${memberEpoch}; it must give up its partitions and join again`
  return { status: 'FENCED_MEMBER_EPOCH', message }
}

function updateOf(
  group: GroupState,
  existing: ConsumerMember | undefined,
  request: ResolvedHeartbeat,
): MemberUpdate {
  const { memberId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs, user } = request
  // A join describes the whole member, so nothing of a predecessor's settings stays.
  const { profile: before, subscription: subscribed } =
    (request.memberEpoch !== JOIN_EPOCH && existing) || {}
  const topics = request.topics ?? subscribed?.topics ?? []
  const pattern = request.pattern ?? subscribed?.pattern ?? ''
  const isUnchanged =
    topics === subscribed?.topics &&
    pattern === subscribed.pattern &&
    subscribed.user === (pattern && user)
  return {
    profile: {
      memberId,
      clientId,
      clientHost,
      sessionTimeoutMs,
      groupInstanceId: request.groupInstanceId ?? existing?.profile.groupInstanceId ?? null,
      rebalanceTimeoutMs:
        rebalanceTimeoutMs === -1 ? (before?.rebalanceTimeoutMs ?? 0) : rebalanceTimeoutMs,
      rackId: request.rackId ?? before?.rackId ?? null,
      assignor: request.assignor ?? before?.assignor ?? null,
      protocols: [],
    },
    subscription: isUnchanged ? subscribed : group.subscriptions.find({ topics, pattern, user }),
    matches: pattern === '' ? undefined : request.matchesOf(pattern),
  }
}

function leave(group: GroupState, request: ConsumerHeartbeat, now: number): HeartbeatResult {
  const { memberId, memberEpoch } = request
  const left = {
    status: 'NONE',
    memberId,
    memberEpoch,
    assignment: null,
    isWaiting: false,
  } as const
  const member = group.members.find(request)
  if ('status' in member)
    return request.isRetry === true && member.status === 'UNKNOWN_MEMBER_ID' ? left : member
  if (memberEpoch === LEAVE_EPOCH) group.remove([member], 'left', now)
  else {
    group.members.releaseRevoked(member)
    member.epoch = STATIC_LEAVE_EPOCH
    member.unstoredEpochMax = 0
    member.rebalanceDeadline = Infinity
    group.revision++
  }
  return left
}
