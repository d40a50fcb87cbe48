// The voters and copies of the whole cluster, as its brokers have just reported them.

import type { BrokenLink } from '../../model/cluster/faults.ts'
import type { ServerOf } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'

/** The segments that have the same replicas and policy. */
export interface ReplicaSet {
  /** In two sorted parts: the first `replicationFactor` replicas, and those that a move has added. */
  readonly replicas: readonly NodeId[]
  readonly replicationFactor: number
  /** 0 for sealed segments, which take no writes. */
  readonly minInsyncReplicas: number
  readonly segments: number
}

export interface ShardVoters {
  /** The committed voters, then those after each change that the leader intends. */
  readonly stages: readonly (readonly NodeId[])[]
  /** Whether the voters and the leader are as planned. */
  readonly isPlaced: boolean
}

/** What a broker says about its own disk. */
interface CopyReport {
  /** The replicas of the segments of which its copy is unfinished or damaged, in their order. */
  readonly lacking: readonly (readonly NodeId[])[]
  /** Whether none of those copies has advanced for a long time. */
  readonly isStalled: boolean
  readonly isFull: boolean
}

export interface SurveyedBroker {
  /** Absent on a server's first core. */
  readonly server?: NodeId | undefined
  readonly zone: string
  readonly role: NodeRole
  /** Neither removed nor replaced. */
  readonly isCounted: boolean
  /** Whether all shard leaders include it in their plans. */
  readonly isPlanned: boolean
  /** Undefined if the broker is down, stopping or silent. */
  readonly copies: CopyReport | undefined
}

export interface Survey {
  readonly brokers: ReadonlyMap<NodeId, SurveyedBroker>
  /** The planned voters per shard. */
  readonly voters: number
  /** How many of them may share a zone. */
  readonly perZone: number
  readonly shards: readonly ShardVoters[]
  /** The number of shards for which no leader answered. */
  readonly silentShards: number
  readonly sets: readonly ReplicaSet[]
  /** Absent if the links were not checked. */
  readonly brokenLinks?: readonly BrokenLink[]
}

export function isLive({ brokers }: Survey, node: NodeId): boolean {
  return brokers.get(node)?.copies !== undefined
}

export function serversOf({ brokers }: Survey): ServerOf {
  return (node) => brokers.get(node)?.server ?? node
}

/** The distinct servers of the brokers. */
export function serversWith(survey: Survey, nodes: Iterable<NodeId>): readonly NodeId[] {
  return [...new Set(Array.from(nodes, serversOf(survey)))]
}

/** The brokers of a role that can take a new replica. */
export function destinations({ brokers }: Survey, wanted: NodeRole = 'member'): readonly NodeId[] {
  return [...brokers].flatMap(([node, { role, copies }]) =>
    role === wanted && copies?.isFull === false ? node : [],
  )
}

/** The servers that can take a vote, with their zones. */
export function liveMembers({ brokers }: Survey): ReadonlyMap<NodeId, string> {
  const live = [...brokers].filter(([, { role, copies }]) => role === 'member' && copies)
  return new Map(live.map(([node, { server = node, zone }]) => [server, zone]))
}

/**
 * The live replicas that have every segment of the set. A replica may have been added or dropped
 * between two reports, so a gap also counts against the sets that differ in that way.
 *
 * New replicas are appended, and a broker reports its gaps after the sets were counted. A gap beyond
 * the replication factor is therefore in no segment that had the broker among its first replicas.
 */
export function completeCopies({ brokers }: Survey, set: ReplicaSet): readonly NodeId[] {
  const { replicas, replicationFactor } = set
  const isAlike = (other: readonly NodeId[]): boolean => {
    // An only replica has nothing to copy, so the gaps of larger sets say nothing about it.
    if (replicationFactor === 1 && other.length > replicas.length) return false
    const shared = other.filter((node) => replicas.includes(node)).length
    return shared === Math.min(other.length, replicas.length)
  }
  return replicas.filter((node, position) => {
    const isOld = position < replicationFactor
    const counts = (gap: readonly NodeId[]): boolean =>
      isAlike(gap) && !(isOld && gap.indexOf(node) >= replicationFactor)
    return brokers.get(node)?.copies?.lacking.some(counts) === false
  })
}
