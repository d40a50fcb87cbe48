// Recovers the log store and constructs the Broker on it.

import { type Deadline, deadlineIn, remainingMs } from '../../base/timing.ts'
import { Broker } from '../../broker/broker.ts'
import { CAPABILITIES } from '../../broker/capabilities.ts'
import { BackgroundBudget } from '../../broker/common/background-budget.ts'
import type { BrokerOptions } from '../../broker/common/options.ts'
import type { DegradationMonitor } from '../../broker/degradation/degradation-monitor.ts'
import type { FaultMonitor } from '../../broker/degradation/fault-monitor.ts'
import { settleRecovered } from '../../broker/maintenance/recovery.ts'
import { catalogOf } from '../../broker/metadata/catalog.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import type { BrokerParts } from '../../broker/parts.ts'
import { DataTransport } from '../../broker/transport/data/data-transport.ts'
import { DATA_SETTINGS } from '../../broker/transport/data/settings.ts'
import type { DataReceiver } from '../../broker/transport/data/types.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import { openLogStore } from '../../storage/log-store.ts'
import type { LogStore } from '../../storage/types.ts'
import { LogSyncs } from '../../storage/wal/log-syncs.ts'
import { LAST_FLUSH_MS_MIN } from '../timings.ts'
import type { ListenerAddresses } from '../types.ts'
import { advertisedAddress, advertisedClientAddress, advertisedKafkaAddress } from './advertised.ts'
import { openControl } from './control.ts'
import { monitorDegradation, monitorFaults } from './degradation.ts'
import {
  type ConnectionFailureListener,
  type MetadataOptions,
  memoryOf,
  type OpenedMetadata,
} from './metadata.ts'
import type { Startup } from './state.ts'

export interface StartedBroker {
  readonly broker: Broker
  /** Starts accepting replication connections. */
  listenForPeers(): Promise<void>
  /** Transfers the leadership of this broker's ranges to peers. */
  drain(): Promise<void>
}

export async function startBroker(
  startup: Startup,
  member: MetadataOptions,
  opened: OpenedMetadata,
  bound: ListenerAddresses,
): Promise<StartedBroker> {
  const { ports, settings, shutdown, fatal } = startup
  const { dataDir, wallClocks, discovery } = member
  const { log: metadata } = opened
  const recovering = (step: string, done: number, of: number): void => {
    startup.notReady = `the broker is recovering its log: ${step}, ${done} of ${of}`
  }
  startup.notReady = 'the broker is recovering its log'
  let broker: Broker | undefined
  const objectStore =
    settings.objectStore && (await ports.openObjectStore?.(settings.objectStore.url))
  shutdown.onStop(async () => objectStore?.close())
  const walSyncs = new LogSyncs()
  const budget = new BackgroundBudget(ports)
  const store = await openStore(
    startup,
    dataDir,
    metadata,
    { walSyncs, budget },
    {
      onCapacityAvailable: () => broker?.onCapacityAvailable(),
      recovering,
      failed: (error) => fatal.onDiskFailed(error),
    },
  )
  let flushDeadline: Deadline | undefined
  shutdown.onStop(() =>
    store.close(
      flushDeadline && Math.max(LAST_FLUSH_MS_MIN, remainingMs(ports.clock, flushDeadline)),
    ),
  )
  let faults: FaultMonitor | undefined
  const onConnectionFailed: ConnectionFailureListener = (node, silentMs) =>
    faults?.onConnectionFailed(node, silentMs)
  opened.onConnectionFailed(onConnectionFailed)
  const links = dataLinks(member, opened, onConnectionFailed, (from, boot, message) =>
    broker?.onDataMessage(from, boot, message),
  )
  shutdown.onStop(() => links.stop())
  let control: ReturnType<typeof openControl> | undefined
  let monitor: DegradationMonitor | undefined
  const parts: BrokerParts = {
    auth: startup.auth,
    memory: startup.memory,
    budget,
    ports,
    wallClocks,
    metadata,
    store,
    placement: opened.placement,
    process: processParts(startup, member),
    recovery: recoveryParts(startup, member, metadata),
    objectStore,
    space: () => ports.disk.space(),
    data: links,
    control: (scope, replicas, autoBalance) =>
      (control = openControl(member, opened, store, replicas, {
        scope,
        autoBalance,
        onDelays: (from, message) => monitor?.receive(from, message),
        onFaults: (from, message) => faults?.receive(from, message),
      })),
  }
  await settleRecovered(parts, (done, of) => recovering('applying segment ends', done, of))
  await fatal.unlessAborted(dataDir.confirm('wal'))

  const running = new Broker(shutdown, brokerOptions(startup, member, opened, bound), parts)
  broker = running
  const isServing = (node: NodeId): boolean => control?.isServing(node) !== false
  const monitors = shutdown.stage()
  monitor = monitorDegradation(monitors, member, opened, running, walSyncs, isServing)
  faults = control && monitorFaults(monitors, member, opened, running, walSyncs, control)
  return {
    broker,
    async listenForPeers() {
      await links.listen(discovery.data.address)
    },
    async drain() {
      flushDeadline = deadlineIn(ports.clock, 2 * settings.drainTimeoutMs + LAST_FLUSH_MS_MIN)
      await control?.drain(settings.drainTimeoutMs)
    },
  }
}

function recoveryParts(
  { ports, fatal }: Startup,
  { recovery: file }: MetadataOptions,
  { shards }: ShardedLog,
): BrokerParts['recovery'] {
  return { shards, file, disk: ports.disk, onDiskFailed: (error) => fatal.onDiskFailed(error) }
}

function processParts(startup: Startup, { discovery }: MetadataOptions): BrokerParts['process'] {
  const { keys, keyReloader } = discovery
  return { keys, keyReloader, obstacle: () => startup.notReady ?? startup.arrival?.obstacle }
}

function brokerOptions(
  { settings, version, memory }: Startup,
  { dataDir, cluster, discovery }: MetadataOptions,
  { log: metadata, degraded }: OpenedMetadata,
  bound: ListenerAddresses,
): BrokerOptions {
  return {
    nodeId: dataDir.nodeId,
    clusterId: cluster.id,
    displayName: settings.displayName,
    hostLabel: settings.hostLabel,
    server: settings.server?.id,
    rackLabel: settings.membership.rackLabel,
    shards: () => metadata.shards.memberships(),
    contact: metadata.shards.contact,
    isShardStale: (shard) => metadata.shards.isStale(shard),
    links: degraded,
    quorum() {
      const addresses = new Map(discovery.known().map((peer) => [peer.nodeId, peer.cluster]))
      addresses.set(dataDir.nodeId, advertisedAddress(settings, 'cluster', discovery.address.port))
      return { raft: metadata.shards.status(CLUSTER_SHARD), addresses }
    },
    version,
    advertised: advertisedClientAddress(settings, bound.client),
    supportedLevel: (settings.capabilities ?? CAPABILITIES).featureLevel,
    cores: settings.server?.cores,
    logLevel: settings.logLevel,
    autoBalance: settings.autoBalance,
    defaultQuota: settings.defaultQuota,
    configSources: settings.configSources,
    advertisedKafka: advertisedKafkaAddress(settings, bound.kafka),
    defaultPolicy: settings.defaultPolicy,
    defaultReplicationFactor: settings.defaultReplicationFactor,
    metricsNames: settings.metricsNames,
    clockGapHoldMs: settings.clockGapHoldMs,
    offsetsRetentionMs: settings.offsetsRetentionMs,
    transactions: settings.transactions,
    retentionCheckMs: settings.retentionCheckMs,
    compaction: settings.compaction,
    scrub: settings.scrub,
    repairBytesPerSecond: settings.repairBytesPerSecond,
    undoWindowMs: settings.undoWindowMs,
    catchUpMinBytesPerSecond: settings.catchUpMinBytesPerSecond,
    objectStore: settings.objectStore,
    producerIdExpiryMs: settings.producerIdExpiryMs,
    queuedProduceBytesMax: Math.min(settings.unflushedBytesMax, memory.limits.queuedProduceBytes),
    boot: dataDir.bootCount,
    others: () => discovery.known().map((peer) => degraded.judged(peer)),
    segmentTiming: settings.segmentTiming,
    leaseSyncMs: settings.leaseSyncMs,
    hwStaleMs: settings.hwStaleMs,
    readDelayMsMax: settings.readDelayMsMax,
  }
}

function openStore(
  { ports, settings, fatal, memory }: Startup,
  dataDir: DataDir,
  metadata: ShardedLog,
  observers: { readonly walSyncs: LogSyncs; readonly budget: BackgroundBudget },
  listener: Parameters<typeof openLogStore>[0]['listener'],
): Promise<LogStore> {
  return openLogStore({
    ...ports,
    disk: dataDir.disk,
    ...observers,
    identity: dataDir.identity,
    catalog: {
      ...catalogOf(metadata.localTopics(), dataDir.nodeId),
      // Reserved topics count too, because a restore stages range states before it creates the
      // topic.
      topicName: (topicId) =>
        (metadata.localTopics().get(topicId) ?? metadata.reservation({ topicId }))?.name,
      unavailable: {
        hasAny: () => metadata.mayLackTopics,
        has: (topicId) => metadata.topic(topicId) === 'unknown',
        loadRecovered: (topicIds) => fatal.unlessAborted(metadata.loadRecovered(topicIds)),
        load: async (topicId) => {
          await metadata.load({ topicId })
        },
        waitForAll: () => fatal.unlessAborted(metadata.activateAll()),
      },
    },
    listener,
    options: {
      ...settings,
      indexCacheBytes: memory.limits.indexCacheBytes,
      diskWriters: settings.server?.cores,
    },
  })
}

/** Call its `listen` only once the Broker exists. */
function dataLinks(
  options: MetadataOptions,
  { isBanned }: OpenedMetadata,
  onConnectionFailed: ConnectionFailureListener,
  receive: DataReceiver,
): DataTransport {
  const { ports, discovery, cluster, dataDir } = options
  return new DataTransport({
    ports: { ...ports, streams: discovery.data.streams },
    identity: { clusterId: cluster.id, nodeId: dataDir.nodeId, starts: dataDir.starts },
    directory: { addressOf: (node) => discovery.dataAddressOf(node) },
    settings: DATA_SETTINGS,
    memory: memoryOf(options, isBanned),
    versions: options.settings.capabilities?.dataVersions,
    receive: (from, boot, message) => {
      if (!isBanned(from)) receive(from, boot, message)
    },
    onConnectionFailed,
    onRefusedAsOld: (by) => options.onRefusedAsOld(by),
  })
}
