// Registry of replication streams by channel number. Also batches high watermark updates per peer:
// they go out with the next append or after a short delay. Periodic heartbeats let the followers of
// idle segments know that they are up to date.

import { assert } from '../../base/assert.ts'
import { PeriodicTask } from '../../base/periodic-task.ts'
import type { Scope } from '../../base/scope.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Acks, Opened, Refuse } from '../../wire/data/messages.ts'
import type { ReplicatedLeader, Replicator, ReplicatorFactory } from '../range/replicator.ts'
import type { DataLinks } from '../transport/data/types.ts'
import {
  type FollowerStream,
  ReplicationSender,
  type StreamRegistry,
} from './replication-sender.ts'

/**
 * A high watermark update waits this long, so that the next append of a steady producer can carry
 * it.
 */
const WATERMARK_DELAY_MS = 9
/** Heartbeats sent per `hwStaleMs`. */
const HEARTBEATS_PER_STALE_PERIOD = 4
/** With at most this many streams, checking each one's lease is cheap, so no heartbeat is skipped. */
const SCAN_FREE_STREAMS = 500
/** Maximum number of high watermarks in one message. */
const WATERMARKS_PER_MESSAGE_MAX = 4096

export class Channels implements ReplicatorFactory, StreamRegistry {
  readonly links: DataLinks
  readonly clock: Clock
  allLeasedAtMs: number = Number.NEGATIVE_INFINITY
  private readonly heartbeatMs: number
  private readonly hasAllLeases: () => boolean
  private readonly streams = new Map<number, FollowerStream>()
  private readonly byNode = new Map<NodeId, Set<FollowerStream>>()
  /** Boot counts of connected peers. */
  private readonly boots = new Map<NodeId, number>()
  private readonly pendingWatermarks = new Map<NodeId, Set<FollowerStream>>()
  private readonly watermarks: PeriodicTask
  private readonly heartbeats: PeriodicTask
  private lastChannel = 0
  private hasSkippedHeartbeat = false

  constructor(scope: Scope, links: DataLinks, hwStaleMs: number, hasAllLeases: () => boolean) {
    this.hasAllLeases = hasAllLeases
    this.links = links
    this.clock = scope.clock
    this.heartbeatMs = hwStaleMs / HEARTBEATS_PER_STALE_PERIOD
    this.watermarks = new PeriodicTask(
      scope,
      { intervalMs: WATERMARK_DELAY_MS, repeatWhile: () => this.pendingWatermarks.size > 0 },
      () => this.flushAll(),
    )
    this.heartbeats = new PeriodicTask(
      scope,
      { intervalMs: this.heartbeatMs, aligned: true, repeatWhile: () => this.byNode.size > 0 },
      () => this.sendHeartbeats(),
    )
  }

  create(leader: ReplicatedLeader): Replicator {
    return new ReplicationSender(leader, this)
  }

  /** Returns the peer's boot count, or undefined while its link is down. */
  bootOf(node: NodeId): number | undefined {
    return this.boots.get(node)
  }

  get followers(): readonly NodeId[] {
    return [...this.byNode].flatMap(([node, { size }]) => (size > 0 ? node : []))
  }

  add(stream: FollowerStream): number {
    this.lastChannel = (this.lastChannel + 1) % 2 ** 32
    this.streams.set(this.lastChannel, stream)
    const ofNode = this.byNode.get(stream.node) ?? new Set()
    this.byNode.set(stream.node, ofNode.add(stream))
    this.heartbeats.start()
    return this.lastChannel
  }

  delete(stream: FollowerStream): void {
    this.streams.delete(stream.channel)
    const wasRegistered = this.byNode.get(stream.node)?.delete(stream)
    assert(wasRegistered, 'a replication stream stays registered until it closes')
    this.pendingWatermarks.get(stream.node)?.delete(stream)
  }

  onLinkChanged(node: NodeId, up: boolean, boot: number): void {
    if (up) this.boots.set(node, boot)
    else this.boots.delete(node)
    for (const stream of Array.from(this.byNode.get(node) ?? [])) {
      if (up) stream.linkUp()
      else stream.linkDown()
    }
  }

  // Responses from followers.

  onOpened(from: NodeId, boot: number, { channel, result }: Opened): void {
    this.streamOf(from, channel)?.onOpened(boot, result)
  }

  onAcks(from: NodeId, { of }: Acks): void {
    for (const { channel, end } of of) this.streamOf(from, channel)?.onAck(end)
  }

  onRefuse(from: NodeId, { channel, entryNumber, why }: Refuse): void {
    this.streamOf(from, channel)?.onRefused(entryNumber, why)
  }

  private streamOf(from: NodeId, channel: number): FollowerStream | undefined {
    const stream = this.streams.get(channel)
    return stream?.node === from ? stream : undefined
  }

  // High watermarks.

  queueWatermark(stream: FollowerStream): void {
    const { node } = stream
    const pending = this.pendingWatermarks.get(node)
    if (pending === undefined) this.pendingWatermarks.set(node, new Set([stream]))
    else pending.add(stream)
    this.watermarks.start()
  }

  private flushAll(): void {
    for (const node of Array.from(this.pendingWatermarks.keys())) this.flushWatermarks(node)
  }

  /**
   * Sends the peer's pending high watermarks now, so that they can share a write with an append.
   */
  flushWatermarks(node: NodeId): void {
    const pending = this.pendingWatermarks.get(node)
    if (pending === undefined) return
    this.pendingWatermarks.delete(node)
    const streams = Array.from(pending).filter(({ hasUnsentWatermark }) => hasUnsentWatermark)
    this.sendWatermarks(node, streams)
  }

  private sendWatermarks(node: NodeId, streams: readonly FollowerStream[]): void {
    for (let i = 0; i < streams.length; i += WATERMARKS_PER_MESSAGE_MAX) {
      this.sendWatermarkBatch(node, streams.slice(i, i + WATERMARKS_PER_MESSAGE_MAX))
    }
  }

  private sendWatermarkBatch(node: NodeId, streams: readonly FollowerStream[]): void {
    const of = streams.map(({ channel, highWatermark }) => ({ channel, highWatermark }))
    const sent = this.links.send(node, { kind: 'watermarks', of })
    for (const stream of streams) {
      if (sent) stream.markWatermarkSent()
      else this.queueWatermark(stream)
    }
  }

  /**
   * Sends heartbeats. Streams without a lease are left out, as another broker may lead them.
   * Finding them takes a scan of all streams, and under load a lease is often missing for a moment.
   * With many streams, every second heartbeat that would need the scan is therefore skipped.
   */
  private sendHeartbeats(): void {
    const allLeased = this.hasAllLeases()
    if (allLeased) this.allLeasedAtMs = this.clock.monotonic()
    const skips = !allLeased && !this.hasSkippedHeartbeat && this.streams.size > SCAN_FREE_STREAMS
    this.hasSkippedHeartbeat = skips
    for (const [node, streams] of this.byNode) {
      if (streams.size === 0) this.byNode.delete(node)
      else if (this.boots.has(node) && !skips)
        this.sendHeartbeat(node, allLeased ? [] : Array.from(streams))
    }
  }

  private sendHeartbeat(node: NodeId, doubtful: readonly FollowerStream[]): void {
    const withLease = doubtful.filter(({ hasLease: leased }) => leased)
    if (withLease.length < doubtful.length) this.sendWatermarks(node, withLease)
    else this.links.send(node, { kind: 'watermarks', of: [] })
  }
}
