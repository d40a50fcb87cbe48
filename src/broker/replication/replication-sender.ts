// Leader side of replication: one stream per follower, each a flow on the link to its broker.
//
//   link up ──> open ──> ready(next) ──> append, append, ...      acks ──> SegmentLeader
//      ^          └── not-yet: retry with back-off
//      └── link down: reopen at the follower's position; a restarted follower has failed
//
// Entries that a follower lacks are above the high watermark and therefore in memory. The link
// pulls entries when it has capacity, so a slow link queues nothing here.

import { assert } from '../../base/assert.ts'
import type { SegmentLeader } from '../../core/segment/leader.ts'
import type { NodeId } from '../../model/ids.ts'
import { type SegmentKey, segmentRefOf } from '../../model/segment/key.ts'
import type { Clock } from '../../ports/clock.ts'
import { appendFrame } from '../../wire/data/codec.ts'
import { DATA_FRAME_BYTES_TARGET } from '../../wire/data/frame.ts'
import type { OpenedResult } from '../../wire/data/messages.ts'
import type { ReplicatedLeader, Replicator } from '../range/replicator.ts'
import type { DataLinks, Flow } from '../transport/data/types.ts'
import { EntrySource } from './entry-source.ts'

const REOPEN_MS_MIN = 5
const REOPEN_MS_MAX = 100
const NO_FRAMES: readonly Uint8Array[] = []

/** The state that the streams of a broker share. See channels.ts. */
export interface StreamRegistry {
  readonly clock: Clock
  readonly links: DataLinks
  bootOf(node: NodeId): number | undefined
  /** Returns the stream's channel number. */
  add(stream: FollowerStream): number
  delete(stream: FollowerStream): void
  queueWatermark(stream: FollowerStream): void
  flushWatermarks(node: NodeId): void
}

export class ReplicationSender implements Replicator {
  readonly leader: ReplicatedLeader
  private readonly channels: StreamRegistry
  private streams: FollowerStream[] = []
  private source: EntrySource | undefined

  constructor(leader: ReplicatedLeader, channels: StreamRegistry) {
    this.leader = leader
    this.channels = channels
  }

  open(segment: SegmentLeader | undefined): void {
    this.close()
    if (segment === undefined) return
    const { leader, channels } = this
    const { key } = leader.replica
    const { followers } = leader
    const source = new EntrySource(() => leader.replica.log, segmentRefOf(key), followers.length)
    this.source = source
    this.streams = followers.map((node) => new FollowerStream(leader, node, key, source, channels))
  }

  onAppended(): void {
    for (const stream of this.streams) stream.onAppended()
  }

  onCommitted(): void {
    const { log } = this.leader.replica
    if (log !== undefined && log.highWatermark === log.end) this.source?.forget()
    for (const stream of this.streams) stream.onCommitted()
  }

  close(): void {
    for (const stream of this.streams) stream.close()
    this.streams = []
    this.source = undefined
  }
}

type StreamState = 'down' | 'opening' | 'streaming' | 'over'

export class FollowerStream {
  readonly node: NodeId
  readonly channel: number
  private readonly leader: ReplicatedLeader
  private readonly key: SegmentKey
  private readonly source: EntrySource
  private readonly channels: StreamRegistry
  private readonly flow: Flow
  private state: StreamState = 'down'
  /** The follower's boot count when the stream was first opened. */
  private boot: number | undefined
  /** The next entry to be sent. */
  private next = 0
  private sentHighWatermark = 0
  private reopenMs = REOPEN_MS_MIN

  constructor(
    leader: ReplicatedLeader,
    node: NodeId,
    key: SegmentKey,
    source: EntrySource,
    channels: StreamRegistry,
  ) {
    this.leader = leader
    this.node = node
    this.key = key
    this.source = source
    this.channels = channels
    this.channel = channels.add(this)
    this.flow = channels.links.flow(node, {
      direction: 'out',
      bulk: false,
      fill: (budget) => this.fill(budget),
    })
    if (channels.bootOf(node) !== undefined) this.linkUp()
  }

  get highWatermark(): number {
    return this.leader.replica.log?.highWatermark ?? 0
  }

  private get end(): number {
    return this.leader.replica.log?.end ?? 0
  }

  /**
   * Whether the leader holds its lease. Heartbeats poll this while any lease is missing, which
   * keeps an idle leader's lease timestamp current.
   */
  get hasLease(): boolean {
    const { leader } = this
    return leader.unleasedForMs(this.channels.clock.monotonic()) === 0
  }

  /** True if the current high watermark has not been sent to the follower. */
  get hasUnsentWatermark(): boolean {
    return this.state === 'streaming' && this.sentHighWatermark < this.highWatermark
  }

  markWatermarkSent(): void {
    this.sentHighWatermark = this.highWatermark
  }

  linkUp(): void {
    if (this.state === 'over') return
    this.state = 'opening'
    const { key, channel, end, highWatermark } = this
    const { token } = this.leader.replica.open
    const sent = this.channels.links.send(this.node, {
      kind: 'open',
      channel,
      key,
      token,
      end,
      highWatermark,
    })
    if (!sent) this.reopen()
  }

  linkDown(): void {
    if (this.state !== 'over') this.state = 'down'
  }

  private reopen(): void {
    this.state = 'down'
    const ms = this.reopenMs
    this.reopenMs = Math.min(REOPEN_MS_MAX, 2 * ms)
    this.channels.clock.after(ms, () => {
      if (this.state === 'down' && this.channels.bootOf(this.node) !== undefined) this.linkUp()
    })
  }

  onOpened(boot: number, result: OpenedResult): void {
    if (this.state !== 'opening') return
    if (result.kind === 'not-yet') return this.reopen()
    if (result.kind === 'refused')
      return this.fail(`the follower rejected the segment: ${result.why}`)
    this.boot ??= boot
    if (this.boot !== boot) return this.fail('the follower has restarted')
    const { next, durableEnd } = result
    const { end } = this
    if (next > end) return this.fail(`the follower has ${next} entries but the leader has ${end}`)
    this.state = 'streaming'
    this.reopenMs = REOPEN_MS_MIN
    this.next = next
    this.sentHighWatermark = -1
    this.leader.onFollowerAck(this.node, durableEnd)
    if (this.next < this.end) this.flow.ready()
    else this.channels.queueWatermark(this)
  }

  onAck(end: number): void {
    if (this.state === 'streaming') this.leader.onFollowerAck(this.node, end)
  }

  onRefused(entryNumber: number, reason: string): void {
    if (this.state !== 'over') this.fail(`the follower rejected entry ${entryNumber}: ${reason}`)
  }

  private fail(reason: string): void {
    this.close()
    this.leader.onFollowerFailed(this.node, reason)
  }

  onAppended(): void {
    if (this.state === 'streaming') this.flow.ready()
  }

  onCommitted(): void {
    if (this.state === 'streaming' && this.next >= this.end) this.channels.queueWatermark(this)
  }

  private fill(budgetBytes: number): readonly Uint8Array[] {
    if (this.state !== 'streaming' || this.next >= this.end) return NO_FRAMES
    assert(
      this.leader.replica.key.segment === this.key.segment,
      'a replication stream ends with its segment',
    )
    const encoded = this.source.read(this.next, Math.min(budgetBytes, DATA_FRAME_BYTES_TARGET))
    if (encoded === undefined) {
      this.fail(`entry ${this.next} is not in memory any more`)
      return NO_FRAMES
    }
    if (encoded.count === 0) return NO_FRAMES
    this.next += encoded.count
    assert(this.next <= this.end, 'a leader sends only entries that it has appended')
    assert(
      this.highWatermark >= this.sentHighWatermark,
      'the high watermark of a segment never falls',
    )
    this.markWatermarkSent()
    this.channels.flushWatermarks(this.node)
    return appendFrame({ channel: this.channel, highWatermark: this.sentHighWatermark }, encoded)
  }

  close(): void {
    if (this.state === 'over') return
    this.state = 'over'
    this.flow.close()
    this.channels.delete(this)
  }
}
