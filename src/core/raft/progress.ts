// Replication progress and flow control for one Raft follower:
//
//   probe      one append at a time, until it is known where the logs agree
//   replicate  appends in a pipeline: `next` runs ahead of the answers, within a bound
//   snapshot   the needed entries are compacted: snapshot parts, one at a time
//
//   probe ──accepted──> replicate ──refused, or silent──> probe        either ──compacted──> snapshot ──whole──> probe

import type { Snapshot } from '../../model/cluster/raft.ts'

const ROUNDS_UNTIL_LOST = 3

export class Progress {
  state: 'probe' | 'replicate' | 'snapshot' = 'probe'
  /** The highest index known to be durably replicated on the follower. */
  match = 0
  next: number
  /** The last index of each unacknowledged append. */
  private readonly inFlight: number[] = []
  /** A probe, or a part of a snapshot, waits for its answer. */
  waiting = false
  snapshot: Snapshot | undefined
  snapshotOffset = 0
  /** The newest heartbeat round that the follower has answered. */
  round = 0
  /** When the follower last answered an append or a heartbeat. Only for monitoring. */
  answeredAt: number | undefined
  /** The commit index last sent in an append, capped at that append's last entry. */
  sentCommit = 0
  /** The round in which the last append or snapshot part was sent. */
  private sentInRound = 0

  constructor(next: number) {
    this.next = next
  }

  maySend(appendsInFlightMax: number): boolean {
    if (this.state === 'replicate') return this.inFlight.length < appendsInFlightMax
    return !this.waiting
  }

  /** Records a sent append ending at `last`. For an empty append, `last` is below `next`. */
  onSent(last: number, round: number): void {
    this.sentInRound = round
    if (this.state === 'replicate') {
      if (last >= this.next) this.inFlight.push(last)
      this.next = Math.max(this.next, last + 1)
    } else this.waiting = true
  }

  onAccepted(match: number): void {
    while (this.inFlight.length > 0 && (this.inFlight[0] as number) <= match) this.inFlight.shift()
    this.match = Math.max(this.match, match)
    this.next = Math.max(this.next, this.match + 1)
    this.waiting = false
    if (this.state === 'probe') {
      this.state = 'replicate'
      // The probe's position may be ahead of the confirmed match index.
      this.next = this.match + 1
    }
    if (this.state === 'snapshot' && this.match >= (this.snapshot?.index ?? 0)) this.becomeProbe()
  }

  /** Handles a rejection at `prevIndex` by backing up to `agreement`. Ignores stale ones. */
  onRejected(prevIndex: number, agreement: number): void {
    if (this.state === 'snapshot' || prevIndex < this.match) return
    if (this.state === 'probe' && prevIndex !== this.next - 1) return
    // `match` can be too high if the follower was removed, deleted its log and was added again.
    if (prevIndex === this.match) this.match = Math.min(this.match, agreement)
    this.becomeProbe()
    this.next = Math.max(this.match + 1, Math.min(prevIndex, agreement + 1))
  }

  /** Treats in-flight messages as lost and resumes after `match`. */
  becomeProbe(): void {
    this.state = 'probe'
    this.next = this.match + 1
    this.inFlight.length = 0
    this.waiting = false
    this.snapshot = undefined
  }

  beginSnapshot(snapshot: Snapshot): void {
    this.becomeProbe()
    this.state = 'snapshot'
    this.snapshot = snapshot
    this.snapshotOffset = 0
  }

  /**
   * Records a response to a round. An append still unacknowledged several rounds later is resent:
   * either it was lost, or the follower's disk is slow and a duplicate is cheap.
   */
  onRoundAnswered(round: number): void {
    if (round <= this.round) return
    this.round = round
    const open = this.inFlight.length > 0 || this.waiting
    if (!open || round < this.sentInRound + ROUNDS_UNTIL_LOST) return
    if (this.state === 'replicate') this.becomeProbe()
    else this.waiting = false
  }
}
