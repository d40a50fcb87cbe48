// Streams a shard's applied entries to brokers outside its Raft group. Subscriptions expire unless
// renewed. Compacted entries are replaced by the snapshot, one chunk per request so that the send
// queue does not overflow.

import type { NodeId } from '../../../model/ids.ts'
import type { FeedRequest, PeerMessage } from '../../../wire/peer/types.ts'
import type { RaftReplica } from './raft-replica.ts'

const MESSAGE_BYTES = 256 * 1024
const FORGET_MS = 7000

interface Follower {
  /** Index of the next entry to send. */
  next: number
  askedAtMs: number
}

export class FeedSource {
  private readonly followers = new Map<number, Map<NodeId, Follower>>()
  private readonly send: (to: NodeId, message: PeerMessage) => void

  constructor(send: (to: NodeId, message: PeerMessage) => void) {
    this.send = send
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
    let all = this.followers.get(shard)
    if (all === undefined) {
      all = new Map()
      this.followers.set(shard, all)
    }
    const follower: Follower = { next: request.fromIndex, askedAtMs: now }
    all.set(node, follower)
    const told = this.feedSnapshot(node, follower, replica, request)
    // An empty response shows a caught-up follower that the source is alive.
    if (!this.feed(node, follower, replica, applied) && !told) {
      this.send(node, { kind: 'feed', shard, entries: [] })
    }
  }

  /** Pushes newly applied entries to subscribers. */
  onAdvanced(replica: RaftReplica, applied: number, now: number): void {
    const all = this.followers.get(replica.shard)
    if (all === undefined) return
    for (const [node, follower] of all) {
      if (now - follower.askedAtMs > FORGET_MS) all.delete(node)
      else this.feed(node, follower, replica, applied)
    }
  }

  /** Sends the entries a follower lacks, unless compacted. Returns whether any were sent. */
  private feed(node: NodeId, follower: Follower, replica: RaftReplica, applied: number): boolean {
    const { shard, raft } = replica
    const { log } = raft
    const before = follower.next
    while (follower.next >= log.firstIndex && follower.next <= applied) {
      const entries = log.slice(follower.next, applied, MESSAGE_BYTES)
      if (entries.length === 0) break
      this.send(node, { kind: 'feed', shard, entries })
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
    this.send(node, { kind: 'feed-snapshot', shard, ...part })
    if (offset + bytes.length === totalBytes) follower.next = index + 1
    return true
  }
}
