// Logs one line when local shards stay leaderless for longer than an election, and one on recovery.

import type { Log } from '../../../ports/log.ts'
import { LEADERLESS_CHECK_MS, LEADERLESS_WARNING_MS } from '../timings.ts'

export class LeaderlessMonitor {
  private readonly log: Log
  private readonly count: () => number
  private readonly onTimeout: () => void
  private nextCheckMs = 0
  /** Time since which every check has found a leaderless shard. */
  private sinceMs: number | undefined
  private warned = false

  /** `count` returns the current number of leaderless shards. */
  constructor(log: Log, count: () => number, onTimeout: () => void) {
    this.log = log
    this.count = count
    this.onTimeout = onTimeout
  }

  tick(now: number): void {
    if (now < this.nextCheckMs) return
    this.nextCheckMs = now + LEADERLESS_CHECK_MS
    const shards = this.count()
    if (shards === 0) this.onHealthy()
    else this.missing(shards, now)
  }

  private onHealthy(): void {
    if (this.warned) this.log.info('all metadata shards on this broker have a leader again')
    this.sinceMs = undefined
    this.warned = false
  }

  private missing(shards: number, now: number): void {
    this.sinceMs ??= now
    if (this.warned || now - this.sinceMs < LEADERLESS_WARNING_MS) return
    this.warned = true
    this.onTimeout()
    this.log.warn('metadata shards have no leader: a quorum of their replicas is unreachable', {
      shards,
    })
  }
}
