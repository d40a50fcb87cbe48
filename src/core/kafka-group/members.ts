// The members of a classic group, and the rules for admitting one.

import { assert } from '../../base/assert.ts'
import { EMPTY, equalBytes } from '../../base/bytes.ts'
import {
  type GroupError,
  type JoinResult,
  type MemberIdentity,
  type MemberProfile,
  metadataFor,
  type SyncResult,
} from '../../model/group/kafka-group.ts'
import { KAFKA_SESSION_MS_MAX, KAFKA_SESSION_MS_MIN } from '../../model/group/timings.ts'
import { Session } from './session.ts'

export const MEMBERS_MAX = 1000
const PROTOCOLS_MAX = 32
/** Half of a stored group's limit; the rest is for assignments and offsets. */
export const PROFILE_BYTES_MAX: number = 2 ** 20

export type Reply<Result> = (result: Result) => void

export type RemovalReason = 'left' | 'session timeout' | 'rebalance timeout' | 'flapping'
export type OnRemoved = (member: MemberProfile, reason: RemovalReason) => void

export interface Member {
  profile: MemberProfile
  assignment: Uint8Array
  readonly addedAt: number
  readonly session: Session
  /** Not yet part of any generation. */
  isNew: boolean
  hasSynced: boolean
  /** Set while a request is waiting, which suspends the session timeout. */
  joining?: Reply<JoinResult> | undefined
  syncing?: Reply<SyncResult> | undefined
}

export class Members {
  private readonly byId = new Map<string, Member>()
  private readonly byInstance = new Map<string | null, Member>()

  get size(): number {
    return this.byId.size
  }

  all(): Member[] {
    return [...this.byId.values()]
  }

  instance(groupInstanceId: string | null): Member | undefined {
    return this.byInstance.get(groupInstanceId)
  }

  find({ memberId, groupInstanceId }: MemberIdentity): Member | GroupError {
    const member =
      groupInstanceId === null ? this.byId.get(memberId) : this.instance(groupInstanceId)
    if (member === undefined) return 'UNKNOWN_MEMBER_ID'
    return member.profile.memberId === memberId ? member : 'FENCED_INSTANCE_ID'
  }

  /** A member with an assignment belongs to the current generation. */
  add(profile: MemberProfile, now: number, assignment?: Uint8Array): Member {
    const member = {
      profile,
      assignment: assignment ?? EMPTY,
      addedAt: now,
      session: new Session(now),
      isNew: assignment === undefined,
      hasSynced: true,
    }
    assert(!this.byId.has(profile.memberId), 'member ids are unique')
    assert(!this.byInstance.has(profile.groupInstanceId), 'an instance id has one member')
    this.byId.set(profile.memberId, member)
    if (profile.groupInstanceId !== null) this.byInstance.set(profile.groupInstanceId, member)
    return member
  }

  delete(member: Member, status: GroupError): void {
    assert(this.byId.get(member.profile.memberId) === member, 'a member is removed once')
    this.byId.delete(member.profile.memberId)
    this.byInstance.delete(member.profile.groupInstanceId)
    member.joining?.({ status })
    member.syncing?.({ status })
  }

  /** Why the profile cannot be added, or replace that of the same member. */
  admissionError(profile: MemberProfile): GroupError | undefined {
    const error = settingsError(profile)
    if (error !== undefined) return error
    const self = this.instance(profile.groupInstanceId) ?? this.byId.get(profile.memberId)
    const others = this.all().flatMap((member) => (member === self ? [] : member.profile))
    if (!profile.protocols.some(({ name }) => allSupport(others, name)))
      return 'INCONSISTENT_GROUP_PROTOCOL'
    const bytes = others.reduce((sum, other) => sum + profileBytes(other), profileBytes(profile))
    return others.length >= MEMBERS_MAX || bytes > PROFILE_BYTES_MAX
      ? 'GROUP_MAX_SIZE_REACHED'
      : undefined
  }

  selectProtocol(): string {
    return selectProtocol(this.all().map(({ profile }) => profile))
  }

  rebalanceTimeoutMs(): number {
    return Math.max(0, ...this.all().map(({ profile }) => profile.rebalanceTimeoutMs))
  }
}

export function settingsError({
  sessionTimeoutMs,
  protocols,
}: MemberProfile): GroupError | undefined {
  if (sessionTimeoutMs < KAFKA_SESSION_MS_MIN || sessionTimeoutMs > KAFKA_SESSION_MS_MAX)
    return 'INVALID_SESSION_TIMEOUT'
  return protocols.length > PROTOCOLS_MAX ? 'INCONSISTENT_GROUP_PROTOCOL' : undefined
}

/** Each member votes for its first choice among the protocols that all support. */
export function selectProtocol(profiles: readonly MemberProfile[]): string {
  const common = profiles[0]?.protocols.filter(({ name }) => allSupport(profiles, name)) ?? []
  const votes = new Map(common.map(({ name }) => [name, 0]))
  for (const { protocols } of profiles) {
    const choice = protocols.find(({ name }) => votes.has(name))?.name ?? ''
    votes.set(choice, (votes.get(choice) ?? 0) + 1)
  }
  // Ties go by name, so that replacing a static member does not change the result.
  return [...votes].sort((a, b) => b[1] - a[1] || (a[0] < b[0] ? -1 : 1))[0]?.[0] ?? ''
}

export function isWaiting({ joining, syncing }: Member): boolean {
  return joining !== undefined || syncing !== undefined
}

export function sessionDeadline(member: Member): number {
  return isWaiting(member) ? Infinity : member.session.deadline(member.profile.sessionTimeoutMs)
}

/** Copies the metadata, which may be a view of a request frame. */
export function copyProfile(request: MemberProfile, memberId: string): MemberProfile {
  const protocols = request.protocols.map(({ name, metadata }) => ({
    name,
    metadata: new Uint8Array(metadata),
  }))
  const { groupInstanceId, clientId, clientHost, sessionTimeoutMs, rebalanceTimeoutMs } = request
  return {
    memberId,
    groupInstanceId,
    clientId,
    clientHost,
    sessionTimeoutMs,
    rebalanceTimeoutMs,
    protocols,
  }
}

export function sameProtocols(a: MemberProfile, b: MemberProfile): boolean {
  return (
    a.protocols.length === b.protocols.length &&
    a.protocols.every(({ name, metadata }, index) => {
      const other = b.protocols[index]
      return other?.name === name && equalBytes(other.metadata, metadata)
    })
  )
}

function allSupport(profiles: readonly MemberProfile[], name: string): boolean {
  return profiles.every((profile) => metadataFor(profile, name) !== undefined)
}

export function profileBytes({ protocols, clientId, groupInstanceId }: MemberProfile): number {
  const names = clientId.length + (groupInstanceId?.length ?? 0)
  return protocols.reduce((sum, { name, metadata }) => sum + name.length + metadata.length, names)
}
