// A member's session timing: how long it may deliver records, and when it may evict a peer.
//
// A member delivers for 5/6 of its timeout from when it SENT an acknowledged heartbeat. A peer
// evicts it a whole timeout after a LATER heartbeat of its own was ACKNOWLEDGED. The log orders
// the two heartbeats, so the lease ends first even though the clocks are not synchronised.

import type { GroupMember, LastHeartbeat, MemberProfile } from '../../model/group/membership.ts'
import { HEARTBEAT_INTERVAL_MS_MAX, STATIC_TAKEOVER_MS } from './timings.ts'

const LEASE_SHARE: number = 5 / 6

export class Liveness {
  readonly heartbeatMs: number
  /** Records may be delivered before this time. */
  leaseEndMs: number = -Infinity
  private readonly leaseMs: number
  private acknowledgedMs = -Infinity
  /** Since when each silent peer has been observed, by the offset of its latest heartbeat. */
  private silent = new Map<number, { readonly memberId: number; readonly sinceMs: number }>()

  constructor(profile: MemberProfile) {
    this.heartbeatMs = Math.min(HEARTBEAT_INTERVAL_MS_MAX, profile.sessionTimeoutMs / 3)
    this.leaseMs = LEASE_SHARE * timeoutOf(profile, profile.instanceId !== '')
  }

  /** `silent` lists the peers with no heartbeat since this member's previous acknowledged one. */
  onAcknowledged(sentMs: number, nowMs: number, silent: readonly LastHeartbeat[]): void {
    this.leaseEndMs = sentMs + this.leaseMs
    // A gap in this member's heartbeats does not count against its peers: the log may have been
    // unavailable to all. A little of it counts, so that a slow log cannot prevent evictions.
    const gapMs = nowMs - this.acknowledgedMs
    const excusedMs = gapMs > 1.5 * this.heartbeatMs ? gapMs - this.heartbeatMs / 4 : 0
    this.silent = new Map(
      silent.map(({ memberId, heartbeatOffset }) => {
        const sinceMs = this.silent.get(heartbeatOffset)?.sinceMs ?? this.acknowledgedMs
        return [heartbeatOffset, { memberId, sinceMs: sinceMs + excusedMs }]
      }),
    )
    this.acknowledgedMs = nowMs
  }

  /** The peers that had timed out at the latest acknowledgement, and when the next one will. */
  expired(members: ReadonlyMap<number, GroupMember>): { targets: LastHeartbeat[]; nextMs: number } {
    const targets: LastHeartbeat[] = []
    let nextMs = Infinity
    for (const [heartbeatOffset, { memberId, sinceMs }] of this.silent) {
      const member = members.get(memberId)
      if (member === undefined) continue
      const dueMs = sinceMs + timeoutOf(member.profile, member.replaced)
      if (dueMs <= this.acknowledgedMs) targets.push({ memberId, heartbeatOffset })
      else nextMs = Math.min(nextMs, dueMs)
    }
    return { targets, nextMs }
  }
}

export function timeoutOf({ sessionTimeoutMs }: MemberProfile, takeover: boolean): number {
  return takeover ? Math.min(sessionTimeoutMs, STATIC_TAKEOVER_MS) : sessionTimeoutMs
}
