// Streams a shard's applied entries to brokers outside its Raft group. Subscriptions expire unless
// renewed. Compacted entries are replaced by the snapshot, one chunk per request so that the send
// queue does not overflow.
//
// A topic creation goes at once to its proposer and its replicas. Other brokers get it with their
// next batch, which a read barrier's response also triggers.

import { getOrAdd } from '../../../base/collections/maps.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { FeedRequest } from '../../../wire/peer/shards.ts'
import { SUBSCRIPTION_TTL_MS } from '../timings.ts'
import type { RaftReplica } from './raft-replica.ts'
import type { RaftScheduler } from './raft-scheduler.ts'
import type { Affected } from './shard-state-machine.ts'

type Sender = Pick<RaftScheduler, 'send' | 'sendLater'>

const MESSAGE_BYTES = 256 * 1024

interface Follower {
  /** Index of the next entry to send. */
  next: number
  lastRequestMs: number
  /** Index of the last entry that the follower proposed. */
  proposed: number
}

export class FeedSource {
  private readonly followers = new Map<number, Map<NodeId, Follower>>()
  private readonly sender: Sender

  constructor(sender: Sender) {
    this.sender = sender
  }

  /** Starts or renews a subscription. `applied` is the local applied index. */
  onRequest(
    node: NodeId,
    replica: RaftReplica,
    applied: number,
    request: FeedRequest,
    now: number,
  ): void {
    const { shard } = replica
    const all = getOrAdd(this.followers, shard, () => new Map())
    const proposed = all.get(node)?.proposed ?? 0
    const follower: Follower = { next: request.fromIndex, lastRequestMs: now, proposed }
    all.set(node, follower)
    const sentSnapshot = this.feedSnapshot(node, follower, replica, request)
    // An empty response shows a caught-up follower that the source is alive.
    if (!this.feed(node, follower, replica, applied, true) && !sentSnapshot) {
      this.sender.send(node, { kind: 'feed', shard, entries: [] })
    }
  }

  onProposed(node: NodeId, shard: number, index: number): void {
    const follower = this.followers.get(shard)?.get(node)
    if (follower !== undefined) follower.proposed = index
  }

  /** Pushes newly applied entries to subscribers. */
  onAdvanced(replica: RaftReplica, applied: number, affected: Affected, now: number): void {
    const all = this.followers.get(replica.shard)
    if (all === undefined) return
    for (const [node, follower] of all) {
      const urgent =
        affected === 'all' || affected.includes(node) || follower.proposed >= follower.next
      if (now - follower.lastRequestMs > SUBSCRIPTION_TTL_MS) all.delete(node)
      else this.feed(node, follower, replica, applied, urgent)
    }
  }

  /** Sends the entries a follower lacks, unless compacted. Returns whether any were sent. */
  private feed(
    node: NodeId,
    follower: Follower,
    replica: RaftReplica,
    applied: number,
    urgent: boolean,
  ): boolean {
    const { shard, raft } = replica
    const { log } = raft
    const before = follower.next
    while (follower.next >= log.firstIndex && follower.next <= applied) {
      const entries = log.slice(follower.next, applied, MESSAGE_BYTES)
      if (entries.length === 0) break
      const message = { kind: 'feed', shard, entries } as const
      if (urgent) this.sender.send(node, message)
      else this.sender.sendLater(node, message)
      follower.next += entries.length
    }
    return follower.next > before
  }

  /** Sends a snapshot chunk if the follower needs one. Returns whether it did. */
  private feedSnapshot(
    node: NodeId,
    follower: Follower,
    { shard, raft }: RaftReplica,
    { held }: FeedRequest,
  ): boolean {
    const { snapshot, firstIndex } = raft.log
    if (snapshot === undefined || follower.next >= firstIndex) return false
    const { index, term, members, data } = snapshot
    const totalBytes = data.length
    const offset = held?.index === index && held.bytes < totalBytes ? held.bytes : 0
    const bytes = data.subarray(offset, offset + MESSAGE_BYTES)
    const part = { index, term, members, totalBytes, offset, bytes }
    this.sender.send(node, { kind: 'feed-snapshot', shard, ...part })
    if (offset + bytes.length === totalBytes) follower.next = index + 1
    return true
  }
}
