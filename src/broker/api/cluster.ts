// The cluster administration calls of BrokerApi.

import type { Quota } from '../../model/access/types.ts'
import type {
  DescribeClusterResponse,
  ForceEndRequest,
  ForceEndResponse,
} from '../../model/cluster/admin.ts'
import type { BrokerUsage } from '../../model/cluster/broker-usage.ts'
import type { ClusterConfig, ConfigChange } from '../../model/cluster/config.ts'
import type { Margin } from '../../model/cluster/margin.ts'
import type {
  Alert,
  BrokerResources,
  BrokerSample,
  EventLoopTime,
} from '../../model/cluster/monitoring.ts'
import type { Moves } from '../../model/cluster/moves.ts'
import type { RegisteredBroker } from '../../model/cluster/processes.ts'
import type { QuorumProgress, QuorumStatus } from '../../model/cluster/raft-status.ts'
import type { OrphanPage, OrphanPosition, RecoveryReport } from '../../model/cluster/recovery.ts'
import type { RestartClaim, RestartLockHolder } from '../../model/cluster/restart-lock.ts'
import type { ServerCore } from '../../model/cluster/servers.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import type { NodeId, TopicId } from '../../model/ids.ts'
import type { ScrubStatus } from '../../model/segment/scrub.ts'
import type { NodeRole } from '../../model/topic/metadata.ts'
import type { ResizeRequest } from '../../model/topic/resize.ts'
import type { Address } from '../../ports/streams.ts'
import type { RequestContext } from './request-context.ts'

export interface BrokerEndpoint {
  readonly nodeId: NodeId
  /** Absent on a server's first core. */
  readonly server?: ServerCore | undefined
  /** The broker id in the Kafka protocol. */
  readonly nodeNumber: number
  /** By gossip. */
  readonly isAlive: boolean
  /** Whether clients should try it: it is alive, or this broker cannot trust the gossip that it is dead. */
  readonly mayBeAlive: boolean
  readonly isRemoved: boolean
  readonly rackLabel: string
  /** The advertised address of the caller's Kafka listener. Undefined if it is off or unknown. */
  readonly kafka: Address | undefined
}

export interface ClusterApi {
  /** All registered brokers, from local state. Cheap enough for routing. */
  brokers(context: RequestContext): readonly BrokerEndpoint[]
  /** Whether this broker reaches no metadata quorum. The others may be serving clients without it. */
  isCutOff(): boolean
  /** Whether the latest attempt to catch up with the topic's metadata shard has timed out. */
  isStale(topicId: TopicId): boolean
  /** Resolves with true once the broker has been declared down, or with false after `waitMs`. */
  awaitDown(context: RequestContext, node: NodeId, waitMs: number): Promise<boolean>
  /** This broker's view of the Raft group of metadata shard 0. */
  quorum(context: RequestContext): QuorumStatus
  /** That group as its leader sees it. Rejects with a retriable error if no leader responds. */
  quorumProgress(context: RequestContext): Promise<QuorumProgress>
  /** The cluster's feature level by the local metadata, and the highest that this broker supports. */
  featureLevels(context: RequestContext): { readonly current: number; readonly supported: number }
  /** Asks all brokers for their release. */
  describeUpgrade(context: RequestContext): Promise<UpgradeStatus>
  /** Raises a held feature level. Rejects with UNSUPPORTED_VERSION unless all brokers support more. */
  finalizeUpgrade(context: RequestContext): Promise<UpgradeStatus>
  /** Asks all brokers for the values of the dynamic keys. */
  describeConfig(context: RequestContext): Promise<ClusterConfig>
  /** Rejects with INVALID_CONFIG or AUTH_DISABLED. */
  alterConfig(
    context: RequestContext,
    changes: readonly ConfigChange[],
    validateOnly?: boolean,
  ): Promise<void>
  /** The default quota on this broker, after every acknowledged change. */
  defaultQuota(context: RequestContext): Promise<Quota>
  /** Brokers and health. Visits every range, so it is too slow for routing. */
  describe(context: RequestContext): Promise<DescribeClusterResponse>
  /** Ranges led, replicas and bytes of each broker that has not been removed. */
  usage(context: RequestContext): Promise<readonly BrokerUsage[]>
  /** Asks all brokers. Rejects with UNKNOWN_BROKER. */
  margin(context: RequestContext, stopping: readonly NodeId[]): Promise<Margin>
  /** Asks all brokers. */
  moves(context: RequestContext): Promise<Moves>
  /** The alerts of all brokers, firing ones first. */
  alerts(context: RequestContext): Promise<readonly Alert[]>
  /** Traffic and latency totals of each broker that responds. */
  sample(context: RequestContext): Promise<readonly BrokerSample[]>
  /** Asks all live brokers. */
  eventLoops(context: RequestContext): Promise<readonly EventLoopTime[]>
  /** Every broker that has ever registered. Asks the live ones about their processes. */
  processes(context: RequestContext): Promise<readonly RegisteredBroker[]>
  /** The version, disk and memory of each broker that responds. */
  resources(context: RequestContext): Promise<readonly BrokerResources[]>
  /** Drains, reinstates or removes a broker. Rejects with UNKNOWN_BROKER or METADATA_CONFLICT. */
  setRole(context: RequestContext, nodeId: NodeId, role: NodeRole): Promise<NodeRole>
  /** Drains a broker if all of `staying` are still members. Resolves with whether it is draining. */
  drain(context: RequestContext, nodeId: NodeId, staying: readonly NodeId[]): Promise<boolean>
  /** Takes or renews the lock of a rolling restart, or resolves with its other holder. */
  lockRestarts(context: RequestContext, claim: RestartClaim): Promise<RestartLockHolder | undefined>
  /** A linearizable read. Undefined if the lock is free, or if `token` holds it. */
  restartLockHolder(context: RequestContext, token: string): Promise<RestartLockHolder | undefined>
  /** Does nothing unless `token` holds the lock. */
  unlockRestarts(context: RequestContext, token: string): Promise<void>
  /**
   * Seals a stuck segment at an end chosen by the operator, which may lose records. Rejects with
   * END_NOT_FORCED, UNKNOWN_TOPIC, METADATA_UNAVAILABLE, or NOT_LEADER naming the coordinator.
   */
  forceEnd(context: RequestContext, request: ForceEndRequest): Promise<ForceEndResponse>
  /**
   * Splits or merges ranges and resolves with the children. Rejects with RANGE_FIXED, UNKNOWN_TOPIC,
   * NOT_LEADER naming the coordinator, or another retriable error. With `forward` routing, this
   * broker calls the coordinator instead.
   */
  resizeRanges(
    context: RequestContext,
    topic: string,
    request: ResizeRequest,
  ): Promise<readonly number[]>
  /** Gives up the named brokers for good. Works without any quorum. Rejects with RECOVERY_REFUSED. */
  recoverMetadata(
    context: RequestContext,
    brokers: readonly string[],
    dryRun: boolean,
  ): Promise<RecoveryReport>
  /** Reads the segments that a recovery has left outside every topic. Undefined after the last. */
  readOrphans(context: RequestContext, from: OrphanPosition): Promise<OrphanPage | undefined>
  /** Ends a recovery's suspension of garbage collection, which deletes those segments. */
  resumeCollection(context: RequestContext): Promise<void>
  /** Starts or polls a scrub of this broker's segments. An empty `topic` means all topics. */
  scrub(context: RequestContext, scrubId: string, topic: string): Promise<ScrubStatus>
}
