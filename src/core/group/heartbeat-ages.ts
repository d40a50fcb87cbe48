// How long ago the heartbeats in one partition of the assignments topic were appended, as a lower
// bound on its leader's monotonic clock. The records' own timestamps come from wall clocks, which
// can jump, and so cannot show that a lease has ended.

import { countWhere } from '../../base/collections/binary-search.ts'
import type { GroupMember } from '../../model/group/membership.ts'
import { MEMBER_RECONNECT_MS, SESSION_TIMEOUT_MS_MAX } from '../../model/group/timings.ts'
import { timeoutOf } from './liveness.ts'
import { HEARTBEAT_AGE_RESOLUTION_MS, LEADING_CHECK_MS } from './timings.ts'

/** The records before `nextOffset` were in the log at `atMs`. */
interface Checkpoint {
  readonly openedMs: number
  atMs: number
  nextOffset: number
}

export class HeartbeatAges {
  /** Oldest first. */
  private readonly checkpoints: Checkpoint[] = []
  private availableSinceMs = Infinity
  private leadingAtMs = -Infinity

  /** The records before `nextOffset` are committed. */
  observe(nextOffset: number, nowMs: number): void {
    const { checkpoints } = this
    const last = checkpoints.at(-1)
    if (last !== undefined && nextOffset <= last.nextOffset) return
    if (last !== undefined && nowMs - last.openedMs < HEARTBEAT_AGE_RESOLUTION_MS) {
      last.atMs = nowMs
      last.nextOffset = nextOffset
      return
    }
    checkpoints.push({ openedMs: nowMs, atMs: nowMs, nextOffset })
    while (nowMs - (checkpoints[1]?.atMs ?? nowMs) > SESSION_TIMEOUT_MS_MAX) checkpoints.shift()
  }

  /** This broker leads the partition. A missed call means that it did not, or did not run. */
  onLeading(nowMs: number): void {
    if (this.missedCheck(nowMs)) this.onOutage(nowMs)
    this.leadingAtMs = nowMs
  }

  /** Members may have been unable to send heartbeats until now. */
  onOutage(nowMs: number): void {
    this.availableSinceMs = nowMs
  }

  /** Whether the member has certainly stopped delivering. */
  hasExpired({ heartbeatOffset, profile, replaced }: GroupMember, nowMs: number): boolean {
    return nowMs - this.appendedBy(heartbeatOffset) >= timeoutOf(profile, replaced)
  }

  /** Like `hasExpired`, but only time in which the log took heartbeats counts. */
  hasTimedOut(member: GroupMember, nowMs: number): boolean {
    const neededMs = Math.max(MEMBER_RECONNECT_MS, timeoutOf(member.profile, member.replaced))
    if (this.missedCheck(nowMs) || nowMs - this.availableSinceMs < neededMs) return false
    return this.hasExpired(member, nowMs)
  }

  private missedCheck(nowMs: number): boolean {
    return nowMs - this.leadingAtMs > 1.5 * LEADING_CHECK_MS
  }

  /** The time of the first checkpoint that includes the offset. */
  private appendedBy(offset: number): number {
    const { checkpoints } = this
    const at = countWhere(
      checkpoints.length,
      (i) => (checkpoints[i] as Checkpoint).nextOffset <= offset,
    )
    return checkpoints[at]?.atMs ?? Infinity
  }
}
