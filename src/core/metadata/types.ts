// The metadata state. Topics are immutable values with structural sharing, so readers can keep them
// without copying.
//
//   topic  ──ranges──>  range 0  [0, 64)   sealed   segments 1 2 3        ┐ lineage: offsets of a partition run on
//                       range 1  [0, 32)   active   segments 4 5(open)    │ from range 0 into 1 (or 2), segment
//                       range 2  [32, 64)  active   segments 4(open)      ┘ numbers grow along it
//
// Each partition is in exactly one active range [I9]. A range is active while its last segment is
// open, and is removed when retention drops its last segment.

import type { User } from '../../model/access/types.ts'
import type { BackupJobRef } from '../../model/cluster/backup.ts'
import type { ClusterConfigEntry } from '../../model/cluster/config.ts'
import type { RestartClaim } from '../../model/cluster/restart-lock.ts'
import type { ServerCore } from '../../model/cluster/servers.ts'
import type { GroupConfig } from '../../model/group/config.ts'
import type { ClusterId, NodeId, TopicId } from '../../model/ids.ts'
import type { Upload } from '../../model/segment/upload.ts'
import type { CompactionState } from '../../model/topic/compaction.ts'
import type { NodeRole, RangeView, SegmentView, TopicView } from '../../model/topic/metadata.ts'
import type { StoredPolicy } from '../../model/topic/stored-policy.ts'

export interface Segment extends SegmentView {
  /**
   * Incremented by CancelEnd and MarkLeaderAcks. A seal must name the current attempt
   * (docs/internals/replication.md).
   */
  readonly attempt: number
  /**
   * Set on an open segment whose leader may answer acks=1 before the commit. Its successor must wait
   * until that leader has stopped or its lease has expired.
   */
  readonly leaderAcks?: true
  /**
   * Identifies the staged range state for `LogStore.loadState(key, token)`. If empty, the segment
   * starts from an empty state at `firstOffsets`.
   */
  readonly token: string
  /** Digest of the staged range state; empty if the token is. */
  readonly stateDigest: string
  /** Digest of the entries; empty until the segment is settled (verified on its replicas). */
  readonly digest: string
  /** Size of the entries including envelopes, if recorded when the segment was settled. */
  readonly bytes?: number
  /** Set if compaction wrote the segment. Unique in the topic. */
  readonly generation?: number
  /** Set once the object store has a verified copy. */
  readonly upload?: Upload
  /** Set while the replicas of an unsettled segment may lack its last entries. */
  readonly tail: Tail | undefined
}

/** The last entries of a sealed segment, staged on its successor's replicas. */
export interface Tail {
  /** The first entry number. The tail runs to the segment's end. */
  readonly from: number
  readonly holders: readonly NodeId[]
  readonly token: string
}

export interface Range extends RangeView {
  readonly segments: readonly Segment[]
}

export interface Topic extends TopicView {
  readonly policy: StoredPolicy
  readonly ranges: readonly Range[]
  /** The active ranges, sorted by first partition. */
  readonly active: readonly Range[]
  /** The number that the next range gets. */
  readonly nextRange: number
  /** Idempotency token of the create request; empty if none. */
  readonly creationToken: string
  /** Absent until the first compaction. */
  readonly compaction?: CompactionState
  /** Set while the topic is deleted for clients, but kept. See pending-removals.ts. */
  readonly deletion?: UndoWindow
  /** Set while records are kept that only the `previous` policy would keep. */
  readonly policyChange?: UndoWindow & {
    readonly previous: StoredPolicy
    /** `previous` was itself still pending and may be the mistake, so nothing is removed. */
    readonly isChangeBack: boolean
  }
  /** By partition, the number of the segment that was open when a deletion was last undone. */
  readonly segmentsAtUndo?: readonly number[]
}

export interface UndoWindow {
  readonly sinceMs: number
  readonly deadlineMs: number
}

/** The name and id of a topic that a restore will create. See reservations.ts. */
export interface Reservation extends Pick<Topic, 'name' | 'topicId' | 'creationToken'> {
  /** The job that keeps others from creating the topic. It may have failed. */
  readonly holder?: BackupJobRef
}

/** Cluster properties that are fixed at founding. */
interface ClusterRecord {
  readonly clusterId: ClusterId
  readonly shards: number
  readonly foundedAtMs: number
  /** Absent: the base level. See features.ts. */
  readonly featureLevel?: number
  /** Names the object store, once a broker has used one. */
  readonly objectStoreId?: string
  /** How many passes the object collector has begun. */
  readonly collections?: number
  /** The voters per shard. See core/metadata/voters.ts. */
  readonly voters?: number
  readonly clock?: ClockRecord
  /** Overrides the brokers' own configuration. Never empty. */
  readonly config?: readonly ClusterConfigEntry[]
  /** May have expired. See restart-lock.ts. */
  readonly restartLock?: RestartLock
  /** Set by the first recovery. No broker accepts a connection from one that is `banned`. */
  readonly recovery?: {
    readonly banned: readonly NodeId[]
    readonly isCollectionSuspended: boolean
  }
}

interface RestartLock extends RestartClaim {
  readonly user: string
  readonly sinceMs: number
  /** Of the last renewal. */
  readonly timeMs: number
}

/** The last time that a lone broker trusted. See broker/common/wall-clocks.ts. */
export interface ClockRecord {
  readonly timeMs: number
  /** How long it had then been running with a wall clock that it did not trust. */
  readonly heldMs: number
}

/** What the cluster must know about a broker even while it is down. */
interface NodeProfile {
  readonly name: string
  /** Its `rack_label`. */
  readonly zone: string
  /** Its `metadata_replication_factor`; 0 for the default. */
  readonly voters: number
  /** Whether it has ever caught up. */
  readonly hasCaughtUp: boolean
}

/** A broker as the cluster knows it. */
export interface NodeRecord {
  /** Permanent and never reused. */
  readonly number: number
  /** Replicas move off a draining or removed broker. Removal is permanent. */
  readonly role: NodeRole
  /** The highest feature level that the broker supports. Absent: the base level. */
  readonly supportedLevel?: number
  /** Absent until the broker has recorded it. */
  readonly profile?: NodeProfile
  /** The empty broker that arrived under its name, or its server's. Cleared if this broker returns. */
  readonly replacedBy?: NodeId
  /** Set for good when a further core of a server registers. */
  readonly server?: ServerCore
}

/** Users with their grants and tokens. Empty outside shard 0. */
export interface AccessState {
  /** Incremented by every change. */
  version: number
  /** A secret from which all brokers derive the same SCRAM salt for an unknown user. */
  decoySeed: string
  readonly users: Map<string, User>
  /** User names by token id. */
  readonly tokenOwners: Map<string, string>
}

/** Everything but the topics. */
export interface ClusterView {
  /** The lowest unallocated producer id. */
  readonly nextProducerId: number
  /** Set only in shard 0, once the cluster is founded. */
  readonly cluster: ClusterRecord | undefined
  readonly nodes: ReadonlyMap<NodeId, NodeRecord>
  readonly access: Readonly<AccessState>
  /** By group. No config is empty. Only shard 0 has any. */
  readonly groupConfigs: ReadonlyMap<string, GroupConfig>
  /** The log index of the last command applied. */
  readonly appliedIndex: number
}

/** Read-only view of the state, which `apply` (machine.ts) changes in place. */
export interface MetadataView extends ClusterView {
  readonly topics: ReadonlyMap<TopicId, Topic>
  readonly topicsByName: ReadonlyMap<string, Topic>
  /** The highest leader epoch of the shard's deleted topics. See epoch-base.ts. */
  readonly deletedEpoch: number
  /** By the hash of the name. */
  readonly reservations: ReadonlyMap<number, readonly Reservation[]>
}

export interface MetadataState extends MetadataView {
  readonly topics: Map<TopicId, Topic>
  readonly topicsByName: Map<string, Topic>
  readonly reservations: Map<number, readonly Reservation[]>
  deletedEpoch: number
  nextProducerId: number
  cluster: ClusterRecord | undefined
  readonly nodes: Map<NodeId, NodeRecord>
  readonly groupConfigs: Map<string, GroupConfig>
  nextNodeNumber: number
  appliedIndex: number
}

/** The replicas of a new segment and the token of the range state staged on them. */
export interface Placement {
  /** replicas[0] leads. */
  readonly replicas: readonly NodeId[]
  readonly token: string
  readonly stateDigest: string
}
