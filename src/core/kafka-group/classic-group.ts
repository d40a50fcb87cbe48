// One group of Kafka's classic rebalance protocol.
//
//   Empty ─join─> PreparingRebalance ─all joined─> CompletingRebalance ─leader's sync─> Stable
//                        ^──────────── join, leave or timeout ─┴──────────────────────────┘
//
// The caller must store `snapshot()` whenever `revision` changes, and hold back results until it
// has. A generation number is then never issued twice, even across coordinators.

import { assert } from '../../base/assert.ts'
import { EMPTY, equalBytes } from '../../base/bytes.ts'
import {
  type GroupError,
  type GroupPhase,
  type GroupSnapshot,
  type GroupStatus,
  type JoinRequest,
  type JoinResult,
  type MemberIdentity,
  type MemberProfile,
  type MemberRequest,
  metadataFor,
  type SyncRequest,
  type SyncResult,
} from '../../model/group/kafka-group.ts'
import type { ConsumerCodec } from './consumer/conversion.ts'
import { FlapDetector } from './flap-detector.ts'
import {
  copyProfile,
  isWaiting,
  MEMBERS_MAX,
  type Member,
  Members,
  type OnRemoved,
  type RemovalReason,
  type Reply,
  sameProtocols,
  sessionDeadline,
  settingsError,
} from './members.ts'

interface ClassicGroupHost {
  readonly codec: ConsumerCodec
  readonly onRemoved: OnRemoved
}

export class ClassicGroup {
  revision: number = 0
  private phase: GroupPhase
  private generationId: number
  private protocolType: string
  private protocolName: string
  private leader: string
  private readonly members = new Members()
  /** Ids issued with MEMBER_ID_REQUIRED, and when each expires. */
  private readonly pendingIds = new Map<string, number>()
  private readonly host: ClassicGroupHost
  private flaps = new FlapDetector()
  /** When members that have not joined, or not synced, are removed. */
  private phaseDeadline: number
  /** The end of the initial delay or back-off, during which the join phase stays open. */
  private delayedUntil: number | undefined

  /** Restored members start a full session. */
  constructor(snapshot: GroupSnapshot, now: number, host: ClassicGroupHost) {
    this.phase = snapshot.members.length === 0 ? 'Empty' : snapshot.phase
    this.generationId = snapshot.generationId
    this.protocolType = snapshot.protocolType
    this.protocolName = snapshot.protocolName
    this.leader = snapshot.leader
    this.host = host
    for (const { assignment, ...profile } of snapshot.members) {
      this.members.add(profile, now, assignment).hasSynced = this.phase === 'Stable'
    }
    this.phaseDeadline = now + this.members.rebalanceTimeoutMs()
  }

  get isIdle(): boolean {
    return this.members.size === 0 && this.pendingIds.size === 0
  }

  /** Leaves out new members by default: they may not know their ids, and so could not rejoin. */
  snapshot(includeNew: boolean = false): GroupSnapshot {
    const { phase, generationId, protocolType, protocolName, leader } = this
    const members = this.members
      .all()
      .filter(({ isNew }) => includeNew || !isNew)
      .map(({ profile, assignment }) => ({ ...profile, assignment }))
    return { phase, generationId, protocolType, protocolName, leader, members }
  }

  /** `newId` is a unique member id, used if the request has none. */
  join(request: JoinRequest, newId: string, now: number, reply: Reply<JoinResult>): void {
    const { protocolType, memberId, groupInstanceId } = request
    const isCompatible =
      this.phase === 'Empty' ? protocolType !== '' : protocolType === this.protocolType
    const status = isCompatible
      ? this.members.admissionError(request)
      : (settingsError(request) ?? 'INCONSISTENT_GROUP_PROTOCOL')
    if (status !== undefined) reply({ status })
    else if (memberId === '') this.joinWithoutId(request, newId, now, reply)
    else if (groupInstanceId === null && this.pendingIds.delete(memberId))
      this.add(request, memberId, now, reply)
    else this.rejoin(request, now, reply)
    this.tryCompleteJoin(now)
  }

  sync(request: SyncRequest, now: number, reply: Reply<SyncResult>): void {
    const member = this.touch(request, now)
    const isCompatible =
      (request.protocolType ?? this.protocolType) === this.protocolType &&
      (request.protocolName ?? this.protocolName) === this.protocolName
    if (typeof member === 'string') reply({ status: member })
    else if (!isCompatible) reply({ status: 'INCONSISTENT_GROUP_PROTOCOL' })
    else if (this.phase === 'PreparingRebalance') reply({ status: 'REBALANCE_IN_PROGRESS' })
    else {
      member.syncing?.({ status: 'REBALANCE_IN_PROGRESS' })
      member.syncing = reply
      member.hasSynced = true
      if (this.phase === 'Stable') this.answerSync(member, now)
      else if (request.memberId === this.leader) this.assign(request, now)
    }
  }

  heartbeat(request: MemberRequest, now: number): GroupStatus {
    const member = this.touch(request, now)
    if (typeof member === 'string') return member
    return this.phase === 'PreparingRebalance' ? 'REBALANCE_IN_PROGRESS' : 'NONE'
  }

  /** Members may commit during the join phase, before they give up their partitions. */
  checkCommit(request: MemberRequest, now: number): GroupStatus {
    const member = this.touch(request, now)
    if (typeof member === 'string') return member
    return this.phase === 'CompletingRebalance' || member.isNew ? 'REBALANCE_IN_PROGRESS' : 'NONE'
  }

  /** An administrator may name a static member by its instance id alone. */
  leave(identities: readonly MemberIdentity[], now: number): GroupStatus[] {
    const statuses = identities.map((identity) => {
      if (this.pendingIds.delete(identity.memberId)) return 'NONE'
      const named =
        identity.memberId === '' ? this.members.instance(identity.groupInstanceId) : undefined
      const member = named ?? this.members.find(identity)
      if (typeof member === 'string') return member
      this.remove(member, 'left', now)
      return 'NONE'
    })
    this.tryCompleteJoin(now)
    return statuses
  }

  /** For a conversion: removes the members, and fails waiting requests with REBALANCE_IN_PROGRESS. */
  interruptRequests(): void {
    for (const member of this.members.all()) this.members.delete(member, 'REBALANCE_IN_PROGRESS')
  }

  /** The members whose sessions are running. */
  timedMembers(): readonly Member[] {
    return this.members.all().filter((member) => !isWaiting(member))
  }

  /** When to call `tick`. Heartbeats and commits never make it earlier. */
  nextDeadline(): number {
    return Math.min(
      this.phaseDeadline,
      this.delayedUntil ?? Infinity,
      ...this.pendingIds.values(),
      ...this.members.all().map(sessionDeadline),
    )
  }

  tick(now: number): void {
    for (const [id, deadline] of this.pendingIds) if (deadline <= now) this.pendingIds.delete(id)
    for (const member of this.members.all()) {
      if (sessionDeadline(member) <= now) this.remove(member, 'session timeout', now)
    }
    if (this.phaseDeadline <= now) this.expirePhase(now)
    this.tryCompleteJoin(now)
  }

  private expirePhase(now: number): void {
    const isJoinPhase = this.phase === 'PreparingRebalance'
    // A static member keeps its place until its session ends, even if it misses the join phase.
    const late = this.members
      .all()
      .filter(({ joining, profile, hasSynced }) =>
        isJoinPhase ? joining === undefined && profile.groupInstanceId === null : !hasSynced,
      )
    this.phaseDeadline = isJoinPhase ? now + this.members.rebalanceTimeoutMs() : Infinity
    for (const member of late) this.remove(member, 'rebalance timeout', now)
    if (isJoinPhase) this.completeJoin(now)
  }

  /** Finds a member of the current generation and renews its session. */
  private touch(request: MemberRequest, now: number): Member | GroupError {
    const member = this.members.find(request)
    if (typeof member === 'string') return member
    if (request.generationId !== this.generationId) return 'ILLEGAL_GENERATION'
    member.session.renew(now)
    return member
  }

  private joinWithoutId(
    request: JoinRequest,
    memberId: string,
    now: number,
    reply: Reply<JoinResult>,
  ): void {
    const previous = this.members.instance(request.groupInstanceId)
    if (previous !== undefined) {
      this.replace(previous, { ...request, memberId }, now, reply)
    } else if (this.flaps.isBanned(request, now) || this.pendingIds.size >= MEMBERS_MAX) {
      // Clients back off and retry on this code.
      reply({ status: 'COORDINATOR_LOAD_IN_PROGRESS' })
    } else if (request.requiresMemberId && request.groupInstanceId === null) {
      this.pendingIds.set(memberId, now + request.sessionTimeoutMs)
      reply({ status: 'MEMBER_ID_REQUIRED', memberId })
    } else this.add(request, memberId, now, reply)
  }

  private add(request: JoinRequest, memberId: string, now: number, reply: Reply<JoinResult>): void {
    this.protocolType = request.protocolType
    this.flaps.onChange()
    this.awaitJoin(this.members.add(copyProfile(request, memberId), now), now, reply)
    if (this.members.all().every(({ isNew }) => isNew))
      this.delayedUntil = now + request.initialDelayMs
  }

  /** A restarted static member fences its predecessor and takes over its assignment. */
  private replace(
    previous: Member,
    request: JoinRequest,
    now: number,
    reply: Reply<JoinResult>,
  ): void {
    const { leader } = this
    this.members.delete(previous, 'FENCED_INSTANCE_ID')
    const member = this.members.add(
      copyProfile(request, request.memberId),
      now,
      previous.assignment,
    )
    if (leader === previous.profile.memberId) this.leader = request.memberId
    this.revision++
    if (this.phase !== 'Stable' || this.members.selectProtocol() !== this.protocolName) {
      this.awaitJoin(member, now, reply)
    } else {
      // An older client would compute an assignment if it learned that it is the leader.
      reply(this.joinResult(member, request.canSkipAssignment ? this.leader : leader))
    }
  }

  private rejoin(request: JoinRequest, now: number, reply: Reply<JoinResult>): void {
    const member = this.members.find(request)
    if (typeof member === 'string') {
      reply({ status: member })
      return
    }
    const { memberId, groupInstanceId } = member.profile
    const isJoinPhase = this.phase === 'PreparingRebalance'
    const isSame = sameProtocols(member.profile, request)
    if (!isSame && this.topicsOf(member.profile) !== this.topicsOf(request)) this.flaps.onChange()
    // The leader rejoins to reassign, for example when a topic has gained partitions.
    const needsRebalance = !isSame || (this.phase === 'Stable' && memberId === this.leader)
    if (!isJoinPhase && !needsRebalance) {
      member.session.renew(now)
      reply(this.joinResult(member, this.leader))
    } else if (
      !isJoinPhase &&
      this.members.size > 1 &&
      this.consumerFlaps?.onRejoin(member.profile, now) === true
    ) {
      this.remove(member, 'flapping', now)
      reply({ status: 'UNKNOWN_MEMBER_ID' })
    } else {
      member.profile = { ...copyProfile(request, memberId), groupInstanceId }
      this.awaitJoin(member, now, reply)
    }
  }

  /** For comparison. The rest of a subscription, such as its generation, can differ in every join. */
  private topicsOf(profile: MemberProfile): string | undefined {
    if (this.consumerFlaps === undefined) return undefined
    const metadata = profile.protocols[0]?.metadata ?? EMPTY
    return this.host.codec.decodeSubscription(metadata)?.topics.toSorted().join()
  }

  /** Other protocols rejoin in normal operation, as Connect does for each new connector. */
  private get consumerFlaps(): FlapDetector | undefined {
    return this.protocolType === 'consumer' ? this.flaps : undefined
  }

  private awaitJoin(member: Member, now: number, reply: Reply<JoinResult>): void {
    member.joining?.({ status: 'REBALANCE_IN_PROGRESS' })
    member.joining = reply
    this.startRebalance(now)
  }

  private remove(member: Member, reason: RemovalReason, now: number): void {
    this.members.delete(member, 'UNKNOWN_MEMBER_ID')
    this.revision++
    this.flaps.onChange()
    const isBanned =
      this.phase !== 'PreparingRebalance' &&
      this.consumerFlaps?.onDeparture(member.profile, member.addedAt, now) === true
    this.host.onRemoved(member.profile, isBanned ? 'flapping' : reason)
    if (this.members.size > 0) {
      this.startRebalance(now)
      return
    }
    this.startGeneration('Empty', '', Infinity)
    this.flaps = new FlapDetector()
  }

  private startRebalance(now: number): void {
    if (this.phase === 'PreparingRebalance') return
    this.phase = 'PreparingRebalance'
    this.phaseDeadline = now + this.members.rebalanceTimeoutMs()
    this.delayedUntil = now + (this.consumerFlaps?.onRebalance(now) ?? 0)
    for (const member of this.members.all()) this.answerSync(member, now)
  }

  private tryCompleteJoin(now: number): void {
    if (this.phase !== 'PreparingRebalance' || now < (this.delayedUntil ?? now)) return
    this.delayedUntil = undefined
    if (this.members.all().every(({ joining }) => joining !== undefined)) this.completeJoin(now)
  }

  private completeJoin(now: number): void {
    const joined = this.members.all().filter(({ joining }) => joining !== undefined)
    const leader = joined.find(({ profile }) => profile.memberId === this.leader) ?? joined[0]
    if (leader === undefined) return
    this.startGeneration(
      'CompletingRebalance',
      leader.profile.memberId,
      now + this.members.rebalanceTimeoutMs(),
    )
    for (const member of this.members.all()) member.hasSynced = member.joining === undefined
    for (const member of joined) {
      member.joining?.(this.joinResult(member, this.leader))
      member.joining = undefined
      member.isNew = false
      member.session.renew(now)
    }
  }

  private startGeneration(phase: GroupPhase, leader: string, deadline: number): void {
    if (phase === 'Empty') assert(this.members.size === 0, 'an empty group has no members')
    else assert(this.phase === 'PreparingRebalance', 'a generation follows a join phase')
    this.generationId++
    this.revision++
    this.phase = phase
    this.leader = leader
    this.protocolName = this.members.selectProtocol()
    this.phaseDeadline = deadline
    this.delayedUntil = undefined
  }

  private joinResult({ profile: { memberId } }: Member, leader: string): JoinResult {
    const { generationId, protocolType, protocolName } = this
    const isLeader = memberId === leader
    const members = (isLeader ? this.members.all() : []).map(({ profile }) => ({
      memberId: profile.memberId,
      groupInstanceId: profile.groupInstanceId,
      metadata: metadataFor(profile, protocolName) ?? EMPTY,
    }))
    const skipAssignment = isLeader && this.phase === 'Stable'
    return {
      status: 'NONE',
      memberId,
      generationId,
      protocolType,
      protocolName,
      leader,
      skipAssignment,
      members,
    }
  }

  private assign({ assignments }: SyncRequest, now: number): void {
    assert(this.phase === 'CompletingRebalance', 'a generation has one assignment')
    const byMember = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]))
    this.phase = 'Stable'
    this.revision++
    for (const member of this.members.all()) {
      const assignment = byMember.get(member.profile.memberId) ?? EMPTY
      if (!equalBytes(assignment, member.assignment)) this.flaps.onChange()
      member.assignment = new Uint8Array(assignment)
      this.answerSync(member, now)
    }
  }

  private answerSync(member: Member, now: number): void {
    const { syncing, assignment } = member
    if (syncing === undefined) return
    member.syncing = undefined
    member.session.renew(now)
    const { phase, protocolType, protocolName } = this
    syncing(
      phase === 'Stable'
        ? { status: 'NONE', protocolType, protocolName, assignment }
        : { status: 'REBALANCE_IN_PROGRESS' },
    )
  }
}
