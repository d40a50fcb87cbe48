// Logs one line when local shards stay leaderless for longer than an election, and one on recovery.

import type { Log } from '../../../ports/log.ts'

const TELL_MS = 5000
const LOOK_MS = 500

export class Leaderless {
  private readonly log: Log
  private readonly count: () => number
  private lookAtMs = 0
  /** Time since which every check has found a leaderless shard. */
  private sinceMs: number | undefined
  private told = false

  /** `count` returns the current number of leaderless shards. */
  constructor(log: Log, count: () => number) {
    this.log = log
    this.count = count
  }

  tick(now: number): void {
    if (now < this.lookAtMs) return
    this.lookAtMs = now + LOOK_MS
    const shards = this.count()
    if (shards === 0) this.well()
    else this.missing(shards, now)
  }

  private well(): void {
    if (this.told) this.log.info('all metadata shards on this broker have a leader again')
    this.sinceMs = undefined
    this.told = false
  }

  private missing(shards: number, now: number): void {
    this.sinceMs ??= now
    if (this.told || now - this.sinceMs < TELL_MS) return
    this.told = true
    this.log.warn('metadata shards have no leader: a quorum of their replicas is unreachable', {
      shards,
    })
  }
}
