// The broker's configuration and ports.

import { STOPPED_REPAIR_DELAY_MS } from '../../core/segment/timings.ts'
import { SEGMENT_TIMING, type SegmentTiming } from '../../core/segment/types.ts'
import { isLive } from '../../core/swim/order.ts'
import type { Quota } from '../../model/access/types.ts'
import type { ConfigSource, DynamicKey } from '../../model/cluster/config.ts'
import type { QuorumStatus } from '../../model/cluster/raft-status.ts'
import type { MemberState, Profile } from '../../model/cluster/swim.ts'
import type { NodeId } from '../../model/ids.ts'
import type { TopicPolicy } from '../../model/topic/policy.ts'
import type { Clock } from '../../ports/clock.ts'
import type { Compute } from '../../ports/compute.ts'
import type { Log, LogLevel } from '../../ports/log.ts'
import type { Metrics } from '../../ports/metrics.ts'
import type { ObjectStore } from '../../ports/object-store.ts'
import type { Random } from '../../ports/random.ts'
import type { Address } from '../../ports/streams.ts'
import type { StartWorker } from '../../ports/worker.ts'
import type { DegradedBrokers } from './degraded-brokers.ts'
import type { FilterRequest, FilterResponse } from './filter-messages.ts'

export interface BrokerPorts {
  readonly clock: Clock
  readonly random: Random
  readonly compute: Compute
  /** Runs `filterHandler` of workers.ts. */
  readonly compactionWorker: StartWorker<FilterRequest, FilterResponse>
  readonly log: Log
  readonly metrics: Metrics
  /** Makes no request. Rejects if the URL is invalid. */
  readonly openObjectStore?: ((url: string) => Promise<ObjectStore>) | undefined
}

/** The last known members and leader of a metadata shard. */
interface ShardMembers {
  readonly members: readonly NodeId[]
  readonly leader: NodeId | undefined
  /** The previous leader, during an orderly change of leader. */
  readonly outgoingLeader?: NodeId | undefined
}

/** Another broker of the cluster. */
export interface PeerInfo extends Omit<Profile, 'name' | 'capacityBytes' | 'loadBytes'> {
  readonly nodeId: NodeId
  readonly displayName: string
  /** Only gossip makes it `dead`. A broker that is down is `suspect` until then. */
  readonly state: MemberState
  /** Its peers' verdict, which a pause of under a second can cause. */
  readonly isDown?: true
  /** The peer's boot count. */
  readonly boot: number
}

/** Whether to ask the peer or give it work. To conclude that it has stopped, use `state`. */
export function isUp({ state, isDown }: Pick<PeerInfo, 'state' | 'isDown'>): boolean {
  return isLive(state) && isDown !== true
}

/** This broker's connectivity, judged by the TCP messages that it receives from its peers. */
export interface PeerContact {
  /** Whether it is in touch with the leader of some metadata shard. */
  readonly hasLeader: boolean
  /** Whether it has reached no shard's leader or majority for several seconds. */
  readonly isCutOff: boolean
  /** Whether the peer has sent a message within those seconds. An idle one may send none. */
  hasHeardFrom(node: NodeId): boolean
}

/** Replication timing. */
export interface ReplicationOptions {
  readonly segmentTiming: SegmentTiming
  /** The lease renewal interval. */
  readonly leaseSyncMs: number
  /** A replica redirects readers after this long without a high watermark update. */
  readonly hwStaleMs: number
  /** Absent: no delay. */
  readonly readDelayMsMax?: number | undefined
}

export const REPLICATION_DEFAULTS: ReplicationOptions = {
  segmentTiming: { ...SEGMENT_TIMING, stoppedRepairDelayMs: STOPPED_REPAIR_DELAY_MS },
  leaseSyncMs: 100,
  hwStaleMs: 2000,
}

export interface ObjectStoreSettings {
  readonly url: string
  readonly uploadBytesPerSecond: number
  /** Absent, or with a 0: no background scrub of the objects. */
  readonly scrub?: { readonly intervalMs: number; readonly bytesPerSecond: number }
  /** Limits what backups, restores and verifications read from a store. Absent: no limit. */
  readonly restoreBytesPerSecond?: number
  /** How long objects stay after the last reference to them has gone. */
  readonly deleteDelayMs: number
  /** An upload, backup or restore counts as abandoned when it has written nothing for this long. */
  readonly abandonedMs: number
  /** 0: no scheduled backups. */
  readonly backupIntervalMs: number
  readonly backupsKept: number
}

/** Holds this broker's own values of the dynamic keys (model/cluster/config.ts). */
export interface ReloadableOptions {
  /** Absent: that of `ports.log`. */
  readonly logLevel?: LogLevel | undefined
  /** Default: true. */
  readonly autoBalance?: boolean | undefined
  /** Absent: no limits. */
  readonly defaultQuota?: Quota | undefined
  /** Absent: no background scrub, and no rate limit for requested ones. */
  readonly scrub?: { readonly intervalMs: number; readonly bytesPerSecond: number } | undefined
  /** Absent: no limit. */
  readonly repairBytesPerSecond?: number | undefined
  /** Absent: the key's default. */
  readonly catchUpMinBytesPerSecond?: number | undefined
  /** Absent: no undo window. */
  readonly undoWindowMs?: number | undefined
  /** Absent: a small key map and no rate limit. */
  readonly compaction?:
    | { readonly memoryBytes: number; readonly bytesPerSecond: number }
    | undefined
  /** Absent: no uploads and no backups. */
  readonly objectStore?: ObjectStoreSettings | undefined
  readonly configSources?: Readonly<Partial<Record<DynamicKey, ConfigSource>>> | undefined
}

export interface BrokerOptions extends ReplicationOptions, ReloadableOptions {
  /** The highest feature level of this release, even if the broker has registered a lower one. */
  readonly supportedLevel: number
  readonly nodeId: NodeId
  readonly clusterId: string
  /** The cores of its server, which share the rates of background work. Default: 1. */
  readonly cores?: number | undefined
  readonly displayName: string
  readonly version: string
  /** The address advertised to clients. */
  readonly advertised: Address
  readonly advertisedKafka?: Address | undefined
  readonly hostLabel: string
  readonly rackLabel: string
  /** The first core of this broker's server. Absent: this broker. */
  readonly server?: NodeId | undefined
  /** The other brokers of the cluster, as far as they are known. */
  others(): readonly PeerInfo[]
  /** The members and leader of each metadata shard. */
  shards(): readonly ShardMembers[]
  quorum(): QuorumStatus
  readonly contact: PeerContact
  /** Whether the shard's latest read barrier has timed out. */
  isShardStale(shard: number): boolean
  /** The broken links between brokers. */
  readonly links: Pick<DegradedBrokers, 'isDown' | 'isExcludedForLink' | 'unreachableFrom'>
  /** The default topic policy for a replication factor. */
  readonly defaultPolicy: (replicationFactor: number) => TopicPolicy
  readonly defaultReplicationFactor: number
  /** Whether metrics name topics and groups. Absent: only without authentication. */
  readonly metricsNames?: boolean | undefined
  readonly retentionCheckMs: number
  /** Absent: a day. */
  readonly clockGapHoldMs?: number | undefined
  /** Absent: committed offsets never expire. */
  readonly offsetsRetentionMs?: number | undefined
  /** Absent: Kafka's defaults. */
  readonly transactions?: { readonly timeoutMsMax: number; readonly idExpiryMs: number } | undefined
  readonly producerIdExpiryMs: number
  /** This node's boot count, including the current boot. */
  readonly boot: number
  /** Broker-wide limit on produce bytes queued for a range load, a roll or storage capacity. */
  readonly queuedProduceBytesMax: number
}
