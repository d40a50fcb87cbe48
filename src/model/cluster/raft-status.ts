// One broker's view of a Raft group, for monitoring.

import type { Address } from '../../base/address.ts'
import type { NodeId } from '../ids.ts'
import type { LogEnd, Members } from './raft.ts'

export interface ReplicaStatus {
  readonly match: LogEnd | undefined
  readonly ackAgoMs: number | undefined
}

export interface RaftStatus {
  /** A broker outside the group follows its log too, and counts as a learner. */
  readonly role: 'leader' | 'follower' | 'pre-candidate' | 'candidate' | 'learner'
  readonly term: number
  readonly leader: NodeId | undefined
  readonly vote?: NodeId | undefined
  readonly lastIndex: number
  readonly applied: LogEnd | undefined
  readonly snapshot?: LogEnd | undefined
  /** The last entry that was removed from the log. */
  readonly purged?: LogEnd | undefined
  readonly members: Members
  readonly membersAt?: LogEnd | undefined
  /** Set on the leader, which is among the replicas. */
  readonly leading?: {
    readonly quorumAckAgoMs: number
    readonly replicas: ReadonlyMap<NodeId, ReplicaStatus>
  }
}

/** The Raft group of metadata shard 0, and the cluster addresses of the known brokers. */
export interface QuorumStatus {
  readonly raft: RaftStatus
  readonly addresses: ReadonlyMap<NodeId, Address>
}

export interface ReplicaProgress {
  readonly nodeId: NodeId
  readonly isVoter: boolean
  /** The last entry that the replica is known to have. */
  readonly matchIndex?: number | undefined
  readonly ackAgoMs?: number | undefined
}

/** A Raft group as its leader sees it. */
export interface QuorumProgress {
  readonly leader: NodeId
  readonly term: number
  readonly lastIndex: number
  readonly appliedIndex: number
  readonly replicas: readonly ReplicaProgress[]
}
