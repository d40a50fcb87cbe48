// Leader state machine for one open segment. It tracks the appended end, each replica's durable end
// and the high watermark. It never handles entry data.
//
//   open ──── roll: what is in flight commits ───────> closing ─┐
//    │ ^                                 │ a follower fails     │ end = high watermark
//    │ │                                 v                      v
//    └─┼──── a follower fails ───────> holding ─────────────> frozen ──── the seal commits ────> ended
//      │      all others, and it itself, ^ have everything      │
//      │                                 └── some have failed ──┤ CancelEnd of the attempt given commits
//      └──────────────────────────────────── none has ──────────┘ (the leader itself asks for it only then)
//
//   from any state:    a fence ──> fenced (final)                                   a seal ──> ended
//
// The end reported to the coordinator covers every appended entry. It may commit at any time, so a
// frozen leader neither appends nor advances the high watermark. Only the metadata log unfreezes
// it, by a seal or a higher attempt; a time-out never does.
//
// A failed follower never rejoins the segment. The high watermark stops at its last
// acknowledgement, so the segment must be rolled.

import { assert } from '../../base/assert.ts'
import type { NodeId } from '../../model/ids.ts'
import { FollowerFailureDetector } from './follower-failure-detector.ts'
import type { EndReason, FailedReplica, LeadersEnd, SegmentTiming } from './types.ts'

export type LeaderMode = 'open' | 'closing' | 'holding' | 'frozen' | 'fenced' | 'ended'

/** The segment's committed state, from a linearizable read or an applied metadata entry. */
export type CommittedSegmentState =
  | { readonly state: 'open'; readonly attempt: number }
  | { readonly state: 'sealed'; readonly endEntry: number }

interface FollowerProgress {
  readonly node: NodeId
  acked: number
  /** Start of the current wait for this follower's next acknowledgement. */
  behindSinceMs: number
  failure: FailedReplica | undefined
}

export interface SegmentLeaderOptions {
  readonly followers: readonly NodeId[]
  /** The segment's current roll attempt, from the metadata. */
  readonly attempt: number
  readonly timing: SegmentTiming
  /** Shared by a broker's segments. By default, followers are judged on this segment alone. */
  readonly detector?: FollowerFailureDetector
}

export class SegmentLeader {
  end = 0
  durableEnd = 0
  /** Everything below is durable on every replica, or sealed. */
  highWatermark = 0
  mode: LeaderMode = 'open'
  /** The end to keep resending to the coordinator while frozen. */
  proposedEnd: LeadersEnd | undefined
  /** The roll timed out, so the broker should keep requesting CancelEnd. */
  needsCancel = false
  /** A reported end may still commit. */
  private isEndPending = false
  private attempt: number
  private why: EndReason = 'policy'
  private frozenSinceMs: number | undefined
  private readonly following: readonly FollowerProgress[]
  private readonly timing: SegmentTiming
  private readonly detector: FollowerFailureDetector

  constructor({ followers, attempt, timing, detector }: SegmentLeaderOptions) {
    this.following = followers.map((node) => {
      return { node, acked: 0, behindSinceMs: 0, failure: undefined }
    })
    this.attempt = attempt
    this.timing = timing
    this.detector = detector ?? new FollowerFailureDetector(timing.replicaAckTimeoutMs)
  }

  /** Does not check the lease; the caller must. */
  get mayAppend(): boolean {
    return this.mode === 'open'
  }

  /** Whether a seal may have committed, even if this broker has not applied it yet. */
  get mayBeSealed(): boolean {
    return this.isEndPending || this.mode === 'fenced' || this.mode === 'ended'
  }

  /** The follower's last accepted acknowledgement. */
  ackedEnd(node: NodeId): number {
    return this.followerOf(node).acked
  }

  get failedReplicas(): readonly FailedReplica[] {
    return this.following.flatMap(({ failure }) => (failure === undefined ? [] : [failure]))
  }

  // Appends and acknowledgements.

  /** Records that one entry was queued for the WAL and the followers. */
  onAppended(nowMs: number): void {
    assert(this.mayAppend, `a leader appends only to a segment that is open, not ${this.mode}`)
    for (const follower of this.following) {
      if (follower.acked === this.end) follower.behindSinceMs = nowMs
    }
    this.end++
  }

  onDurable(end: number): void {
    assert(end <= this.end, `${end} entries are durable of ${this.end} appended`)
    if (end <= this.durableEnd) return
    this.durableEnd = end
    this.advance()
  }

  onAck(node: NodeId, end: number, nowMs: number): void {
    const follower = this.followerOf(node)
    if (follower.failure !== undefined || end <= follower.acked) return
    if (end > this.end) {
      const reason = `it acknowledged ${end} entries, but only ${this.end} exist`
      return this.onFollowerFailed(node, reason)
    }
    follower.acked = end
    this.detector.onAck(node, nowMs - follower.behindSinceMs, nowMs)
    follower.behindSinceMs = nowMs
    this.advance()
  }

  // Ending the segment.

  /** Marks a follower as failed: it refused an entry, restarted or timed out. */
  onFollowerFailed(node: NodeId, why: string): void {
    const follower = this.followerOf(node)
    follower.failure ??= { node, why }
    if (this.mode === 'open' || this.mode === 'closing') {
      this.mode = 'holding'
      this.why = 'follower-failed'
    }
    this.advance()
  }

  /** Starts a planned roll once in-flight entries commit. Does nothing unless open. */
  roll(why: EndReason): void {
    if (this.mode !== 'open') return
    this.mode = 'closing'
    this.why = why
    this.advance()
  }

  /** Ends a planned roll's wait for those followers that `isDegraded` and that still lack entries. */
  stopWaitingFor(isDegraded: (node: NodeId) => boolean): void {
    if (this.mode !== 'closing') return
    for (const { node, acked } of this.following)
      if (acked < this.end && isDegraded(node)) this.onFollowerFailed(node, 'it is degraded')
  }

  /** Returns the number of entries before the fence, which bounds the high watermark. */
  fence(): number {
    if (this.mode === 'ended') return this.highWatermark
    this.mode = 'fenced'
    this.proposedEnd = undefined
    this.needsCancel = false
    return this.end
  }

  /** Pass only committed metadata: a coordinator's response may come from a deposed one. */
  onMetadataChanged(committed: CommittedSegmentState): void {
    if (this.mode === 'ended') return
    if (committed.state === 'sealed') return this.onSealed(committed.endEntry)
    if (committed.attempt <= this.attempt) return
    this.attempt = committed.attempt
    if (this.mode === 'frozen') this.unfreeze()
  }

  /**
   * Checks time-outs. Call every few tens of milliseconds while work is in flight. `stalledMs` is
   * how long this process was paused, which does not count against followers.
   */
  tick(nowMs: number, stalledMs: number = 0): void {
    const { mode, timing } = this
    if (mode === 'frozen') {
      this.frozenSinceMs ??= nowMs
      // With a failed follower, cancelling would only discard the staging and repeat the same end.
      if (this.following.some(hasFailed)) this.needsCancel = false
      else this.needsCancel = nowMs - this.frozenSinceMs >= timing.frozenTimeoutMs
      return
    }
    if (mode === 'fenced' || mode === 'ended') return
    let allLate = this.following.length > 1
    for (const follower of this.following) {
      // A follower that has synced as much as the leader is not behind.
      if (follower.acked >= this.durableEnd) follower.behindSinceMs = nowMs
      else follower.behindSinceMs = Math.min(nowMs, follower.behindSinceMs + stalledMs)
      if (nowMs - follower.behindSinceMs < timing.replicaAckTimeoutMs / 2) allLate = false
    }
    for (const { node, behindSinceMs, failure } of this.following) {
      if (failure !== undefined) continue
      const reason = this.detector.check(node, nowMs - behindSinceMs, allLate, nowMs)
      if (reason !== undefined) this.onFollowerFailed(node, reason)
    }
  }

  /** Restarts the roll time-out at `untilMs` because the snapshot is still being sent. */
  extendRollTimeout(untilMs: number): void {
    this.frozenSinceMs = untilMs
  }

  // Helpers.

  private followerOf(node: NodeId): FollowerProgress {
    const follower = this.following.find((other) => other.node === node)
    assert(follower !== undefined, `${node} is a follower of the segment`)
    return follower
  }

  /** Advances the high watermark, and freezes the leader if a pending roll is ready. */
  private advance(): void {
    const { mode } = this
    // A reported end may still commit unchanged, even after a fence.
    if (this.isEndPending || mode === 'ended') return
    let minAcked = this.durableEnd
    for (const { acked } of this.following) minAcked = Math.min(minAcked, acked)
    this.highWatermark = Math.max(this.highWatermark, minAcked)
    if (mode === 'closing' && this.highWatermark === this.end) this.freeze()
    else if (mode === 'holding' && this.isDurableOnHealthyReplicas()) this.freeze()
  }

  private isDurableOnHealthyReplicas(): boolean {
    if (this.durableEnd < this.end) return false
    return this.following.every(({ acked, failure }) => failure !== undefined || acked === this.end)
  }

  private freeze(): void {
    const { attempt, end, highWatermark, failedReplicas: failed, why } = this
    this.mode = 'frozen'
    this.proposedEnd = { attempt, end, highWatermark, failed, why }
    this.isEndPending = true
    this.frozenSinceMs = undefined
  }

  /** Unfreezes the leader after its end was cancelled. */
  private unfreeze(): void {
    this.proposedEnd = undefined
    this.isEndPending = false
    this.needsCancel = false
    const failed = this.failedReplicas.length > 0
    if (failed) this.why = 'follower-failed'
    this.mode = failed ? 'holding' : 'open'
    this.advance()
  }

  private onSealed(endEntry: number): void {
    assert(endEntry <= this.end, `a segment of ${this.end} entries is sealed at ${endEntry}`)
    this.mode = 'ended'
    this.proposedEnd = undefined
    this.needsCancel = false
    this.highWatermark = endEntry
  }
}

function hasFailed({ failure }: FollowerProgress): boolean {
  return failure !== undefined
}
