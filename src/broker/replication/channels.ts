// Registry of replication streams by channel number. Also batches high watermark updates per peer:
// they go out with the next append or after a short delay. Periodic heartbeats let the followers of
// idle segments know that they are up to date.

import type { NodeId } from '../../model/ids.ts'
import type { Clock, Timer } from '../../ports/clock.ts'
import type { Acks, Opened, Refuse } from '../../wire/data/types.ts'
import { msUntilAlignedTick } from '../common/aligned-tick.ts'
import type { RangeLeader } from '../range/leader.ts'
import type { Replicator, Replicators } from '../range/replicator.ts'
import type { DataLinks } from '../transport/data/types.ts'
import { type FollowerStream, ReplicationSender } from './replication-sender.ts'

const NEWS_MS = 3
/** Heartbeats sent per `hwStaleMs`. */
const CALM_PARTS = 4
/** Maximum number of high watermarks in one message. */
const NEWS_MAX = 4096

export class Channels implements Replicators {
  readonly links: DataLinks
  private readonly clock: Clock
  private readonly calmMs: number
  private readonly streams = new Map<number, FollowerStream>()
  private readonly byNode = new Map<NodeId, Set<FollowerStream>>()
  /** Boot counts of connected peers. */
  private readonly boots = new Map<NodeId, number>()
  private readonly news = new Map<NodeId, Set<FollowerStream>>()
  private newsTimer: Timer | undefined
  private calmTimer: Timer | undefined
  private lastChannel = 0

  constructor(links: DataLinks, clock: Clock, hwStaleMs: number) {
    this.links = links
    this.clock = clock
    this.calmMs = hwStaleMs / CALM_PARTS
  }

  of(leader: RangeLeader): Replicator {
    return new ReplicationSender(leader, this)
  }

  /** Returns the peer's boot count, or undefined while its link is down. */
  bootOf(node: NodeId): number | undefined {
    return this.boots.get(node)
  }

  add(stream: FollowerStream): number {
    this.lastChannel = (this.lastChannel + 1) % 2 ** 32
    this.streams.set(this.lastChannel, stream)
    const ofNode = this.byNode.get(stream.node) ?? new Set()
    this.byNode.set(stream.node, ofNode.add(stream))
    this.calmSoon()
    return this.lastChannel
  }

  delete(stream: FollowerStream): void {
    this.streams.delete(stream.channel)
    this.byNode.get(stream.node)?.delete(stream)
    this.news.get(stream.node)?.delete(stream)
  }

  link(node: NodeId, up: boolean, boot: number): void {
    if (up) this.boots.set(node, boot)
    else this.boots.delete(node)
    for (const stream of Array.from(this.byNode.get(node) ?? [])) {
      if (up) stream.linkUp()
      else stream.linkDown()
    }
  }

  // Responses from followers.

  opened(from: NodeId, boot: number, { channel, result }: Opened): void {
    this.streamOf(from, channel)?.opened(boot, result)
  }

  acks(from: NodeId, { of }: Acks): void {
    for (const { channel, end } of of) this.streamOf(from, channel)?.acked(end)
  }

  refuse(from: NodeId, { channel, entryNumber, why }: Refuse): void {
    this.streamOf(from, channel)?.refused(entryNumber, why)
  }

  private streamOf(from: NodeId, channel: number): FollowerStream | undefined {
    const stream = this.streams.get(channel)
    return stream?.node === from ? stream : undefined
  }

  // High watermarks.

  tellSoon(stream: FollowerStream): void {
    const { node } = stream
    const news = this.news.get(node)
    if (news === undefined) this.news.set(node, new Set([stream]))
    else news.add(stream)
    this.newsTimer ??= this.clock.after(NEWS_MS, () => this.tell())
  }

  private tell(): void {
    this.newsTimer = undefined
    for (const node of Array.from(this.news.keys())) this.tellNode(node)
  }

  /**
   * Sends the peer's pending high watermarks now, so that they can share a write with an append.
   */
  tellNode(node: NodeId): void {
    const news = this.news.get(node)
    if (news === undefined) return
    this.news.delete(node)
    const streams = Array.from(news).filter(({ hasNews }) => hasNews)
    this.tellOf(node, streams)
  }

  private tellOf(node: NodeId, streams: readonly FollowerStream[]): void {
    for (let i = 0; i < streams.length; i += NEWS_MAX) {
      this.tellSome(node, streams.slice(i, i + NEWS_MAX))
    }
  }

  private tellSome(node: NodeId, streams: readonly FollowerStream[]): void {
    const of = streams.map(({ channel, highWatermark }) => ({ channel, highWatermark }))
    const sent = this.links.send(node, { kind: 'watermarks', of })
    for (const stream of streams) {
      if (sent) stream.told()
      else this.tellSoon(stream)
    }
  }

  /** Sends heartbeats. Streams without a lease are left out, as another broker may lead them. */
  private calm(): void {
    this.calmTimer = undefined
    for (const [node, streams] of this.byNode) {
      if (streams.size === 0) this.byNode.delete(node)
      else if (this.boots.has(node)) this.reassure(node, Array.from(streams))
    }
    if (this.byNode.size > 0) this.calmSoon()
  }

  private calmSoon(): void {
    this.calmTimer ??= this.clock.after(msUntilAlignedTick(this.clock, this.calmMs), () =>
      this.calm(),
    )
  }

  private reassure(node: NodeId, streams: readonly FollowerStream[]): void {
    const sure = streams.filter(({ leased }) => leased)
    if (sure.length < streams.length) this.tellOf(node, sure)
    else this.links.send(node, { kind: 'watermarks', of: [] })
  }

  stop(): void {
    this.newsTimer?.cancel()
    this.calmTimer?.cancel()
  }
}
