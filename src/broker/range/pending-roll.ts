// Leader side of a segment roll. Resends the proposed end to the coordinator until the outcome is
// known, and proposes CancelEnd after a time-out. The leader never resumes appends without a
// committed decision (docs/internals/protocols.md §5).

import { EastGuardError } from '../../base/errors.ts'
import type { LeadersEnd } from '../../core/segment/types.ts'
import type { RangeLeader } from './leader.ts'
import type { Tickable } from './leader-ticker.ts'

const CANCEL_RETRY_MS = 1000

export class PendingRoll implements Tickable {
  private readonly leader: RangeLeader
  private sentAtMs: number | undefined
  private cancelAgainAtMs = 0
  private cancelling = false

  constructor(leader: RangeLeader) {
    this.leader = leader
  }

  onProgress(): void {
    const { segment, context, copy } = this.leader
    if (segment === undefined) return
    if (segment.given !== undefined && this.sentAtMs === undefined) {
      this.log(segment.given)
      this.sendEnd()
    }
    if (segment.given === undefined) this.sentAtMs = undefined
    // Without followers, only a roll can time out.
    const follows = copy.pending.size > 0 && copy.open.replicas.length > 1
    if (segment.given !== undefined || follows) context.ticker.add(this)
  }

  private log({ end, highWatermark, failed }: LeadersEnd): void {
    if (failed.length === 0) return
    const { context, copy } = this.leader
    context.counters.endsWithoutFollowers.add(1)
    const what = 'rolling a segment because followers have failed'
    context.log.warn(what, { ...copy.fields, end, highWatermark, failed })
  }

  private sendEnd(): void {
    const { segment, context, copy } = this.leader
    if (segment?.given === undefined) return
    this.sentAtMs = context.clock.monotonic()
    context.hooks.gave(copy.key, segment.given)
  }

  tick(nowMs: number, stalledMs: number): boolean {
    const { leader } = this
    const { segment, copy, context } = leader
    if (segment === undefined || copy.status !== 'live') return false
    segment.tick(nowMs, stalledMs)
    leader.onProgress()
    if (copy.pending.size > 0) leader.checkLease(nowMs)
    if (segment.given === undefined) return copy.pending.size > 0
    if (this.sentAtMs === undefined || nowMs - this.sentAtMs >= context.timing.retryMs)
      this.sendEnd()
    if (segment.wantsCancel) this.cancel(segment.given.attempt, nowMs)
    return true
  }

  private cancel(attempt: number, nowMs: number): void {
    const { copy, context } = this.leader
    if (this.cancelling || nowMs < this.cancelAgainAtMs) return
    this.cancelling = true
    this.cancelAgainAtMs = nowMs + CANCEL_RETRY_MS
    context.counters.endsTakenBack.add(1)
    context.log.warn('cancelling a segment roll that timed out', copy.fields)
    const { topicId, range, segment } = copy.key
    context.metadata.propose({ kind: 'CancelEnd', topicId, range, segment, attempt }).then(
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
    this.leader.context.ticker.delete(this)
  }
}
