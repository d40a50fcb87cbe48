// Metadata shard messages: Raft, forwarded proposals and reads, and the feed that non-members
// follow. Segment messages are in segments.ts.

import * as s from '../../base/schema.ts'
import { type Message, REFUSALS } from '../../model/cluster/raft.ts'
import { SHARDS_MAX } from '../../model/cluster/swim.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import { ENTRIES, MEMBERS } from './entry.ts'
import { CHUNK, chunkFault, readNumber, VARINT, writeNumber } from './fields.ts'
import type { SegmentMessage } from './segments.ts'

/** Kind 0, which raft.ts encodes. */
interface RaftMessage {
  readonly kind: 'raft'
  readonly shard: number
  readonly message: Message
}

/** A shard leader hint. The higher term wins. */
const SHARD_LEADER = s.struct({ node: NODE_ID, term: VARINT })
export type ShardLeader = s.ValueOf<typeof SHARD_LEADER>

export const SHARD_MESSAGES = {
  propose: s.variant(1, {
    shard: s.u32,
    /** The only term in which it may be accepted, or 0 for a leader lookup without a command. */
    term: VARINT,
    /** Unique to the sender's boot. Together with `number` it forms the proposal id. */
    proposer: s.text,
    number: VARINT,
    /** The proposer knows the outcome of all its proposals below this, and resends none of them. */
    below: VARINT,
    command: s.blobCopy,
  }),
  'propose-answer': s.variant(2, {
    shard: s.u32,
    /** `term` and `number` echo the request. */
    term: VARINT,
    number: VARINT,
    /** Undefined if the leader appended the proposal. */
    refusal: s.optional(s.choice(REFUSALS)),
    leader: s.optional(SHARD_LEADER),
  }),
  read: s.variant(3, { shard: s.u32, id: VARINT }),
  'read-answer': s.variant(4, {
    shard: s.u32,
    id: VARINT,
    /** The Raft read index; undefined if the read must be retried with the leader. */
    index: s.optional(VARINT),
    leader: s.optional(SHARD_LEADER),
  }),
  /** Subscribes to a shard's applied entries. Expires after a few seconds unless renewed. */
  'feed-request': s.variant(5, {
    shard: s.u32,
    fromIndex: VARINT,
    /** Progress of the current snapshot transfer, if any. */
    held: s.optional(s.struct({ index: VARINT, bytes: VARINT })),
  }),
  /** Consecutive applied entries. */
  feed: s.variant(6, { shard: s.u32, entries: ENTRIES }),
  /** A snapshot chunk, sent in place of compacted entries. The follower requests each chunk. */
  'feed-snapshot': s.variant(
    7,
    { shard: s.u32, index: VARINT, term: VARINT, members: MEMBERS, ...CHUNK },
    chunkFault,
  ),
  /** The sender cannot serve the feed. */
  'feed-end': s.variant(8, { shard: s.u32, leader: s.optional(SHARD_LEADER) }),
}

export type ShardMessage = RaftMessage | s.Union<'kind', typeof SHARD_MESSAGES>
export type Propose = Extract<ShardMessage, { kind: 'propose' }>
export type ProposeAnswer = Extract<ShardMessage, { kind: 'propose-answer' }>
export type FeedRequest = Extract<ShardMessage, { kind: 'feed-request' }>
export type Feed = Extract<ShardMessage, { kind: 'feed' }>
export type FeedSnapshot = Extract<ShardMessage, { kind: 'feed-snapshot' }>

export interface ShardRound {
  readonly shard: number
  readonly term: number
  readonly round: number
}

export interface ShardHeartbeat extends ShardRound {
  readonly commit: number
}

// Every shard sends these several times a second, so they are encoded by hand.
const SHARD_ROUND: s.Schema<ShardRound> = {
  minBytes: 3,
  write(w, { shard, term, round }) {
    writeNumber(w, shard)
    writeNumber(w, term)
    writeNumber(w, round)
  },
  read: (r) => ({ shard: readNumber(r), term: readNumber(r), round: readNumber(r) }),
}
const SHARD_HEARTBEAT: s.Schema<ShardHeartbeat> = {
  minBytes: 4,
  write(w, heartbeat) {
    SHARD_ROUND.write(w, heartbeat)
    writeNumber(w, heartbeat.commit)
  },
  read: (r) => ({
    shard: readNumber(r),
    term: readNumber(r),
    round: readNumber(r),
    commit: readNumber(r),
  }),
}
const PER_SHARD = { count: VARINT, max: [SHARDS_MAX, 'shards'] } as const

/** The Raft heartbeats of many shards, or successful responses to them. */
export const HEARTBEAT_MESSAGES = {
  heartbeats: s.variant(24, { shards: s.list(SHARD_HEARTBEAT, PER_SHARD) }),
  'heartbeat-acks': s.variant(25, { shards: s.list(SHARD_ROUND, PER_SHARD) }),
}
export type HeartbeatMessage = s.Union<'kind', typeof HEARTBEAT_MESSAGES>

export function isHeartbeatMessage(message: PeerMessage): message is HeartbeatMessage {
  return message.kind === 'heartbeats' || message.kind === 'heartbeat-acks'
}

export type PeerMessage = ShardMessage | HeartbeatMessage | SegmentMessage
