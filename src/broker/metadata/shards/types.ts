// Options and status types of the metadata shards.

import type { Role } from '../../../core/raft/types.ts'
import type { Members } from '../../../model/cluster/raft.ts'
import type { NodeId } from '../../../model/ids.ts'
import type { Clock } from '../../../ports/clock.ts'
import type { Log } from '../../../ports/log.ts'
import type { Metrics } from '../../../ports/metrics.ts'
import type { Random } from '../../../ports/random.ts'
import type { Journal } from '../../../storage/journal/journal.ts'
import type { PeerMessage } from '../../../wire/peer/shards.ts'

export interface ShardTiming {
  /** A shard without a leader elects another after this long, or up to twice as long. */
  readonly electionTimeoutMs: number
  readonly heartbeatMs: number
  /** Proposal timeout. Reads and proposals that reach no leader fail after half of it. */
  readonly timeoutMs: number
}

export interface WatchLimits {
  /** Above this many watches, the least recently used ones end early. */
  readonly watchesMax: number
  /** A watch ends when it has been unused for this long. */
  readonly expiryMs: number
  /** No watch ends sooner than this after its last use. */
  readonly minimumMs: number
}

export interface ShardsOptions extends ShardTiming {
  readonly ports: {
    readonly clock: Clock
    readonly random: Random
    readonly log: Log
    readonly metrics: Metrics
  }
  readonly journal: Journal
  readonly nodeId: NodeId
  /** Shard count: a power of two, fixed when the cluster is founded. */
  readonly shards: number
  /** The founder creates shards missing from its journal, with itself as the only voter. */
  readonly founder: boolean
  /** Minimum journal bytes per shard between snapshots. */
  readonly snapshotBytesLeast: number
  /** Entries before a snapshot that stay in memory, for members and feeds that are a little behind. */
  readonly entriesKept: number
  /** If set, a non-member keeps only a partial view of a shard. */
  readonly views?: WatchLimits | undefined
  /** Sends to a peer, in order but best effort. */
  send(to: NodeId, messages: readonly PeerMessage[]): void
  /** Whether the connection to the peer is open. Default: true. */
  readonly isConnected?: (node: NodeId) => boolean
  /** Whether the peer has been declared down. Default: false. */
  readonly isDown?: (node: NodeId) => boolean
  /** Whether a command only adds data. These are refused first, to keep space for deletions. */
  isGrowing(command: Uint8Array): boolean
  /** This broker has begun to lead a shard. */
  onLead(shard: number, term: number): void
  /** Peers to query for leaders and feeds. */
  others(): readonly NodeId[]
  /** Called once on a fatal disk or decoding error. */
  onFailed(error: Error): void
}

/** A shard as one of its members sees it. */
export interface ShardView {
  readonly members: Members
  /** Whether the current membership is committed. */
  readonly settled: boolean
  readonly leader: NodeId | undefined
  readonly term: number
  readonly role: Role
  readonly commit: number
  readonly appliedIndex: number
}
