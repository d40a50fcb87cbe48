// Follower role of an active range. Appends the leader's entries in order, applies them to the
// range state and acknowledges them once they are durable.
//
//   append ──> check leader, entry number and offset ──> WAL, range state
//   sync ──> one acknowledgement          high watermark ──> entries become readable
//
// SegmentFollower in core/segment decides what may be appended and acknowledged.

import { SegmentFollower } from '../../core/segment/follower.ts'
import type { NodeId } from '../../model/ids.ts'
import { ENVELOPE_BYTES, type Entry, type SegmentRef } from '../../model/segment/entry.ts'
import { segmentRefOf } from '../../model/segment/key.ts'
import { isMarker } from '../../model/transaction/marker.ts'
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
  readonly replica: RangeReplica
  private readonly context: FollowerDeps
  segment: SegmentFollower
  /** Identifies the open segment in entry envelopes. */
  ref: SegmentRef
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
  private bufferedEntries: Entry[] = []

  constructor(context: FollowerDeps, replica: RangeReplica) {
    this.replica = replica
    this.context = context
    this.segment = this.makeSegment()
    this.ref = segmentRefOf(replica.key)
    // Everything before a new segment is committed, so the high watermark is current.
    if (!replica.fenced) this.lastUpdateMs = context.clock.monotonic()
  }

  private makeSegment(): SegmentFollower {
    const { replica, context } = this
    const log = replica.log ?? context.store.find(replica.key)
    return new SegmentFollower({
      leader: replica.open.replicas[0] as NodeId,
      next: log?.durableEnd ?? 0,
      fencedByRestart: replica.fenced,
      highWatermark: log?.knownHighWatermark ?? 0,
    })
  }

  /** Starts following the replica's new open segment. */
  onSegmentOpened(): void {
    this.leave()
    this.leaderBoot = undefined
    this.segment = this.makeSegment()
    this.ref = segmentRefOf(this.replica.key)
  }

  onLoaded(): void {}

  /** Monotonic time of the last contact with the leader; undefined if none in this boot. */
  get lastContactMs(): number | undefined {
    const { connection, lastUpdateMs } = this
    return connection === undefined
      ? lastUpdateMs
      : Math.max(connection.lastHeartbeatMs, lastUpdateMs ?? 0)
  }

  /** Opens or reopens the leader's stream at the next expected entry. */
  openStream(connection: LeaderConnection): SegmentFollower {
    this.connection = connection
    this.bufferedEntries = []
    return this.segment
  }

  /** Appends entries in order. Returns the first rejection, if any, which closes the stream. */
  append(
    from: NodeId,
    entries: readonly Entry[],
  ): { entryNumber: number; why: string } | undefined {
    let taken = false
    for (const [i, entry] of entries.entries()) {
      if (this.bufferedEntries.length > 0) {
        this.bufferedEntries.push(...entries.slice(i))
        break
      }
      const refusal = this.appendOne(from, entry)
      if (refusal === 'wait') {
        this.bufferedEntries.push(...entries.slice(i))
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
    const { bufferedEntries } = this
    this.bufferedEntries = []
    const refused = this.append(this.segment.leader, bufferedEntries)
    if (refused !== undefined) this.onRefused(refused.entryNumber, refused.why)
  }

  /** Called when a parked entry is rejected. */
  onRefused: (entryNumber: number, reason: string) => void = () => {}

  private appendOne(from: NodeId, entry: Entry): string | undefined {
    const { replica, segment } = this
    const { state } = replica
    if (state === undefined || replica.status !== 'live') return 'the range is not served here'
    const checked = segment.check(from, entry.entryNumber)
    if (checked !== 'take') return checked.refuse
    const { partition, baseOffset } = entry
    if (partition < replica.range.firstPartition || partition >= replica.range.endPartition) {
      return `partition ${partition} is not in the range`
    }
    const next = state.nextOffset(partition)
    if (baseOffset !== next) {
      return `expected offset ${next} for partition ${partition}, got ${baseOffset}`
    }
    const capacity = this.context.store.capacity(
      entry.batch.length + ENVELOPE_BYTES,
      replica.isSystem || isMarker(entry.batch),
    )
    if (capacity === 'wait') return 'wait'
    if (capacity === 'full') return 'its disk is full'
    replica.append(entry, undefined, 0, ACKS_NONE)
    segment.onAppended()
    return undefined
  }

  onDurable(): void {
    const { replica, segment } = this
    if (replica.log === undefined) return
    const before = segment.ackable
    segment.onDurable(replica.log.durableEnd)
    if (segment.ackable > before) this.connection?.onAckable(this)
    replica.commitTo(segment.highWatermark)
  }

  /** Handles a high watermark update that was sent without entries. */
  onWatermarkMessage(highWatermark: number): void {
    this.lastUpdateMs = this.context.clock.monotonic()
    this.updateHighWatermark(highWatermark)
  }

  /** Commits up to the leader's high watermark. */
  updateHighWatermark(highWatermark: number): void {
    this.segment.onHighWatermark(highWatermark)
    this.replica.commitTo(this.segment.highWatermark)
  }

  onEnded(): void {
    this.leave()
  }

  private leave(): void {
    const { connection } = this
    connection?.onFollowerLeft(this)
    if (connection !== undefined) this.onStreamClosed(connection)
    this.bufferedEntries = []
  }

  onStreamClosed(connection: LeaderConnection): void {
    if (this.connection !== connection) return
    this.lastUpdateMs = this.lastContactMs
    this.connection = undefined
  }
}
