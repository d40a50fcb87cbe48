// Follower state machine for one open segment. It accepts entries strictly in order:
//
//            0            hw        durable      next
//   entries  ├─────────────┼───────────┼──────────┤<── the leader's next one, and no other
//                          ^           ^ acknowledged, as soon as it is synced
//                          └ read by consumers
//
//   taking ── fence() ──> fencing ── fenceDurable() ──> fenced ── seal ──> sealed
//                         all later appends are rejected
//
// The fence is a WAL record. Once it is durable, the follower responds with the number of entries
// before it and never acknowledges more. The coordinator can therefore rely on that response even
// if the old leader is still running.
//
// A restart permanently fences all of a broker's open segments. Those that it led are also
// represented by this class, with the broker itself as the leader.

import { assert } from '../../base/assert.ts'
import type { NodeId } from '../../model/ids.ts'

export interface SegmentFollowerOptions {
  readonly leader: NodeId
  /** Number of durable local entries: 0, or the number that recovery found. */
  readonly next: number
  readonly fencedByRestart: boolean
  /** After a restart, the greatest high watermark in the stored envelopes. */
  readonly highWatermark?: number
}

/** The fence response. The broker adds its boot count and whether the end is sure. */
interface Answer {
  readonly end: number
  readonly highWatermark: number
}

type Check = 'take' | { readonly refuse: string }

export class SegmentFollower {
  readonly leader: NodeId
  next: number
  durableEnd: number
  /** Entries before the fence, once there is one. */
  private fencedAt: number | undefined
  private fenceIsDurable = false
  private sealedAt: number | undefined
  private leaderHighWatermark: number

  constructor({ leader, next, fencedByRestart, highWatermark = 0 }: SegmentFollowerOptions) {
    this.leader = leader
    this.next = next
    this.durableEnd = next
    this.leaderHighWatermark = highWatermark
    if (fencedByRestart) {
      this.fencedAt = next
      this.fenceIsDurable = true
    }
  }

  /** The limit for consumer reads. It never exceeds the locally durable end. */
  get highWatermark(): number {
    return Math.min(this.leaderHighWatermark, this.durableEnd)
  }

  /** The end that may be acknowledged to the leader. */
  get ackable(): number {
    return Math.min(this.durableEnd, this.fencedAt ?? this.durableEnd)
  }

  get fenced(): boolean {
    return this.fencedAt !== undefined
  }

  /** Accepts only the leader's next entry, and none after a fence. A refusal is final. */
  check(from: NodeId, entryNumber: number): Check {
    const { leader, next, fencedAt, sealedAt } = this
    if (from !== leader) return { refuse: `${from} does not lead the segment, ${leader} does` }
    if (sealedAt !== undefined) return { refuse: `the segment is sealed at entry ${sealedAt}` }
    if (fencedAt !== undefined) return { refuse: `the segment is fenced here at entry ${fencedAt}` }
    if (entryNumber !== next) {
      return { refuse: `received entry ${entryNumber}, expected entry ${next}` }
    }
    return 'take'
  }

  /** Records that a checked entry was queued in the WAL. */
  onAppended(): void {
    assert(
      !this.fenced && this.sealedAt === undefined,
      'no entry is accepted after a fence or a seal',
    )
    this.next++
  }

  onDurable(end: number): void {
    // An in-flight sync may complete after the seal and cover entries that the seal truncated.
    const kept = Math.min(end, this.sealedAt ?? end)
    assert(kept <= this.next, `${kept} entries are durable of ${this.next} taken`)
    this.durableEnd = Math.max(this.durableEnd, kept)
  }

  /** Records the leader's high watermark. */
  onHighWatermark(highWatermark: number): void {
    if (this.fenced) return
    this.leaderHighWatermark = Math.max(this.leaderHighWatermark, highWatermark)
  }

  /** Records that the fence was queued in the WAL, after all accepted entries. */
  fence(): void {
    this.fencedAt ??= this.next
  }

  /** Records that the fence and all entries before it are synced. */
  onFenceDurable(): void {
    assert(this.fencedAt !== undefined, 'a fence is queued before it becomes durable')
    this.onDurable(this.fencedAt)
    this.fenceIsDurable = true
  }

  /** Undefined before the fence is durable. */
  get answer(): Answer | undefined {
    if (!this.fenceIsDurable) return undefined
    // Not clamped: a high watermark above the durable end tells the coordinator of data loss.
    return { end: this.durableEnd, highWatermark: this.leaderHighWatermark }
  }

  /**
   * Applies the committed end. Entries above it were never acknowledged; repair copies any that are
   * missing below it.
   */
  seal(end: number): void {
    this.sealedAt = end
    this.next = Math.min(this.next, end)
    this.durableEnd = Math.min(this.durableEnd, end)
    this.leaderHighWatermark = end
  }
}
