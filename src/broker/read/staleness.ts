// Stale replica detection. A follower without leader contact, or a leader without a lease, is stale
// after `hw_stale_ms`. Its waiting readers are woken so that they get redirected. Only replicas
// with waiting readers are checked.

import type { Clock, Timer } from '../../ports/clock.ts'
import { msUntilAlignedTick } from '../common/aligned-tick.ts'
import { RangeFollower } from '../range/follower.ts'
import { RangeLeader } from '../range/leader.ts'
import type { RangeReplica } from '../range/range-replica.ts'

/** Checks per `hw_stale_ms`. */
const CHECKS_PER_PERIOD = 4

export function isStale({ role, open, context }: RangeReplica): boolean {
  const now = context.clock.monotonic()
  if (role instanceof RangeFollower) {
    const { lastContactMs } = role
    return lastContactMs === undefined || now - lastContactMs >= context.hwStaleMs
  }
  if (!(role instanceof RangeLeader) || open.replicas.length === 1) return false
  return role.unleasedForMs(now) >= context.hwStaleMs
}

export class StaleReplicaMonitor {
  private readonly clock: Clock
  private readonly watched: Set<RangeReplica>
  private readonly everyMs: number
  private timer: Timer | undefined

  constructor(clock: Clock, watched: Set<RangeReplica>, hwStaleMs: number) {
    this.clock = clock
    this.watched = watched
    this.everyMs = hwStaleMs / CHECKS_PER_PERIOD
  }

  start(): void {
    this.timer = this.clock.after(msUntilAlignedTick(this.clock, this.everyMs), () => {
      this.start()
      this.check()
    })
  }

  private check(): void {
    for (const replica of Array.from(this.watched)) {
      if (replica.watchers.none) this.watched.delete(replica)
      else if (isStale(replica)) replica.watchers.wakeAll()
    }
  }

  stop(): void {
    this.timer?.cancel()
  }
}
