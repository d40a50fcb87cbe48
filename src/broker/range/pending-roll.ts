// Leader side of a segment roll. Resends the proposed end to the coordinator until the outcome is
// known, and proposes CancelEnd after a time-out. The leader never resumes appends without a
// committed decision (docs/internals/protocols.md §5).

import { EastGuardError } from '../../base/errors.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { LeadersEnd, SegmentTiming } from '../../core/segment/types.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Log } from '../../ports/log.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { LeaderTicker, Tickable } from './leader-ticker.ts'
import type { RangeReplica } from './range-replica.ts'
import type { ReplicaHooks } from './types.ts'

const CANCEL_RETRY_MS = 1000

export interface RollDeps {
  readonly clock: Clock
  readonly log: Log
  readonly metadata: Pick<MetadataLog, 'propose'>
  readonly timing: SegmentTiming
  /** Time-out timer for leaders that wait for acknowledgements or a roll. */
  readonly ticker: LeaderTicker
  readonly hooks: ReplicaHooks
  readonly counters: { readonly endsWithoutFollowers: Counter; readonly endsTakenBack: Counter }
}

interface RollingLeader {
  readonly copy: RangeReplica
  readonly segment: SegmentLeader | undefined
  onProgress(): void
  checkLease(nowMs: number): void
}

export class PendingRoll implements Tickable {
  private readonly context: RollDeps
  private readonly leader: RollingLeader
  private sentAtMs: number | undefined
  private cancelAgainAtMs = 0
  private cancelling = false

  constructor(context: RollDeps, leader: RollingLeader) {
    this.context = context
    this.leader = leader
  }

  onProgress(): void {
    const { segment, copy } = this.leader
    if (segment === undefined) return
    if (segment.given !== undefined && this.sentAtMs === undefined) {
      this.log(segment.given)
      this.sendEnd()
    }
    if (segment.given === undefined) this.sentAtMs = undefined
    // Without followers, only a roll can time out.
    const follows = copy.pending.size > 0 && copy.open.replicas.length > 1
    if (segment.given !== undefined || follows) this.context.ticker.add(this)
  }

  private log({ end, highWatermark, failed }: LeadersEnd): void {
    if (failed.length === 0) return
    const { copy } = this.leader
    this.context.counters.endsWithoutFollowers.add(1)
    const what = 'rolling a segment because followers have failed'
    this.context.log.warn(what, { ...copy.fields, end, highWatermark, failed })
  }

  private sendEnd(): void {
    const { segment, copy } = this.leader
    if (segment?.given === undefined) return
    this.sentAtMs = this.context.clock.monotonic()
    this.context.hooks.gave(copy.key, segment.given)
  }

  tick(nowMs: number, stalledMs: number): boolean {
    const { leader } = this
    const { segment, copy } = leader
    if (segment === undefined || copy.status !== 'live') return false
    segment.tick(nowMs, stalledMs)
    leader.onProgress()
    if (copy.pending.size > 0) leader.checkLease(nowMs)
    if (segment.given === undefined) return copy.pending.size > 0
    if (this.sentAtMs === undefined || nowMs - this.sentAtMs >= this.context.timing.retryMs)
      this.sendEnd()
    if (segment.wantsCancel) this.cancel(segment.given.attempt, nowMs)
    return true
  }

  private cancel(attempt: number, nowMs: number): void {
    const { copy } = this.leader
    if (this.cancelling || nowMs < this.cancelAgainAtMs) return
    this.cancelling = true
    this.cancelAgainAtMs = nowMs + CANCEL_RETRY_MS
    this.context.counters.endsTakenBack.add(1)
    this.context.log.warn('cancelling a segment roll that timed out', copy.fields)
    const { topicId, range, segment } = copy.key
    this.context.metadata.propose({ kind: 'CancelEnd', topicId, range, segment, attempt }).then(
      () => {
        this.cancelling = false
      },
      (error: unknown) => {
        this.cancelling = false
        if (!(error instanceof EastGuardError)) throw error
      },
    )
  }

  clear(): void {
    this.sentAtMs = undefined
    this.context.ticker.delete(this)
  }
}
