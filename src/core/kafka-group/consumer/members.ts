// The members of a consumer group and the partitions that each owns. A partition has at most one
// owner: `reconcile` grants it only when its previous owner has released it or been removed.

import { assert } from '../../../base/assert.ts'
import { type ConsumerProfile, type Refusal } from '../../../model/group/consumer-group.ts'
import type { MemberIdentity } from '../../../model/group/kafka-group.ts'
import { profileBytes } from '../members.ts'
import type { Session } from '../session.ts'
import { type PartitionKey, topicIdOf } from './partition-keys.ts'
import type { SharedSubscription } from './subscriptions.ts'

export interface ConsumerMember {
  profile: ConsumerProfile
  subscription: SharedSubscription
  epoch: number
  /** The epoch that the member still has if the latest response was lost. */
  previousEpoch: number
  /** The epoch in the member's latest heartbeat. It is not stored. */
  sentEpoch: number
  /**
   * A new epoch alone is not stored. After a fail-over, a member's first request may therefore have
   * any epoch up to this one.
   */
  unstoredEpochMax: number
  /** With the epoch at which each was granted. */
  readonly assigned: Map<PartitionKey, number>
  readonly revoking: Map<PartitionKey, number>
  target: ReadonlySet<PartitionKey>
  session: Session
  /** By when it must release partitions or, with the classic protocol, rejoin or sync. */
  rebalanceDeadline: number
}

export function isClassic({ profile }: ConsumerMember): boolean {
  return profile.protocols.length > 0
}

export class ConsumerMembers {
  bytes = 0
  classicCount = 0
  private readonly byId = new Map<string, ConsumerMember>()
  private readonly byInstance = new Map<string | null, ConsumerMember>()
  private readonly owners = new Map<PartitionKey, ConsumerMember>()

  get size(): number {
    return this.byId.size
  }

  all(): ConsumerMember[] {
    return [...this.byId.values()]
  }

  get(memberId: string): ConsumerMember | undefined {
    return this.byId.get(memberId)
  }

  instance(groupInstanceId: string | null): ConsumerMember | undefined {
    return this.byInstance.get(groupInstanceId)
  }

  find({ memberId, groupInstanceId }: MemberIdentity): ConsumerMember | Refusal {
    const member = groupInstanceId === null ? this.get(memberId) : this.instance(groupInstanceId)
    if (member === undefined)
      return { status: 'UNKNOWN_MEMBER_ID', message: 'the group has no such member; join it again' }
    if (member.profile.memberId === memberId) return member
    return {
      status: 'FENCED_INSTANCE_ID',
      message: 'another member has taken over the instance id',
    }
  }

  add(member: ConsumerMember): void {
    this.index(member, 1)
    for (const key of [...member.assigned.keys(), ...member.revoking.keys()]) this.own(key, member)
  }

  delete(member: ConsumerMember): void {
    this.index(member, -1)
    for (const key of member.assigned.keys()) this.release(key, member)
    this.releaseRevoked(member)
  }

  /** The ids may change too. */
  setProfile(member: ConsumerMember, profile: ConsumerProfile): void {
    this.index(member, -1)
    member.profile = profile
    this.index(member, 1)
  }

  /**
   * Moves the member one step towards its target, and returns whether its partitions changed. It
   * keeps its epoch until it has released what it must. `owned` is what it reports, if anything.
   */
  reconcile(
    member: ConsumerMember,
    assignmentEpoch: number,
    owned: ReadonlySet<PartitionKey> | undefined,
    subscribedIds: () => ReadonlySet<string>,
  ): boolean {
    const { assigned, revoking, target } = member
    if (member.epoch === assignmentEpoch && assigned.size === target.size) return false
    const holdsRevoked = (): boolean => [...revoking.keys()].some((key) => owned?.has(key) ?? true)
    if (holdsRevoked()) {
      // Only a topic that it has dropped is revoked before the earlier revocation has ended.
      const topicIds = subscribedIds()
      return revokeUnless(member, (key) => topicIds.has(topicIdOf(key)))
    }
    revokeUnless(member, (key) => target.has(key))
    // Partitions pass on only together with a new epoch, which is what fences late commits of them.
    if (holdsRevoked()) return true
    let hasChanged = this.releaseRevoked(member)
    member.epoch = assignmentEpoch
    for (const key of target) {
      if (this.owners.has(key)) continue
      this.own(key, member)
      assigned.set(key, assignmentEpoch)
      hasChanged = true
    }
    return hasChanged
  }

  /** Whether the rest of the member's target has been released. */
  canComplete({ assigned, target }: ConsumerMember): boolean {
    return (
      assigned.size < target.size &&
      [...target].every((key) => assigned.has(key) || !this.owners.has(key))
    )
  }

  /** Returns whether there were any. */
  releaseRevoked(member: ConsumerMember): boolean {
    const { revoking } = member
    const { size } = revoking
    for (const key of revoking.keys()) this.release(key, member)
    revoking.clear()
    return size > 0
  }

  private own(key: PartitionKey, member: ConsumerMember): void {
    assert(!this.owners.has(key), 'a partition has at most one owner')
    this.owners.set(key, member)
  }

  private release(key: PartitionKey, member: ConsumerMember): void {
    assert(this.owners.get(key) === member, 'only its owner releases a partition')
    this.owners.delete(key)
  }

  private index(member: ConsumerMember, sign: 1 | -1): void {
    const { memberId, groupInstanceId } = member.profile
    this.bytes += sign * consumerProfileBytes(member.profile)
    if (isClassic(member)) this.classicCount += sign
    if (sign < 0) {
      assert(this.byId.get(memberId) === member, 'a member is removed once')
      this.byId.delete(memberId)
      this.byInstance.delete(groupInstanceId)
      return
    }
    assert(!this.byId.has(memberId), 'member ids are unique')
    assert(!this.byInstance.has(groupInstanceId), 'an instance id has one member')
    this.byId.set(memberId, member)
    if (groupInstanceId !== null) this.byInstance.set(groupInstanceId, member)
  }
}

/** Returns whether it revoked any. */
function revokeUnless(
  { assigned, revoking }: ConsumerMember,
  isKept: (key: PartitionKey) => boolean,
): boolean {
  const { size } = assigned
  for (const [key, epoch] of assigned) {
    if (isKept(key)) continue
    assigned.delete(key)
    revoking.set(key, epoch)
  }
  return assigned.size < size
}

export function consumerProfileBytes(profile: ConsumerProfile): number {
  return profileBytes(profile) + profile.memberId.length + (profile.rackId?.length ?? 0)
}

/** Takes the epoch of a member's first request after a fail-over, if it may have been issued. */
export function adoptEpoch(member: ConsumerMember, epoch: number): void {
  if (isUnstoredEpoch(member, epoch)) member.epoch = epoch
}

export function isUnstoredEpoch(member: ConsumerMember, epoch: number): boolean {
  return epoch > member.epoch && epoch <= member.unstoredEpochMax
}
