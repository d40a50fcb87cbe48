// Keeps one faulty client from holding a group in endless rebalances. Frequent rebalances are slowed
// down, and a member whose rebalances change nothing is removed.
//
// Only a static member can be banned. An address and a client id do not identify a consumer: the
// workers of a host, or the clients behind a NAT, share both.

import { backoffMs } from '../../base/timing.ts'
import type { MemberProfile } from '../../model/group/kafka-group.ts'
import { FLAP_BACKOFF_MS_MAX, FLAP_BACKOFF_MS_MIN, FLAP_BAN_MS, FLAP_WINDOW_MS } from './timings.ts'

const FLAPS_MAX = 10
const ROUNDS_WITHOUT_BACKOFF = 5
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
    return this.count(key, now - FLAP_WINDOW_MS)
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
    return excess > 0 ? backoffMs(excess, FLAP_BACKOFF_MS_MIN, FLAP_BACKOFF_MS_MAX) : 0
  }

  /** The members, their topics or their assignments have changed, so the rejoins had a purpose. */
  onChange(): void {
    this.rejoins = new History()
  }

  /** A member's rejoin starts a rebalance. Returns true if the member is to be removed. */
  onRejoin(profile: MemberProfile, now: number): boolean {
    if (this.rejoins.add(profile.memberId, now) < FLAPS_MAX) return false
    if (profile.groupInstanceId !== null) this.bans.add(profile.groupInstanceId, now)
    return true
  }

  /** A departure starts a rebalance. Returns true if the member is now banned. */
  onDeparture({ groupInstanceId }: MemberProfile, addedAt: number, now: number): boolean {
    if (groupInstanceId === null || now - addedAt >= FLAP_WINDOW_MS) return false
    if (this.departures.add(groupInstanceId, now) < FLAPS_MAX) return false
    this.bans.add(groupInstanceId, now)
    return true
  }

  isBanned({ groupInstanceId }: MemberProfile, now: number): boolean {
    return groupInstanceId !== null && this.bans.count(groupInstanceId, now - FLAP_BAN_MS) > 0
  }
}
