// Stale replica detection. A follower without leader contact, or a leader without a lease, is stale
// after `hw_stale_ms`. Its waiting readers are woken so that they get redirected. Only replicas
// with waiting readers are checked.

import { repeat } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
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

export function watchStaleReplicas(
  scope: Scope,
  watched: Set<RangeReplica>,
  hwStaleMs: number,
): void {
  repeat(scope, { intervalMs: hwStaleMs / CHECKS_PER_PERIOD, aligned: true }, () => {
    for (const replica of Array.from(watched)) {
      if (replica.watchers.none) watched.delete(replica)
      else if (isStale(replica)) replica.watchers.wakeAll()
    }
  })
}
