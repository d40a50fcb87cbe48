// Keeps one faulty client from holding a group in endless rebalances.

import { backoffMs } from '../../base/timing.ts'
import type { MemberProfile } from '../../model/group/kafka-group.ts'

const WINDOW_MS = 60_000
const FLAPS_MAX = 10
const BAN_MS = 30_000
const ROUNDS_WITHOUT_BACKOFF = 5
const BACKOFF_MS_MIN = 100
const BACKOFF_MS_MAX = 2000
const HISTORY_MAX = 256

/** Counts recent events by key. */
class History {
  private events: { readonly key: string; readonly at: number }[] = []

  count(key: string, since: number): number {
    return this.events.filter((event) => event.key === key && event.at > since).length
  }

  /** Returns the key's count within the window, including this event. */
  add(key: string, now: number): number {
    this.events = [...this.events.slice(1 - HISTORY_MAX), { key, at: now }]
    return this.count(key, now - WINDOW_MS)
  }
}

export class FlapDetector {
  private readonly rounds = new History()
  private readonly departures = new History()
  private readonly bans = new History()
  private rejoins = new History()

  /** Returns the minimum duration of the rebalance that starts now. */
  onRebalance(now: number): number {
    const excess = this.rounds.add('', now) - ROUNDS_WITHOUT_BACKOFF
    return excess > 0 ? backoffMs(excess, BACKOFF_MS_MIN, BACKOFF_MS_MAX) : 0
  }

  /** Cooperative assignors rejoin after each membership change, which is not flapping. */
  onMembershipChange(): void {
    this.rejoins = new History()
  }

  /** A member's rejoin starts a rebalance. Returns true if its client is now banned. */
  onRejoin(profile: MemberProfile, now: number): boolean {
    return this.banAtLimit(profile, this.rejoins.add(profile.memberId, now), now)
  }

  /** Like `onRejoin`, for a departure. Only short-lived members count, unlike a rolling restart. */
  onDeparture(profile: MemberProfile, addedAt: number, now: number): boolean {
    return (
      now - addedAt < WINDOW_MS &&
      this.banAtLimit(profile, this.departures.add(clientKey(profile), now), now)
    )
  }

  isBanned(profile: MemberProfile, now: number): boolean {
    return this.bans.count(clientKey(profile), now - BAN_MS) > 0
  }

  private banAtLimit(profile: MemberProfile, flaps: number, now: number): boolean {
    if (flaps < FLAPS_MAX) return false
    this.bans.add(clientKey(profile), now)
    return true
  }
}

/** Identifies a client across member ids. */
function clientKey({ groupInstanceId, clientHost, clientId }: MemberProfile): string {
  return groupInstanceId ?? `${clientHost}/${clientId}`
}
