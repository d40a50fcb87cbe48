// Follower role of an active range. Appends the leader's entries in order, applies them to the
// range state and acknowledges them once they are durable.
//
//   append ──> check leader, entry number and offset ──> WAL, range state
//   sync ──> one acknowledgement          high watermark ──> entries become readable
//
// SegmentFollower in core/segment decides what may be appended and acknowledged.

import { SegmentFollower } from '../../core/segment/follower.ts'
import type { NodeId } from '../../model/ids.ts'
import { ENVELOPE_BYTES, type Entry, type SegmentPlace } from '../../model/segment/entry.ts'
import { placeOfKey } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import type { LogStore } from '../../storage/types.ts'
import { ACKS_NONE } from '../common/sinks.ts'
import type { RangeReplica, RangeRole } from './range-replica.ts'

export interface FollowerDeps {
  readonly clock: Clock
  readonly store: LogStore
  /** Followers with entries that wait for capacity in the log store. */
  readonly parked: Set<RangeFollower>
}

/** The connection on which the leader's stream is open. */
export interface LeaderConnection {
  /** Monotonic time of the leader's last heartbeat, which covers all streams on the connection. */
  readonly lastHeartbeatMs: number
  /** The follower has more durable entries to acknowledge. */
  onAckable(follower: RangeFollower): void
  /** The follower has left the segment. Further messages on its stream are ignored. */
  onFollowerLeft(follower: RangeFollower): void
}

export class RangeFollower implements RangeRole {
  readonly copy: RangeReplica
  private readonly context: FollowerDeps
  segment: SegmentFollower
  /** Identifies the open segment in entry envelopes. */
  place: SegmentPlace
  /** Undefined unless the leader's stream is open. */
  private connection: LeaderConnection | undefined
  /**
   * Monotonic time of the last high watermark update, or of the last heartbeat on a stream that has
   * since closed. Undefined if there was none in this boot.
   */
  private lastUpdateMs: number | undefined
  /** The leader's boot count when it first opened the stream. */
  leaderBoot: number | undefined
  /** Received entries that wait for capacity in the log store. */
  private parked: Entry[] = []

  constructor(context: FollowerDeps, copy: RangeReplica) {
    this.copy = copy
    this.context = context
    this.segment = this.makeSegment()
    this.place = placeOfKey(copy.key)
    // Everything before a new segment is committed, so the high watermark is current.
    if (!copy.fenced) this.lastUpdateMs = context.clock.monotonic()
  }

  private makeSegment(): SegmentFollower {
    const { copy, context } = this
    const log = copy.log ?? context.store.find(copy.key)
    return new SegmentFollower({
      leader: copy.open.replicas[0] as NodeId,
      next: log?.durableEnd ?? 0,
      fencedByRestart: copy.fenced,
      highWatermark: log?.knownHighWatermark ?? 0,
    })
  }

  /** Starts following the replica's new open segment. */
  onSegmentOpened(): void {
    this.leave()
    this.leaderBoot = undefined
    this.segment = this.makeSegment()
    this.place = placeOfKey(this.copy.key)
  }

  onLoaded(): void {}

  /** Monotonic time of the last contact with the leader; undefined if none in this boot. */
  get lastContactMs(): number | undefined {
    const { connection: ends, lastUpdateMs: toldAtMs } = this
    return ends === undefined ? toldAtMs : Math.max(ends.lastHeartbeatMs, toldAtMs ?? 0)
  }

  /** Opens or reopens the leader's stream at the next expected entry. */
  openStream(ends: LeaderConnection): SegmentFollower {
    this.connection = ends
    this.parked = []
    return this.segment
  }

  /** Appends entries in order. Returns the first rejection, if any, which closes the stream. */
  append(
    from: NodeId,
    entries: readonly Entry[],
  ): { entryNumber: number; why: string } | undefined {
    let taken = false
    for (const [i, entry] of entries.entries()) {
      if (this.parked.length > 0) {
        this.parked.push(...entries.slice(i))
        break
      }
      const refusal = this.appendOne(from, entry)
      if (refusal === 'wait') {
        this.parked.push(...entries.slice(i))
        this.context.parked.add(this)
        break
      }
      if (refusal !== undefined) {
        if (taken) this.context.store.commit()
        return { entryNumber: entry.entryNumber, why: refusal }
      }
      taken = true
    }
    if (taken) this.context.store.commit()
    return undefined
  }

  /** Appends the parked entries once the log store has capacity. */
  resume(): void {
    const { parked } = this
    this.parked = []
    const refused = this.append(this.segment.leader, parked)
    if (refused !== undefined) this.onRefused(refused.entryNumber, refused.why)
  }

  /** Called when a parked entry is rejected. */
  onRefused: (entryNumber: number, why: string) => void = () => {}

  private appendOne(from: NodeId, entry: Entry): string | undefined {
    const { copy, segment } = this
    const { state } = copy
    if (state === undefined || copy.status !== 'live') return 'the range is not served here'
    const checked = segment.check(from, entry.entryNumber)
    if (checked !== 'take') return checked.refuse
    const { partition, baseOffset } = entry
    if (partition < copy.range.firstPartition || partition >= copy.range.endPartition) {
      return `partition ${partition} is not in the range`
    }
    const next = state.nextOffset(partition)
    if (baseOffset !== next) {
      return `expected offset ${next} for partition ${partition}, got ${baseOffset}`
    }
    const room = this.context.store.room(entry.batch.length + ENVELOPE_BYTES, copy.isSystem)
    if (room === 'wait') return 'wait'
    if (room === 'full') return 'its disk is full'
    copy.append(entry, undefined, 0, ACKS_NONE)
    segment.onAppended()
    return undefined
  }

  onDurable(): void {
    const { copy, segment } = this
    if (copy.log === undefined) return
    const before = segment.ackable
    segment.onDurable(copy.log.durableEnd)
    if (segment.ackable > before) this.connection?.onAckable(this)
    copy.commitTo(segment.highWatermark)
  }

  /** Handles a high watermark update that was sent without entries. */
  onWatermarkMessage(highWatermark: number): void {
    this.lastUpdateMs = this.context.clock.monotonic()
    this.updateHighWatermark(highWatermark)
  }

  /** Commits up to the leader's high watermark. */
  updateHighWatermark(highWatermark: number): void {
    this.segment.onHighWatermark(highWatermark)
    this.copy.commitTo(this.segment.highWatermark)
  }

  onEnded(): void {
    this.leave()
  }

  private leave(): void {
    const { connection: ends } = this
    ends?.onFollowerLeft(this)
    if (ends !== undefined) this.onStreamClosed(ends)
    this.parked = []
  }

  onStreamClosed(ends: LeaderConnection): void {
    if (this.connection !== ends) return
    this.lastUpdateMs = this.lastContactMs
    this.connection = undefined
  }
}
