// Exponential back-off that excludes recently failed brokers from placement for up to ten seconds.
// A broker's failure count resets after a minute without failures.

import { backoffMs } from '../../base/timing.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  BROKER_FAILURE_MEMORY_MS,
  FAILED_BROKER_BACKOFF_MS_MIN,
  SEGMENT_BACKOFF_MS_MAX,
} from './timings.ts'

export class BrokerBackoff {
  private readonly failures = new Map<NodeId, { times: number; untilMs: number }>()

  recordFailure(node: NodeId, nowMs: number): void {
    const times = (this.failures.get(node)?.times ?? 0) + 1
    this.failures.delete(node)
    this.failures.set(node, {
      times,
      untilMs: nowMs + backoffDelayMs(times, FAILED_BROKER_BACKOFF_MS_MIN),
    })
  }

  /** Clears the broker's failure history. */
  reset(node: NodeId): void {
    this.failures.delete(node)
  }

  /** Returns the excluded brokers, oldest failure first. */
  excludedAt(nowMs: number): Set<NodeId> {
    const now = new Set<NodeId>()
    for (const [node, { untilMs }] of this.failures) {
      if (untilMs > nowMs) now.add(node)
      else if (nowMs - untilMs > BROKER_FAILURE_MEMORY_MS) this.failures.delete(node)
    }
    return now
  }
}

/** Back-off delay that doubles with every failure, up to ten seconds. */
export function backoffDelayMs(failures: number, leastMs: number): number {
  return backoffMs(failures, leastMs, SEGMENT_BACKOFF_MS_MAX)
}
