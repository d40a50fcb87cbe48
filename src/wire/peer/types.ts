// Metadata shard messages: Raft, forwarded proposals and reads, and the feed that non-members
// follow. Segment messages are in segments.ts.

import type { Entry, Members, Message, Refusal } from '../../model/cluster/raft.ts'
import type { NodeId } from '../../model/ids.ts'
import type { SegmentMessage } from './segments.ts'

interface OfShard {
  readonly shard: number
}

interface RaftMessage extends OfShard {
  readonly kind: 'raft'
  readonly message: Message
}

/** A shard leader hint. The higher term wins. */
export interface ShardLeader {
  readonly node: NodeId
  readonly term: number
}

export interface Propose extends OfShard {
  readonly kind: 'propose'
  /** The only term in which it may be accepted, or 0 for a leader lookup without a command. */
  readonly term: number
  /** Unique to the sender's boot. Together with `number` it forms the proposal id. */
  readonly proposer: string
  readonly number: number
  /** The proposer knows the outcome of all its proposals below this number, and sends none of them again. */
  readonly below: number
  readonly command: Uint8Array
}

export interface ProposeAnswer extends OfShard {
  readonly kind: 'propose-answer'
  /** `term` and `number` echo the request. */
  readonly term: number
  readonly number: number
  /** Undefined if the leader appended the proposal. */
  readonly refusal: Refusal | undefined
  readonly leader: ShardLeader | undefined
}

interface Read extends OfShard {
  readonly kind: 'read'
  readonly id: number
}

interface ReadAnswer extends OfShard {
  readonly kind: 'read-answer'
  readonly id: number
  /** The Raft read index; undefined if the read must be retried with the leader. */
  readonly index: number | undefined
  readonly leader: ShardLeader | undefined
}

/** Subscribes to a shard's applied entries. Expires after a few seconds unless renewed. */
export interface FeedRequest extends OfShard {
  readonly kind: 'feed-request'
  readonly fromIndex: number
  /** Progress of the current snapshot transfer, if any. */
  readonly held: { readonly index: number; readonly bytes: number } | undefined
}

/** Consecutive applied entries. */
export interface Feed extends OfShard {
  readonly kind: 'feed'
  readonly entries: readonly Entry[]
}

/** A snapshot chunk, sent in place of compacted entries. The follower requests each chunk. */
export interface FeedSnapshot extends OfShard {
  readonly kind: 'feed-snapshot'
  readonly index: number
  readonly term: number
  readonly members: Members
  readonly totalBytes: number
  readonly offset: number
  readonly bytes: Uint8Array
}

/** The sender cannot serve the feed. */
interface FeedEnd extends OfShard {
  readonly kind: 'feed-end'
  readonly leader: ShardLeader | undefined
}

export type ShardMessage =
  | RaftMessage
  | Propose
  | ProposeAnswer
  | Read
  | ReadAnswer
  | FeedRequest
  | Feed
  | FeedSnapshot
  | FeedEnd

export interface ShardRound extends OfShard {
  readonly term: number
  readonly round: number
}

export interface ShardHeartbeat extends ShardRound {
  readonly commit: number
}

/** The Raft heartbeats of many shards, or successful responses to them. */
export type HeartbeatMessage =
  | { readonly kind: 'heartbeats'; readonly shards: readonly ShardHeartbeat[] }
  | { readonly kind: 'heartbeat-acks'; readonly shards: readonly ShardRound[] }

export function isHeartbeatMessage(message: PeerMessage): message is HeartbeatMessage {
  return message.kind === 'heartbeats' || message.kind === 'heartbeat-acks'
}

export type PeerMessage = ShardMessage | HeartbeatMessage | SegmentMessage
