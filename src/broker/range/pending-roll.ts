// Leader side of a segment roll. Resends the proposed end to the coordinator until the outcome is
// known, and proposes CancelEnd after a time-out. The leader never resumes appends without a
// committed decision (docs/internals/replication.md).

import { EastGuardError } from '../../base/errors.ts'
import { backoffMs } from '../../base/timing.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { LeadersEnd, SegmentTiming } from '../../core/segment/types.ts'
import type { SegmentKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { RangeLog } from '../common/range-log.ts'
import type { MetadataLog } from '../metadata/types.ts'
import type { LeaderTicker, Tickable } from './leader-ticker.ts'
import type { RangeReplica } from './range-replica.ts'
import { ROLL_CANCEL_RETRY_MS, ROLL_RESEND_MS_MAX } from './timings.ts'
import type { ReplicaHooks } from './types.ts'

export interface RollDeps {
  readonly clock: Clock
  readonly rangeLog: RangeLog
  readonly metadata: Pick<MetadataLog, 'propose'>
  readonly timing: SegmentTiming
  /** Time-out timer for leaders that wait for acknowledgements or a roll. */
  readonly ticker: LeaderTicker
  readonly hooks: ReplicaHooks
  readonly counters: { readonly endsWithoutFollowers: Counter; readonly endsTakenBack: Counter }
}

interface RollingLeader {
  readonly replica: RangeReplica
  readonly segment: SegmentLeader | undefined
  onProgress(): void
  checkLease(nowMs: number): void
}

export class PendingRoll implements Tickable {
  private readonly context: RollDeps
  private readonly leader: RollingLeader
  private sentAtMs: number | undefined
  private timesSent = 0
  private cancelRetryAtMs = 0
  private cancelling = false

  constructor(context: RollDeps, leader: RollingLeader) {
    this.context = context
    this.leader = leader
  }

  onProgress(): void {
    const { segment, replica } = this.leader
    if (segment === undefined) return
    if (segment.proposedEnd !== undefined && this.sentAtMs === undefined) {
      this.log(segment.proposedEnd)
      this.timesSent = 0
      this.sendEnd()
    }
    if (segment.proposedEnd === undefined) this.sentAtMs = undefined
    // Without followers, only a roll can time out.
    const follows = replica.pending.size > 0 && replica.open.replicas.length > 1
    if (segment.proposedEnd !== undefined) this.context.ticker.addFrozen(this)
    else if (follows) this.context.ticker.add(this)
  }

  private log({ end, highWatermark, failed }: LeadersEnd): void {
    if (failed.length === 0) return
    const { replica } = this.leader
    this.context.counters.endsWithoutFollowers.add(1)
    const what = 'rolling a segment because followers have failed'
    this.context.rangeLog.write('warn', what, () => ({
      ...replica.fields,
      end,
      highWatermark,
      failed,
    }))
  }

  /** Sends the proposed end, if there is one. */
  sendEnd(): void {
    const { segment, replica } = this.leader
    if (segment?.proposedEnd === undefined) return
    this.sentAtMs = this.context.clock.monotonic()
    this.timesSent++
    this.context.hooks.onEndProposed(replica.key, segment.proposedEnd)
  }

  onNewCoordinator(isAffected: (key: SegmentKey) => boolean): void {
    if (isAffected(this.leader.replica.key)) this.sendEnd()
  }

  tick(nowMs: number, stalledMs: number): boolean {
    const { leader } = this
    const { segment, replica } = leader
    if (segment === undefined || replica.status !== 'live') return false
    segment.tick(nowMs, stalledMs)
    leader.onProgress()
    if (replica.pending.size > 0) leader.checkLease(nowMs)
    if (segment.proposedEnd === undefined) return replica.pending.size > 0
    this.resendIfDue(nowMs)
    if (segment.needsCancel) this.cancel(segment.proposedEnd.attempt, nowMs)
    return true
  }

  resendIfDue(nowMs: number): void {
    if (this.sentAtMs === undefined || nowMs - this.sentAtMs >= this.resendMs) this.sendEnd()
  }

  private get resendMs(): number {
    const { retryMs } = this.context.timing
    return Math.max(retryMs, backoffMs(this.timesSent, retryMs, ROLL_RESEND_MS_MAX))
  }

  private cancel(attempt: number, nowMs: number): void {
    const { replica } = this.leader
    if (this.cancelling || nowMs < this.cancelRetryAtMs) return
    this.cancelling = true
    this.cancelRetryAtMs = nowMs + ROLL_CANCEL_RETRY_MS
    this.context.counters.endsTakenBack.add(1)
    this.context.rangeLog.write(
      'warn',
      'cancelling a segment roll that timed out',
      () => replica.fields,
    )
    const { topicId, range, segment } = replica.key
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
