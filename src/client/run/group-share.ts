// A member's share of a rate limit for its whole group. The shares are a function of the group's
// state, and add up to at most the limit. A member lowers its share at once. It raises it only after
// every peer must have seen the change or lost its lease, and their earlier calls have expired.
//
// Take the latest state that all members with a lease had seen when an interval began. Throughout
// that interval, each member stays within its share of that state, so the group keeps the limit.

import type { GroupState } from '../../core/group/group-state.ts'
import { timeoutOf } from '../../core/group/liveness.ts'
import type { GroupMember, SubscribedTopic } from '../../model/group/membership.ts'
import type { MemberPolicy } from '../group/member.ts'
import type { GroupSettings } from '../group/settings.ts'
import type { ClientPorts } from '../ports.ts'
import type { RateLimit } from './api.ts'
import type { CallLimit } from './call-gate.ts'

const NO_SHARE =
  "the group's rateLimit has fewer calls than the group has members, so this member's partitions wait until an older member leaves; raise calls, or run fewer members"

export class GroupShare implements CallLimit, MemberPolicy {
  readonly intervalMs: number
  private readonly ports: ClientPorts
  private readonly settings: GroupSettings
  private readonly total: number
  private readonly onRise: () => void
  private latest = 0
  /** The lower shares that preceded it, and still apply. */
  private earlier: { readonly calls: number; readonly untilMs: number }[] = []
  private reported: string | undefined

  constructor(ports: ClientPorts, settings: GroupSettings, limit: RateLimit, onRise: () => void) {
    this.ports = ports
    this.settings = settings
    this.total = limit.calls
    this.intervalMs = limit.intervalMs
    this.onRise = onRise
  }

  get calls(): number {
    return this.holding().reduce((least, { calls }) => Math.min(least, calls), this.latest)
  }

  get risesAtMs(): number {
    return this.holding().reduce((first, { untilMs }) => Math.min(first, untilMs), Infinity)
  }

  onState(state: GroupState, memberId: number, followsGap: boolean): void {
    const previous = followsGap ? 0 : this.latest
    this.latest = shareOf(memberId, state, this.total)
    if (this.latest <= previous) return
    const waitMs = longestLeaseMs(state, memberId) + this.intervalMs
    this.holding().push({ calls: previous, untilMs: this.ports.clock.monotonic() + waitMs })
    this.onRise()
  }

  /** A member for which the limit has no call leaves its topics to the older ones that read them. */
  topicsToRead(
    topics: readonly SubscribedTopic[],
    { members }: GroupState,
    memberId: number,
  ): readonly SubscribedTopic[] {
    const older = [...members.values()].filter((each) => each.memberId < memberId && !each.replaced)
    const first = older.sort(byAge).slice(0, this.total)
    if (first.length < this.total) {
      this.reported = undefined
      return topics
    }
    // With `stopAtEnd` it would end at once, and so might the owner whose partitions it was to take.
    const covered = this.settings.reading.stopAtEnd ? [] : first.flatMap((each) => each.topics)
    const ids = new Set(covered.map(({ topicId }) => topicId))
    const kept = topics.filter(({ topicId }) => !ids.has(topicId))
    if (kept.length === 0)
      this.report(
        'warn',
        "standing by, because older members have all calls of the group's rateLimit",
      )
    else if (this.latest === 0) this.report('error', NO_SHARE)
    return kept
  }

  private holding(): GroupShare['earlier'] {
    if (this.earlier.length === 0) return this.earlier
    const nowMs = this.ports.clock.monotonic()
    this.earlier = this.earlier.filter(({ untilMs }) => untilMs > nowMs)
    return this.earlier
  }

  private report(level: 'warn' | 'error', message: string): void {
    if (this.reported !== message)
      this.ports.log[level](message, { group: this.settings.group, calls: this.total })
    this.reported = message
  }
}

/** Each owner of partitions gets one call, the oldest first. The rest is divided by partitions. */
function shareOf(memberId: number, { owners }: GroupState, total: number): number {
  const all = new Set<number>()
  let [own, older] = [0, 0]
  for (const owner of owners.values()) {
    all.add(owner.memberId)
    if (owner.memberId === memberId) own++
    else if (owner.memberId < memberId) older++
  }
  if (own === 0) return 0
  if (all.size > total) return Number([...all].filter((id) => id < memberId).length < total)
  const upTo = (partitions: number): number =>
    Math.floor(((total - all.size) * partitions) / owners.size)
  return 1 + upTo(older + own) - upTo(older)
}

/** An upper bound on how long a peer can start calls without having seen `state`. */
function longestLeaseMs({ members }: GroupState, memberId: number): number {
  let longestMs = 0
  for (const { memberId: id, profile } of members.values())
    if (id !== memberId)
      longestMs = Math.max(longestMs, timeoutOf(profile, profile.instanceId !== ''))
  return longestMs
}

function byAge(a: GroupMember, b: GroupMember): number {
  return a.memberId - b.memberId
}
