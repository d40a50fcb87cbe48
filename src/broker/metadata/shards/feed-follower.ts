// Follows a shard from outside its Raft group, like a KRaft observer. The broker subscribes to a
// member's applied entries and renews periodically, which also recovers lost messages. The feed is
// committed data, so it can lag but not diverge. Snapshots are pulled in chunks from one source.

import { concatBytes } from '../../../base/bytes.ts'
import { getOrAdd } from '../../../base/collections/maps.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Feed, FeedSnapshot, PeerMessage } from '../../../wire/peer/shards.ts'
import { FEED_LOST_MS, SUBSCRIPTION_RENEW_MS, SUBSCRIPTION_RETRY_MS } from '../timings.ts'
import { entriesFault, stateFault } from './message-validation.ts'
import type { ShardStateMachine } from './shard-state-machine.ts'

interface FeedState {
  source: NodeId | undefined
  askDueMs: number
  lastContactMs: number
  incoming: { readonly index: number; readonly parts: Uint8Array[]; bytes: number } | undefined
}

export interface FeedHost {
  readonly clock: Clock
  leaderOf(shard: number): { readonly node: NodeId } | undefined
  nextPeer(): NodeId | undefined
  send(to: NodeId, message: PeerMessage): void
}

export class FeedFollower {
  private readonly host: FeedHost
  private readonly following = new Map<number, FeedState>()

  constructor(host: FeedHost) {
    this.host = host
  }

  /** Called periodically while the shard is not being replicated here through Raft. */
  tick(stateMachine: ShardStateMachine): void {
    const now = this.host.clock.monotonic()
    const feed = getOrAdd(this.following, stateMachine.shard, () => ({
      source: undefined,
      askDueMs: now,
      lastContactMs: now,
      incoming: undefined,
    }))
    if (now < feed.askDueMs) return
    this.ask(stateMachine, feed, now)
  }

  private ask(stateMachine: ShardStateMachine, feed: FeedState, now: number): void {
    const { host } = this
    const silent = now - feed.lastContactMs > FEED_LOST_MS
    const leader = host.leaderOf(stateMachine.shard)?.node
    const source = silent || leader === undefined ? (feed.source ?? host.nextPeer()) : leader
    const before = feed.source
    feed.source = silent && source === before ? host.nextPeer() : source
    feed.askDueMs =
      now + (feed.source === undefined || silent ? SUBSCRIPTION_RETRY_MS : SUBSCRIPTION_RENEW_MS)
    // Another source's snapshot may differ byte for byte, so discard the partial one.
    if (feed.source !== before) feed.incoming = undefined
    this.request(stateMachine, feed)
  }

  private request(
    { shard, appliedIndex }: ShardStateMachine,
    { source, incoming }: FeedState,
  ): void {
    if (source === undefined) return
    const held = incoming && { index: incoming.index, bytes: incoming.bytes }
    this.host.send(source, { kind: 'feed-request', shard, fromIndex: appliedIndex + 1, held })
  }

  /** Stops following because Raft now replicates the shard here. */
  stop(shard: number): void {
    this.following.delete(shard)
  }

  /** Switches to the new leader, which has the most recent entries. */
  onLeaderChanged(shard: number): void {
    const feed = this.following.get(shard)
    if (feed === undefined) return
    const now = this.host.clock.monotonic()
    feed.askDueMs = Math.min(feed.askDueMs, now)
    // Do not count the old source's silence against the new leader.
    feed.lastContactMs = now
  }

  /** Applies a feed message. Returns the reason if it is invalid; the next request retries. */
  onMessage(
    from: NodeId,
    stateMachine: ShardStateMachine,
    message: Feed | FeedSnapshot,
  ): string | undefined {
    if (message.kind === 'feed-snapshot') return this.onSnapshotChunk(from, stateMachine, message)
    const fault = entriesFault(message.entries)
    if (fault === undefined) this.onEntries(from, stateMachine, message)
    return fault
  }

  private onEntries(from: NodeId, stateMachine: ShardStateMachine, { entries }: Feed): void {
    const feed = this.touch(from, stateMachine.shard)
    if (feed === undefined) return
    const first = entries[0]?.index ?? 0
    if (first > stateMachine.appliedIndex + 1)
      this.ask(stateMachine, feed, this.host.clock.monotonic())
    else stateMachine.apply(entries)
    if ((feed.incoming?.index ?? 0) <= stateMachine.appliedIndex) feed.incoming = undefined
  }

  private onSnapshotChunk(
    from: NodeId,
    stateMachine: ShardStateMachine,
    part: FeedSnapshot,
  ): string | undefined {
    const feed = this.touch(from, stateMachine.shard)
    if (feed === undefined || from !== feed.source) return undefined
    const { index, term, members, totalBytes, offset, bytes } = part
    if (offset === 0) feed.incoming = { index, parts: [], bytes: 0 }
    const { incoming } = feed
    if (incoming?.index !== index || incoming.bytes !== offset) return undefined
    incoming.parts.push(bytes)
    incoming.bytes += bytes.length
    if (incoming.bytes < totalBytes) {
      feed.askDueMs = this.host.clock.monotonic() + SUBSCRIPTION_RENEW_MS
      this.request(stateMachine, feed)
      return undefined
    }
    feed.incoming = undefined
    const data = concatBytes(incoming.parts)
    const fault = stateFault(data)
    if (fault === undefined) stateMachine.install({ index, term, members, data })
    return fault
  }

  /** Drops a source that can no longer serve the feed. */
  onFeedEnd(from: NodeId, shard: number): void {
    const feed = this.following.get(shard)
    if (feed?.source !== from) return
    feed.source = undefined
    feed.askDueMs = this.host.clock.monotonic() + SUBSCRIPTION_RETRY_MS
  }

  private touch(from: NodeId, shard: number): FeedState | undefined {
    const feed = this.following.get(shard)
    if (feed === undefined) return undefined
    if (from === feed.source) feed.lastContactMs = this.host.clock.monotonic()
    return feed
  }
}
