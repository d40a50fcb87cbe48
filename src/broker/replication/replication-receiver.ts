// Follower side of replication. Routes appends to local followers by channel. A channel is valid
// only on the connection that opened it. After a sync, one message per connection carries the
// acknowledgements of all its channels.

import { assert } from '../../base/assert.ts'
import { openOf, rangeByNumber } from '../../core/metadata/lookup.ts'
import type { NodeId } from '../../model/ids.ts'
import { FENCED_HERE } from '../../model/segment/ends.ts'
import { sameSegmentRef } from '../../model/segment/entry.ts'
import type {
  Append,
  DataControlMessage,
  Open,
  OpenedResult,
  Watermarks,
} from '../../wire/data/messages.ts'
import type { RangeContext } from '../range/context.ts'
import { type LeaderConnection, RangeFollower } from '../range/follower.ts'
import type { TopicRuntimes } from '../range/topic-runtimes.ts'
import type { DataLinks } from '../transport/data/types.ts'

type ReceiverDeps = Pick<RangeContext, 'clock'>

/** Delay before resending a response when the link's send buffer is full. */
const RESEND_MS = 10

export class ReplicationReceiver {
  private readonly context: ReceiverDeps
  private readonly runtimes: TopicRuntimes
  private readonly links: DataLinks
  private readonly peers = new Map<NodeId, IncomingPeer>()

  constructor(context: ReceiverDeps, runtimes: TopicRuntimes, links: DataLinks) {
    this.context = context
    this.runtimes = runtimes
    this.links = links
  }

  get leaders(): readonly NodeId[] {
    return [...this.peers].flatMap(([node, peer]) => (peer.hasStreams ? node : []))
  }

  onLinkChanged(node: NodeId, up: boolean): void {
    this.peers.get(node)?.close()
    if (up) this.peers.set(node, new IncomingPeer(node, this.context, this.links))
    else this.peers.delete(node)
  }

  open(from: NodeId, boot: number, open: Open): void {
    const peer = this.peers.get(from)
    if (peer === undefined) return
    const { channel } = open
    const answer = this.answer(from, boot, open)
    if (answer instanceof RangeFollower) peer.begin(channel, answer, open.highWatermark)
    else peer.respond(() => ({ kind: 'opened', channel, result: answer }))
  }

  private answer(from: NodeId, boot: number, { key, token }: Open): RangeFollower | OpenedResult {
    const runtime = this.runtimes.get(key.topicId)
    const replica = runtime?.replicaOfRange(key.range)
    if (runtime === undefined || replica?.key.segment !== key.segment) {
      const range = runtime === undefined ? undefined : rangeByNumber(runtime.topic, key.range)
      const open = range === undefined ? undefined : openOf(range)
      const passed = open !== undefined && open.segment > key.segment
      return passed ? { kind: 'refused', why: 'the segment is sealed' } : { kind: 'not-yet' }
    }
    const { role } = replica
    if (!(role instanceof RangeFollower) || replica.open.replicas[0] !== from) {
      return { kind: 'refused', why: 'the sender does not lead the segment' }
    }
    if (replica.open.token !== token)
      return { kind: 'refused', why: 'the staging token does not match' }
    if (replica.status !== 'live')
      return { kind: 'refused', why: replica.fault?.message ?? 'damaged' }
    if (role.segment.fenced) return { kind: 'refused', why: FENCED_HERE }
    role.leaderBoot ??= boot
    if (role.leaderBoot !== boot) return { kind: 'refused', why: 'its leader has restarted' }
    if (replica.state !== undefined) return role
    replica.ensureLoaded()?.catch(() => {})
    return { kind: 'not-yet' }
  }

  append(from: NodeId, append: Append): void {
    this.peers.get(from)?.append(append)
  }

  watermarks(from: NodeId, { of }: Watermarks): void {
    const peer = this.peers.get(from)
    if (peer === undefined) return
    if (of.length === 0) peer.lastHeartbeatMs = this.context.clock.monotonic()
    for (const { channel, highWatermark } of of) peer.onWatermark(channel, highWatermark)
  }
}

class IncomingPeer implements LeaderConnection {
  lastHeartbeatMs: number
  private readonly node: NodeId
  private readonly context: ReceiverDeps
  private readonly links: DataLinks
  private readonly followers = new Map<number, RangeFollower>()
  private readonly channels = new Map<RangeFollower, number>()
  private due = new Set<RangeFollower>()
  private flushing = false
  /**
   * Responses that did not fit the send buffer. They are queued because the leader does not ask
   * again on this connection. At most one per `open` and one per channel.
   */
  private unsent: (() => DataControlMessage)[] = []
  private closed = false

  constructor(node: NodeId, context: ReceiverDeps, links: DataLinks) {
    this.node = node
    this.context = context
    this.links = links
    this.lastHeartbeatMs = context.clock.monotonic()
  }

  get hasStreams(): boolean {
    return this.followers.size > 0
  }

  /** Sends or queues a response. The message is built at send time, so that it is current. */
  respond(message: () => DataControlMessage): void {
    if (this.unsent.length === 0 && this.send(message())) return
    if (this.unsent.push(message) === 1) this.scheduleResend()
  }

  private scheduleResend(): void {
    this.context.clock.after(RESEND_MS, () => {
      if (this.closed) return
      const firstUnsent = this.unsent.findIndex((message) => !this.send(message()))
      this.unsent = firstUnsent < 0 ? [] : this.unsent.slice(firstUnsent)
      if (this.unsent.length > 0) this.scheduleResend()
    })
  }

  private send(message: DataControlMessage): boolean {
    return this.links.send(this.node, message)
  }

  begin(channel: number, follower: RangeFollower, highWatermark: number): void {
    assert(!this.closed, 'a channel opens only on the current connection from its leader')
    assert(!follower.segment.fenced, 'a fenced follower opens no channel')
    this.onFollowerLeft(follower)
    this.followers.set(channel, follower)
    this.channels.set(follower, channel)
    const segment = follower.openStream(this)
    follower.onRefused = (entryNumber, reason) => this.refuse(channel, entryNumber, reason)
    this.respond(() => {
      const { next, ackable: durableEnd } = segment
      return { kind: 'opened', channel, result: { kind: 'ready', next, durableEnd } }
    })
    follower.updateHighWatermark(highWatermark)
  }

  append({ channel, place, entries, highWatermark }: Append): void {
    const follower = this.followers.get(channel)
    if (follower === undefined) return
    const [first] = entries
    if (first !== undefined && (place === undefined || !sameSegmentRef(place, follower.ref))) {
      this.refuse(channel, first.entryNumber, 'the entry belongs to another segment')
      return
    }
    const refused = follower.append(this.node, entries)
    if (refused !== undefined) this.refuse(channel, refused.entryNumber, refused.why)
    else follower.updateHighWatermark(highWatermark)
  }

  onWatermark(channel: number, highWatermark: number): void {
    this.followers.get(channel)?.onWatermarkMessage(highWatermark)
  }

  onFollowerLeft(follower: RangeFollower): void {
    const channel = this.channels.get(follower)
    if (channel !== undefined) this.end(channel)
  }

  private refuse(channel: number, entryNumber: number, why: string): void {
    // An entry that waited for storage capacity may be rejected after its connection has closed. No
    // refusal is sent then, because a restarted leader reuses channel numbers.
    if (this.closed) return
    this.end(channel)
    this.respond(() => ({ kind: 'refuse', channel, entryNumber, why }))
  }

  private end(channel: number): void {
    const follower = this.followers.get(channel)
    if (follower === undefined) return
    this.followers.delete(channel)
    this.channels.delete(follower)
    this.due.delete(follower)
    follower.onStreamClosed(this)
  }

  onAckable(follower: RangeFollower): void {
    this.due.add(follower)
    if (this.flushing) return
    this.flushing = true
    this.context.clock.nextTurn(() => this.flush())
  }

  /** Acknowledges everything that became durable in this event loop turn. */
  private flush(): void {
    assert(this.flushing, 'a connection has at most one flush of acknowledgements scheduled')
    this.flushing = false
    if (this.closed || this.due.size === 0) return
    const { due } = this
    const of = Array.from(due, (follower) => ({
      channel: this.channels.get(follower) ?? 0,
      end: follower.segment.ackable,
    }))
    this.due = new Set()
    if (this.send({ kind: 'acks', of })) return
    for (const follower of due) this.due.add(follower)
    this.flushing = true
    this.context.clock.after(RESEND_MS, () => this.flush())
  }

  close(): void {
    this.closed = true
    for (const channel of Array.from(this.followers.keys())) this.end(channel)
  }
}
