// Metadata shard messages: Raft, forwarded proposals and reads, and the feed that non-members
// follow. Segment messages are in segments.ts.

import * as s from '../../base/schema.ts'
import { type Message, REFUSALS } from '../../model/cluster/raft.ts'
import { SHARDS_MAX } from '../../model/cluster/swim.ts'
import { NODE_ID } from '../../model/id-bytes.ts'
import { ISSUE_KINDS } from '../../model/topic/metadata.ts'
import { ENTRIES, ENTRY, MEMBERS } from './entry.ts'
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

const HASHES = s.list(s.u32, { count: VARINT })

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
  /** The sender cannot serve the feed, or as leader has removed the receiver from the shard. */
  'feed-end': s.variant(8, { shard: s.u32, leader: s.optional(SHARD_LEADER) }),
  /** From level 6. The sender has been elected while a broker is down. Gossip would be too slow. */
  elected: s.variant(48, { shard: s.u32, term: VARINT }),
  /**
   * Starts or renews a subscription to some topics of a shard, which are named by
   * their hashes. The source answers each request with an update.
   */
  'view-request': s.variant(26, {
    shard: s.u32,
    subscription: VARINT,
    /** The view's state. Only in the first request, so that no source starts twice with one id. */
    start: s.optional(s.struct({ index: VARINT, covered: HASHES })),
    watch: HASHES,
  }),
  'view-update': s.variant(27, {
    shard: s.u32,
    subscription: VARINT,
    /** Counts from 0 in each subscription. */
    sequence: VARINT,
    /** Whether the source is in contact with a leader, or is the leader. */
    hasLeader: s.bool,
    /** Set when it changes. */
    leader: s.optional(SHARD_LEADER),
    /** The next update continues `bytes`. The follower requests it. */
    more: s.bool,
    /** A VIEW_CHANGE or a part of one; empty if nothing changed. */
    bytes: s.blobCopy,
  }),
  /** The sender does not have the subscription, or cannot serve it. */
  'view-end': s.variant(28, {
    shard: s.u32,
    subscription: VARINT,
    leader: s.optional(SHARD_LEADER),
  }),
}

/** Takes a view from the index `from` to `index`. */
export const VIEW_CHANGE = s.struct({
  from: VARINT,
  index: VARINT,
  term: VARINT,
  /** Set when they change. */
  members: s.optional(MEMBERS),
  /** The commands for the hashes that the view already covered. */
  entries: s.list(ENTRY, { count: VARINT }),
  /** The source lacked the commands, so `added` repeats the covered hashes. */
  isReset: s.bool,
  /** Hashes that the view covers from now on. */
  added: HASHES,
  /** A metadata snapshot with all topics of those hashes at `index`; empty if there are none. */
  topics: s.blob,
  /** The shard's SHARD_TOTALS, when they change. */
  totals: s.optional(s.blobCopy),
})
export type ViewChange = s.ValueOf<typeof VIEW_CHANGE>

/** The size and health of a shard's topics, as one of its members sees them. */
export const SHARD_TOTALS = s.struct({
  /** Topics, active ranges and all segments, without system topics. */
  topics: VARINT,
  ranges: VARINT,
  segments: VARINT,
  underReplicated: VARINT,
  unavailable: VARINT,
  /** The first few, unavailable ranges first. */
  issues: s.list(
    s.struct({
      topic: s.text,
      range: VARINT,
      segment: VARINT,
      kind: s.choice(ISSUE_KINDS),
      why: s.text,
    }),
    { count: VARINT },
  ),
  /** The largest min_insync_replicas of a user topic; 0 without any. */
  minInsyncMax: VARINT,
  /** The segments on each draining or removed broker. */
  leaving: s.list(s.struct({ node: NODE_ID, segments: VARINT }), { count: VARINT }),
})
export type ShardTotals = s.ValueOf<typeof SHARD_TOTALS>

export type ShardMessage = RaftMessage | s.Union<'kind', typeof SHARD_MESSAGES>
export type Propose = Extract<ShardMessage, { kind: 'propose' }>
export type ProposeAnswer = Extract<ShardMessage, { kind: 'propose-answer' }>
export type FeedRequest = Extract<ShardMessage, { kind: 'feed-request' }>
export type Feed = Extract<ShardMessage, { kind: 'feed' }>
export type FeedSnapshot = Extract<ShardMessage, { kind: 'feed-snapshot' }>
export type ViewRequest = Extract<ShardMessage, { kind: 'view-request' }>
export type ViewUpdate = Extract<ShardMessage, { kind: 'view-update' }>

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
