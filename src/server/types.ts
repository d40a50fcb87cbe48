// The ports, settings and hooks passed to `startServer`, and the handle it returns.

import type { AuthOptions } from '../broker/auth/options.ts'
import type { Broker } from '../broker/broker.ts'
import type { Capabilities } from '../broker/capabilities.ts'
import type { DegradedBrokers } from '../broker/common/degraded-brokers.ts'
import type {
  BrokerOptions,
  BrokerPorts,
  ReloadableOptions,
  ReplicationOptions,
} from '../broker/common/options.ts'
import type { MembersOptions } from '../broker/membership/types.ts'
import type { MemoryBudget } from '../broker/memory/budget.ts'
import type { Shards } from '../broker/metadata/shards/shards.ts'
import type { ShardTiming, WatchLimits } from '../broker/metadata/shards/types.ts'
import type { HttpApiSettings } from '../listeners/http/http-api.ts'
import type { KafkaSettings } from '../listeners/kafka/settings.ts'
import type { NativeListenerSettings } from '../listeners/native/settings.ts'
import type { WalrusSettings } from '../listeners/walrus/session.ts'
import type { LoginMethod } from '../model/access/types.ts'
import type { ServerCore } from '../model/cluster/servers.ts'
import type { ClusterId, NodeId } from '../model/ids.ts'
import type { MemoryLimits } from '../model/memory-limits.ts'
import type { Datagrams } from '../ports/datagrams.ts'
import type { AlignedMemory, Disk } from '../ports/disk.ts'
import type { Http } from '../ports/http.ts'
import type { SchemaDecoder } from '../ports/schemas.ts'
import type { Secrets } from '../ports/secrets.ts'
import type { Address, Streams } from '../ports/streams.ts'
import type { CoreDirs, CorePlace } from '../storage/datadir/cores.ts'
import type { StartDigestWorker } from '../storage/segment/digest-thread.ts'
import type { LogStoreOptions } from '../storage/types.ts'

export { ABANDONED_MS } from '../broker/object-storage/timings.ts'

export interface ServerPorts extends BrokerPorts {
  /** Runs `digestHandler` of workers.ts. */
  readonly digestWorker: StartDigestWorker
  readonly alignedMemory?: AlignedMemory | undefined
  /** Reports the failed assertions of the whole process. A simulation observes them itself. */
  readonly observeAssertions?: (onFailure: (failure: Error) => void) => () => void
  /** Absent without a schema registry. The server closes it. */
  readonly schemaDecoder?: SchemaDecoder | undefined
  readonly secrets: Secrets
  /** The data directory. */
  readonly disk: Disk
  /** Opens another directory, which need not exist. Needed for `walDir`. */
  readonly openDisk?: (dir: string) => Disk
  readonly streams: Streams
  /** Replaces `streams` for the default client listeners, to give them TLS. */
  readonly clientStreams?: Streams
  /** The same for each named listener that has TLS. */
  readonly tlsStreams?: readonly (ListenerName & { readonly streams: Streams })[]
  readonly datagrams: Datagrams
  readonly http: Http
}

/** Named after the configuration keys in docs/reference/config.md. */
export interface ServerSettings
  extends LogStoreOptions,
    NativeListenerSettings,
    ReplicationOptions,
    ReloadableOptions,
    Pick<
      BrokerOptions,
      | 'displayName'
      | 'defaultPolicy'
      | 'defaultReplicationFactor'
      | 'retentionCheckMs'
      | 'offsetsRetentionMs'
      | 'clockGapHoldMs'
      | 'transactions'
      | 'metricsNames'
      | 'producerIdExpiryMs'
      | 'readDelayMsMax'
    > {
  /** An absolute path. Absent or empty: the WAL is in the data directory. */
  readonly walDir?: string
  /** The absolute path of the data directory. With `walDir`, node.json records it to detect a copy. */
  readonly dataDir?: string
  readonly host: string
  /** Every port turns away the peers that do not come over loopback. */
  readonly isLocalOnly?: boolean
  /** Failure domain: brokers with the same label are assumed to fail together. */
  readonly hostLabel: string
  /** Absent: this broker is its server's only core. */
  readonly server?: (ServerCore & { readonly cores: number }) | undefined
  readonly advertiseHost: string
  /** Absent or 0: the port that the listener is bound to. */
  readonly advertisePorts?: Readonly<Record<'client' | 'cluster' | 'data', number>>
  /** -1: off, which needs a native listener in `listeners`. */
  readonly clientPort: number
  /** The replication port. */
  readonly dataPort: number
  readonly httpPort: number
  /** The budgets that have no setting of their own. Absent: those of 2 GiB. */
  readonly memory?: MemoryLimits | undefined
  /** Absent: no JSON API and no console. */
  readonly httpApi?: HttpApiSettings | undefined
  /** Absent: no Kafka listener. */
  readonly kafka?: KafkaSettings
  readonly listeners?: readonly NamedListenerSettings[]
  /** Absent: no Walrus listener. */
  readonly walrus?: WalrusSettings
  /** Absent or 0: the next free number. */
  readonly nodeNumber?: number
  /** Without `nodeNumber`, a new broker takes this number if it is free. */
  readonly preferredNumber?: number | undefined
  readonly drainTimeoutMs: number
  /** Keeps the cluster's feature level until `finalize-upgrade`. */
  readonly holdsFeatureLevel?: boolean
  /** 0: this broker never declares itself degraded. Default: 50. */
  readonly degradedDelayMs?: number
  /** The size of one metadata journal file. Snapshots allow older files to be deleted. */
  readonly journalFileBytes: number
  /** A power of two. Used only when this broker founds the cluster. */
  readonly metadataShards: number
  readonly metadataTiming: ShardTiming
  /** Start without any metadata quorum, so that an operator can run a recovery. */
  readonly metadataRecovery?: boolean
  /** Raft log entries per shard that stay in memory after a snapshot. */
  readonly metadataEntriesKept?: number
  /** Whether a non-member keeps all topics of a shard, or only those it needs. Default: filtered. */
  readonly metadataFeed?: 'filtered' | 'full'
  /** Default: WATCH_LIMITS. */
  readonly watchLimits?: WatchLimits
  /** Lets tests run a broker as another release. Default: CAPABILITIES. */
  readonly capabilities?: Capabilities
  readonly membership: MembershipSettings
}

/** A native and a Kafka listener may have the same name. */
interface ListenerName {
  readonly protocol: 'native' | 'kafka'
  readonly name: string
}

export type NamedListenerSettings = {
  readonly name: string
  readonly host: string
  readonly port: number
  readonly advertiseHost: string
  /** 0: the port that the listener is bound to. */
  readonly advertisePort: number
  /** If present, clients must log in with one of these. */
  readonly loginMethods?: readonly LoginMethod[] | undefined
} & ({ readonly protocol: 'native' } | ({ readonly protocol: 'kafka' } & KafkaSettings))

export type BoundListener = ListenerName & Address

type SwimChanges = NonNullable<MembersOptions['settings']>

export interface MembershipSettings {
  /** UDP and TCP. */
  readonly port: number
  /** Cluster port addresses. A new broker with no seed other than itself founds a cluster. */
  readonly seeds: readonly Address[]
  /** The rack failure domain. Empty if unknown. */
  readonly rackLabel: string
  /** Replicas per metadata shard, capped at the number of brokers. 0: by cluster size. */
  readonly metadataReplicationFactor: number
  /** Virtual nodes per broker on the hash ring. */
  readonly vnodesPerNode: number
  /** How long membership must be unchanged before shards are rebalanced. */
  readonly stableMs: number
  /** How long a broker may be absent before it is replaced in its shards. */
  readonly replaceMs: number
  readonly swim?: SwimChanges
  /** The first key encrypts inter-broker traffic; all keys can decrypt. No keys: plaintext. */
  readonly clusterKeys?: readonly Uint8Array[]
  /** Reads the key file again, and rejects if it is invalid. Absent: the keys never change. */
  readonly readClusterKeys?: (() => Promise<readonly Uint8Array[]>) | undefined
}

/** The shard operations exposed to the caller of `startServer`. */
type ShardsControl = Pick<
  Shards,
  | 'count'
  | 'view'
  | 'leaderOf'
  | 'change'
  | 'transferLeadership'
  | 'stateMachineOf'
  | 'committed'
  | 'copies'
  | 'hasPartialView'
  | 'appliedOf'
>

/** The directories and cluster state that the first core needs to start the further cores. */
export interface CoreHost {
  readonly dirs: CoreDirs
  /** The further cores that exist. */
  readonly stored: readonly number[]
  /** The advertised address of its cluster port. */
  readonly seed: Address
  /** Why the cluster cannot take new cores, if it cannot. Call it once the broker has started. */
  refusal(): string | undefined
  /** The servers of the cluster, without removed ones. */
  countServers(): number
  /** Whether the cluster has removed the whole server. */
  isRemoved(): boolean
}

export interface MetadataPart {
  readonly nodeId: NodeId
  readonly shards: ShardsControl
  readonly degraded: DegradedBrokers
}

export interface BrokerHooks {
  /**
   * Called at most once, on a fatal error such as a disk failure or DATA_DIR_MISMATCH. The process
   * should exit; see app/broker/exit-codes.ts.
   */
  onFatal(error: Error): void
  /**
   * Called when a removed broker holds no more data and should be stopped. Without this hook,
   * removal is not monitored.
   */
  onRemoved?(): void
  /** Called with the number of topics at start-up, and whenever it may have changed. */
  onTopicCount?(topics: number): void
  /** Awaited before the broker looks for a metadata quorum, which may need the server's other cores. */
  onCores?(host: CoreHost): Promise<void> | undefined
  /** Called when the metadata shards are open, before they have caught up. */
  onMetadata?(part: MetadataPart): void
  /** Called when the log is recovered, before any request is served. Lets a simulation inspect the broker. */
  onBroker?(broker: Broker): void
}

export interface ServerOptions {
  /** Absent: `auth` is off. */
  readonly auth?: AuthOptions | undefined
  readonly ports: ServerPorts
  readonly settings: ServerSettings
  /** For a server whose cores share a data directory, from which `settings.server` then follows. */
  readonly place?: CorePlace | undefined
  readonly version: string
  readonly hooks: BrokerHooks
  /** Resolve it to abort a start-up that is waiting for peers, with BROKER_STOPPED. */
  readonly stopping?: Promise<unknown>
}

/** The addresses to which the protocol listeners are bound. */
export interface ListenerAddresses {
  /** The default native listener, or the first named one if that is off. */
  readonly client: Address
  /** Undefined if the Kafka listener is off. */
  readonly kafka?: Address | undefined
  readonly walrus?: Address | undefined
  readonly named?: readonly BoundListener[]
}

export interface RunningBroker extends ListenerAddresses {
  /** The health, readiness and metrics listener. Undefined if disabled. */
  readonly http: Address | undefined
  /** The cluster port and the replication port. */
  readonly cluster: Address
  readonly data: Address
  readonly shards: ShardsControl
  readonly memory: MemoryBudget
  readonly nodeId: NodeId
  readonly clusterId: ClusterId
  /** The reason that /readyz/caught-up gives, or undefined once the broker has caught up. */
  notCaughtUp(): string | undefined
  /** Whether the cluster has removed the broker. Known only with the hook `onRemoved`. */
  isRemoved(): boolean
  /** Rereads the TLS files of all listeners. Files that are refused are logged; it never rejects. */
  reloadCertificates?(): Promise<void>
  /** Takes the values of the dynamic keys from these options, and ignores the rest. */
  reload(options: ReloadableOptions): void
  /**
   * Stops accepting requests, finishes those in flight within the drain timeout, flushes and
   * closes.
   */
  stop(): Promise<void>
}
