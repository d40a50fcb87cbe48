// The state of a consumer group, and the changes that members of both protocols make to it.
//
//   a member or topic changes ──> group epoch + 1 ──> new target assignment ──> each member reconciles

import {
  type ConsumerGroupSnapshot,
  type ConsumerProfile,
  type Refusal,
  STATIC_LEAVE_EPOCH,
  type SubscribedTopic,
  selectAssignor,
} from '../../../model/group/consumer-group.ts'
import { Probation } from '../../../model/group/probation.ts'
import { type OnRemoved, type RemovalReason, sameProtocols } from '../members.ts'
import { Session } from '../session.ts'
import { ASSIGNMENT_INTERVAL_MS } from '../timings.ts'
import { assign } from './assignors.ts'
import { type GroupSize, sizeRefusal } from './limits.ts'
import { type ConsumerMember, ConsumerMembers, consumerProfileBytes } from './members.ts'
import { epochsOf, grantsOf, keysOf, listOf, type PartitionKey } from './partition-keys.ts'
import { type SharedSubscription, Subscriptions, type TopicLookup } from './subscriptions.ts'

/** From this many partitions and members on, joins and departures share one assignment per interval. */
const LARGE_GROUP = 1000

export interface GroupHost {
  readonly lookUp: TopicLookup
  readonly onRemoved: OnRemoved
}

/** A member's settings, from a join or a heartbeat. */
export interface MemberUpdate {
  readonly profile: ConsumerProfile
  readonly subscription: SharedSubscription
  /** The topics that the pattern selects, if they are known. */
  readonly matches?: readonly string[] | undefined
}

export class GroupState {
  /** Grows with each change that must be stored before a member sees it. */
  revision = 0
  groupEpoch: number
  assignmentEpoch: number
  /** No member's deadline is earlier. */
  nextDeadline = Infinity
  /** Set while topics that have grown take the group beyond its limits. */
  oversize: Refusal | undefined
  readonly members = new ConsumerMembers()
  readonly subscriptions: Subscriptions
  private readonly host: GroupHost
  private assignFrom = -Infinity
  /** By `nameOf`. It is not stored, so a new coordinator ends every probation. */
  private probation = new Probation<string>()
  /** When to check whether a member without partitions should get some. */
  private reviewAt = -Infinity

  /** Restored members start a full session, and a full rebalance time-out. */
  constructor(snapshot: ConsumerGroupSnapshot, now: number, host: GroupHost) {
    this.host = host
    this.groupEpoch = snapshot.groupEpoch
    this.assignmentEpoch = snapshot.assignmentEpoch
    this.subscriptions = new Subscriptions(host.lookUp, snapshot.topics)
    const subscriptions = snapshot.subscriptions.map((each) => this.subscriptions.restore(each))
    for (const stored of snapshot.members) {
      const { subscription, epoch, previousEpoch, assigned, revoking, target, ...profile } = stored
      const member = this.add({
        ...newMember(profile, subscriptions[subscription] as SharedSubscription),
        epoch,
        previousEpoch,
        assigned: epochsOf(assigned),
        revoking: epochsOf(revoking),
        target: new Set(keysOf(target)),
        session: new Session(now),
      })
      if (member.revoking.size > 0) this.startRebalanceTimeout(member, now)
      else if (epoch !== STATIC_LEAVE_EPOCH) member.unstoredEpochMax = this.assignmentEpoch
    }
    this.updateNextDeadline()
    this.oversize = this.refusalFor(this.size)
  }

  snapshot(): ConsumerGroupSnapshot {
    const entries = this.subscriptions.all()
    const indexes = new Map(entries.map((entry, index) => [entry, index]))
    return {
      groupEpoch: this.groupEpoch,
      assignmentEpoch: this.assignmentEpoch,
      topics: this.subscriptions.existingTopics(),
      subscriptions: entries.map(({ topics, pattern, user, matches }) => ({
        topics,
        pattern,
        user,
        matches,
      })),
      members: this.members.all().map((member) => ({
        ...member.profile,
        subscription: indexes.get(member.subscription) as number,
        epoch: member.epoch,
        previousEpoch: member.previousEpoch,
        assigned: grantsOf(member.assigned),
        revoking: grantsOf(member.revoking),
        target: listOf(member.target),
      })),
    }
  }

  /** Adds a member, or updates or replaces `existing`. A refusal changes nothing. */
  update(
    existing: ConsumerMember | undefined,
    update: MemberUpdate,
    now: number,
  ): ConsumerMember | Refusal {
    const { profile, subscription, matches } = update
    const refusal = this.updateRefusal(existing, update)
    if (refusal !== undefined) return refusal
    this.oversize = undefined
    const member = existing ?? this.add(newMember(profile, subscription))
    if (existing === undefined) this.probation.onJoined(nameOf(member), now)
    const { profile: before, subscription: subscribed } = member
    const assignor = before.assignor === profile.assignor ? undefined : this.assignor()
    if (!isSameProfile(before, profile)) {
      this.members.setProfile(member, profile)
      this.revision++
    }
    if (subscription !== subscribed) {
      this.subscriptions.retain(subscription)
      member.subscription = subscription
    }
    const hasNewMatches =
      matches !== undefined && this.subscriptions.setMatches(subscription, matches)
    if (subscription !== subscribed) this.subscriptions.release(subscribed)
    // No member may be given a topic that it has just dropped.
    if (subscription !== subscribed) this.assignFrom = -Infinity
    const hasNewAssignor = assignor !== undefined && assignor !== this.assignor()
    if (existing === undefined || subscription !== subscribed || hasNewMatches || hasNewAssignor)
      this.raiseEpoch()
    return member
  }

  remove(members: readonly ConsumerMember[], reason: RemovalReason, now: number): void {
    if (members.length === 0) return
    for (const member of members) {
      if (reason !== 'session timeout') this.probation.onLeft(nameOf(member), now)
      else this.probation.onTimedOut(nameOf(member), member.profile.sessionTimeoutMs, now)
      this.members.delete(member)
      this.subscriptions.release(member.subscription)
      this.host.onRemoved(member.profile, reason)
    }
    this.raiseEpoch()
    this.oversize &&= this.refusalFor(this.size)
    if (this.members.size === 0) this.assignmentEpoch = this.groupEpoch
  }

  updateTopics(topics: ReadonlyMap<string, SubscribedTopic | undefined>): void {
    const changes = [...topics].map(([name, topic]) => this.subscriptions.updateTopic(name, topic))
    if (!changes.includes(true)) return
    this.raiseEpoch()
    this.oversize = this.refusalFor(this.size)
  }

  /** After a rollback to the stored state, which must not extend any session. */
  keepDeadlines(previous: GroupState): void {
    const names = new Set(this.members.all().map(nameOf))
    this.probation = previous.probation
    this.probation.retain((name) => names.has(name))
    for (const member of this.members.all()) {
      const before = previous.members.get(member.profile.memberId)
      if (before === undefined) continue
      member.session = before.session
      if (member.revoking.size > 0)
        member.rebalanceDeadline = Math.min(member.rebalanceDeadline, before.rebalanceDeadline)
    }
    this.nextDeadline = Math.min(this.nextDeadline, previous.nextDeadline)
  }

  assignIfDue(now: number): void {
    if (now >= this.reviewAt && this.assignmentEpoch === this.groupEpoch && !this.oversize)
      this.review(now)
    if (this.assignmentEpoch === this.groupEpoch || now < this.assignFrom || this.oversize) return
    const { subscriptions } = this
    const members = this.members.all()
    const targets = this.computeTargets(members, now)
    for (const [index, member] of members.entries()) member.target = targets[index] ?? member.target
    this.assignmentEpoch = this.groupEpoch
    this.revision++
    if (subscriptions.partitions + members.length >= LARGE_GROUP)
      this.assignFrom = now + ASSIGNMENT_INTERVAL_MS
  }

  private review(now: number): void {
    this.reviewAt = Infinity
    const members = this.members.all()
    if (members.every(({ target }) => target.size > 0)) return
    const targets = this.computeTargets(members, now)
    if (members.some(({ target }, i) => target.size === 0 && targets[i]?.size !== 0))
      this.raiseEpoch()
  }

  /** A member on probation gets nothing, unless it has a topic that no established member reads. */
  private computeTargets(
    members: readonly ConsumerMember[],
    now: number,
  ): ReturnType<typeof assign> {
    const { subscriptions, probation } = this
    const topics = new Map(
      subscriptions.all().map((entry) => [entry, subscriptions.topicsOf(entry)]),
    )
    const waiting = new Set(members.filter((member) => probation.includes(nameOf(member), now)))
    if (waiting.size > 0) {
      const idsOf = (entry: SharedSubscription): string[] =>
        (topics.get(entry) ?? []).map(({ topicId }) => topicId)
      const established = members.filter((member) => !waiting.has(member))
      const read = new Set(
        [...new Set(established.map((each) => each.subscription))].flatMap(idsOf),
      )
      for (const member of waiting)
        if (!idsOf(member.subscription).every((id) => read.has(id))) waiting.delete(member)
    }
    this.reviewAt = Math.min(...[...waiting].map((member) => probation.endOf(nameOf(member), now)))
    return assign(
      this.assignor(),
      members.map((member) => ({
        name: nameOf(member),
        topics: waiting.has(member) ? [] : (topics.get(member.subscription) ?? []),
        previous: member.target,
      })),
    )
  }

  /** Returns whether the member's partitions changed. `seenEpoch` is the epoch that it is known to have. */
  reconcile(
    member: ConsumerMember,
    seenEpoch: number,
    owned: ReadonlySet<PartitionKey> | undefined,
    now: number,
  ): boolean {
    this.assignIfDue(now)
    const { epoch } = member
    const subscribedIds = (): Set<string> =>
      new Set(this.subscriptions.topicsOf(member.subscription).map(({ topicId }) => topicId))
    const hasChanged = this.members.reconcile(member, this.assignmentEpoch, owned, subscribedIds)
    member.unstoredEpochMax = 0
    if (hasChanged || member.epoch !== epoch) member.previousEpoch = seenEpoch
    if (hasChanged) this.revision++
    if (hasChanged || member.revoking.size === 0) member.rebalanceDeadline = Infinity
    if (member.revoking.size > 0) this.startRebalanceTimeout(member, now)
    this.renewSession(member, now)
    return hasChanged
  }

  renewSession(member: ConsumerMember, now: number): void {
    member.session.renew(now)
    this.nextDeadline = Math.min(this.nextDeadline, sessionDeadline(member))
  }

  /** Does nothing if it is already running. */
  startRebalanceTimeout(member: ConsumerMember, now: number): void {
    member.rebalanceDeadline = Math.min(
      member.rebalanceDeadline,
      now + member.profile.rebalanceTimeoutMs,
    )
    this.nextDeadline = Math.min(this.nextDeadline, member.rebalanceDeadline)
  }

  tick(now: number): void {
    this.remove(
      this.members.all().filter((member) => sessionDeadline(member) <= now),
      'session timeout',
      now,
    )
    this.remove(
      this.members.all().filter(({ rebalanceDeadline }) => rebalanceDeadline <= now),
      'rebalance timeout',
      now,
    )
    this.updateNextDeadline()
  }

  updateNextDeadline(): void {
    this.nextDeadline = Math.min(
      ...this.members.all().map((each) => Math.min(sessionDeadline(each), each.rebalanceDeadline)),
    )
  }

  private add(member: ConsumerMember): ConsumerMember {
    this.members.add(member)
    this.subscriptions.retain(member.subscription)
    return member
  }

  private assignor(): ReturnType<typeof selectAssignor> {
    return selectAssignor(this.members.all().map(({ profile }) => profile))
  }

  private raiseEpoch(): void {
    this.groupEpoch++
    this.revision++
  }

  private get size(): GroupSize {
    const { members, subscriptions } = this
    return {
      members: members.size,
      profileBytes: members.bytes,
      subscriptions: subscriptions.all(),
    }
  }

  private refusalFor(size: GroupSize): Refusal | undefined {
    return sizeRefusal(size, (name) => this.subscriptions.topicOf(name))
  }

  private updateRefusal(
    existing: ConsumerMember | undefined,
    update: MemberUpdate,
  ): Refusal | undefined {
    const { profile, subscription, matches = subscription.matches } = update
    const growth =
      consumerProfileBytes(profile) - (existing ? consumerProfileBytes(existing.profile) : 0)
    const left = existing?.subscription
    if (growth <= 0 && subscription === left && matches === subscription.matches)
      return this.oversize
    const { members, profileBytes, subscriptions } = this.size
    const after = [...new Set([...subscriptions, subscription])].map((each) => ({
      ...each,
      matches: each === subscription ? matches : each.matches,
      members: each.members + Number(each === subscription) - Number(each === left),
    }))
    return this.refusalFor({
      members: members + Number(existing === undefined),
      profileBytes: profileBytes + growth,
      subscriptions: after.filter((each) => each.members > 0),
    })
  }
}

/** Static members sort first, so that dynamic ones do not change their order. */
function nameOf({ profile: { groupInstanceId, memberId } }: ConsumerMember): string {
  return groupInstanceId === null ? `1${memberId}` : `0${groupInstanceId}`
}

function sessionDeadline({ session, profile }: ConsumerMember): number {
  return session.deadline(profile.sessionTimeoutMs)
}

function newMember(profile: ConsumerProfile, subscription: SharedSubscription): ConsumerMember {
  return {
    profile,
    subscription,
    epoch: 0,
    previousEpoch: 0,
    sentEpoch: 0,
    unstoredEpochMax: 0,
    assigned: new Map(),
    revoking: new Map(),
    target: new Set(),
    session: new Session(Infinity),
    rebalanceDeadline: Infinity,
  }
}

const PROFILE_FIELDS = [
  'memberId',
  'groupInstanceId',
  'clientId',
  'clientHost',
  'sessionTimeoutMs',
  'rebalanceTimeoutMs',
  'rackId',
  'assignor',
] as const

function isSameProfile(a: ConsumerProfile, b: ConsumerProfile): boolean {
  return PROFILE_FIELDS.every((field) => a[field] === b[field]) && sameProtocols(a, b)
}
