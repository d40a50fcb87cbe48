// When a consumer that waits for a record must next check whether it is idle. While records are
// expected, as behind an open transaction, it checks every second. A fail-over or a rebalance at one
// of those checks is then no reason to fail.

import { EastGuardError } from '../../base/errors.ts'
import type { Cluster } from '../network/cluster.ts'
import { OPEN_TRANSACTION_CHECK_MS } from './timings.ts'

export class IdleTimer {
  /** On the monotonic clock. */
  checkAtMs: number
  private readonly cluster: Cluster
  private readonly idleTimeoutMs: number
  private toleratesUntilMs = Number.NEGATIVE_INFINITY

  constructor(cluster: Cluster, idleTimeoutMs: number, startMs: number) {
    this.cluster = cluster
    this.idleTimeoutMs = idleTimeoutMs
    this.checkAtMs = startMs + idleTimeoutMs
  }

  /** For a while after `sinceMs`, a check that meets a transient error is repeated. */
  tolerateFrom(sinceMs: number): void {
    const forMs = Math.max(this.idleTimeoutMs, this.cluster.settings.requestTimeoutMs)
    this.toleratesUntilMs = Math.max(this.toleratesUntilMs, sinceMs + forMs)
  }

  /** `check` resolves with 0 if the consumer is idle, or else with the time until the next check. */
  async isIdle(check: Promise<number>): Promise<boolean> {
    const { clock } = this.cluster.ports
    try {
      const waitMs = await check
      const nowMs = clock.monotonic()
      this.checkAtMs = nowMs + waitMs
      this.tolerateFrom(nowMs)
      return waitMs === 0
    } catch (error) {
      const isTransient = error instanceof EastGuardError && error.retriable
      if (!isTransient || clock.monotonic() >= this.toleratesUntilMs) throw error
      this.checkAtMs = clock.monotonic() + OPEN_TRANSACTION_CHECK_MS
      return false
    }
  }
}
