// Starts a broker with real IO and maps the configuration to server settings.

import { readFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { parseAddress } from '../../base/address.ts'
import { observeAssertions } from '../../base/assert.ts'
import { EastGuardError } from '../../base/errors.ts'
import { systemClock } from '../../io/clock/system-clock.ts'
import { collectingCompute } from '../../io/compute/collecting-compute.ts'
import { limitedCompute } from '../../io/compute/limited-compute.ts'
import { loadBrokerAddons, nodeCompute } from '../../io/compute/node-compute.ts'
import { alignedMemory } from '../../io/disk/aligned-memory.ts'
import { DirectIo } from '../../io/disk/direct-io.ts'
import { fileDisk } from '../../io/disk/file-disk.ts'
import { HostCache } from '../../io/dns/host-cache.ts'
import { collectBuffersYoung, limitGarbage } from '../../io/garbage.ts'
import { nodeHttp } from '../../io/http/node-http.ts'
import { promMetrics } from '../../io/metrics/prom-metrics.ts'
import { openObjectStore } from '../../io/object-store/open.ts'
import { systemRandom } from '../../io/random/system-random.ts'
import { nodeSecrets } from '../../io/secrets/node-secrets.ts'
import { setDirectWrites } from '../../io/tcp/direct-write.ts'
import { nodeStreamsWith } from '../../io/tcp/node-streams.ts'
import { setOrderedTurns } from '../../io/turn-end.ts'
import { nodeDatagrams } from '../../io/udp/node-datagrams.ts'
import { ThreadWorker } from '../../io/worker/thread-worker.ts'
import { DYNAMIC_KEY_NAMES } from '../../model/cluster/config.ts'
import { memoryLimits } from '../../model/memory-limits.ts'
import type { Disk } from '../../ports/disk.ts'
import type { Http } from '../../ports/http.ts'
import type { Log } from '../../ports/log.ts'
import { replicationOptions } from '../../server/startup/replication.ts'
import type {
  BrokerHooks,
  NamedListenerSettings,
  RunningBroker,
  ServerSettings,
} from '../../server/types.ts'
import { authOptions } from '../config/auth.ts'
import { clusterKeyReader } from '../config/cluster-key.ts'
import { checkExposure, isLocalOnly } from '../config/exposure.ts'
import type { ResolvedConfig } from '../config/key.ts'
import { listenersOf } from '../config/listeners.ts'
import { CLUSTER_PORT_DEFAULT, defaultPolicy, type LoadedConfig } from '../config/load.ts'
import { SMALL_BELOW_BYTES, SUFFICIENT_BYTES } from '../config/memory.ts'
import { objectStoreCa, objectStoreOptions, objectStoreSettings } from '../config/object-storage.ts'
import { schemaDecoderOf } from '../config/schema-registry.ts'
import { packageRoot } from '../version.ts'
import { clientsMax, delayedOpenLogger, openFilesMax, segmentFilesWithin } from './open-files.ts'
import { MEMBERSHIP_STABLE_MS, METADATA_TIMING, SHARD_MEMBER_REPLACE_MS } from './timings.ts'
import { startServerWithTls } from './tls.ts'

export interface LocalServerOptions {
  readonly config: ResolvedConfig
  readonly sources?: LoadedConfig['sources']
  /** The first key encrypts; every key can decrypt. */
  readonly clusterKeys?: readonly Uint8Array[]
  /** From 0; `config` is that core's. Absent: the caller cannot run further cores. */
  readonly core?: number
  readonly preferredNumber?: number | undefined
  readonly wrapHttp?: ((http: Http) => Http) | undefined
  readonly version: string
  readonly log: Log
  /** Receives the audit records. Default: `log`. */
  readonly auditLog?: Log
  /** Set if the broker has the process to itself: exports its metrics and collects its garbage. */
  readonly processMetrics: boolean
  readonly hooks: BrokerHooks
  /** See ServerOptions. */
  readonly stopping?: Promise<unknown>
  /** How long membership must be unchanged before shards move. Test clusters shorten it. */
  readonly viewStableMs?: number
  /** Wraps each disk, for fault injection in tests. */
  readonly wrapDisk?: (disk: Disk) => Disk
}

/** Small, because there is little metadata and snapshots free the files. */
export const JOURNAL_FILE_BYTES: number = 8 * 1024 * 1024

/** Rejects as startServer does. */
export function startLocalServer(options: LocalServerOptions): Promise<RunningBroker> {
  const { config, clusterKeys = [], log, core } = options
  if (config.cores > 1 && core === undefined)
    throw new EastGuardError('INVALID_CONFIG', "only 'eastguard server' runs several cores")
  checkExposure(config)
  loadBrokerAddons()
  const auth = authOptions(config)
  const clock = systemClock({ keepAlive: false })
  const onDelayedOpen = delayedOpenLogger(clock, log)
  const openDisk = (dir: string): Disk => {
    // Each file system accepts or refuses direct IO by itself.
    const disk = fileDisk(dir, onDelayedOpen, directIoOf(config, log, dir))
    return options.wrapDisk?.(disk) ?? disk
  }
  if (options.processMetrics) {
    collectBuffersYoung()
    // An even smaller broker would always be short of memory, and pause for little gain.
    if (config.memoryBytes >= SUFFICIENT_BYTES && config.memoryBytes < SMALL_BELOW_BYTES)
      limitGarbage(config.memoryBytes)
    setDirectWrites(true)
    setOrderedTurns(true)
  }
  const hosts = new HostCache(clock, log)
  const fileLimit = openFilesMax()
  return startServerWithTls(config, options.wrapHttp, {
    ports: {
      clock,
      random: systemRandom(),
      compute: limitedCompute(
        options.processMetrics ? collectingCompute(nodeCompute) : nodeCompute,
      ),
      compactionWorker: () =>
        new ThreadWorker(join(packageRoot(), 'build/bin/compaction-worker.js')),
      alignedMemory: config.directIo === 'off' ? undefined : alignedMemory,
      digestWorker: () => new ThreadWorker(join(packageRoot(), 'build/bin/digest-worker.js')),
      openObjectStore: (url) =>
        openObjectStore(url, { ...objectStoreOptions(config), ca: objectStoreCa(config) }),
      schemaDecoder: schemaDecoderOf(config),
      secrets: nodeSecrets,
      disk: openDisk(config.dataDir),
      openDisk,
      streams: nodeStreamsWith(hosts.lookup),
      datagrams: nodeDatagrams(clock, log, hosts),
      http: nodeHttp,
      observeAssertions,
      log,
      metrics: promMetrics(options.processMetrics),
    },
    settings: {
      ...settingsOf(config, options.sources),
      preferredNumber: options.preferredNumber,
      connectionsMax: clientsMax(config.connectionsMax, log, fileLimit),
      openFilesMax: segmentFilesWithin(fileLimit),
      membership: {
        ...membershipOf(config),
        stableMs: options.viewStableMs ?? MEMBERSHIP_STABLE_MS,
        clusterKeys,
        readClusterKeys: clusterKeyReader(config, clusterKeys, log),
      },
    },
    auth: auth && { ...auth, auditLog: options.auditLog ?? log },
    place: config.cores > 1 ? { core: core ?? 0, cores: config.cores } : undefined,
    version: options.version,
    hooks: options.hooks,
    ...(options.stopping !== undefined && { stopping: options.stopping }),
  })
}

function directIoOf(config: ResolvedConfig, log: Log, dir: string): DirectIo | undefined {
  if (config.directIo === 'off') return undefined
  return new DirectIo((reason) =>
    log.info('direct IO is not available; all files use the page cache', { reason, dir }),
  )
}

function membershipOf(config: ResolvedConfig): ServerSettings['membership'] {
  return {
    port: config.clusterPort,
    seeds: config.joinSeedNodes.flatMap((seed) => parseAddress(seed, CLUSTER_PORT_DEFAULT) ?? []),
    rackLabel: config.rackLabel,
    metadataReplicationFactor: config.metadataReplicationFactor,
    vnodesPerNode: config.vnodesPerNode,
    stableMs: MEMBERSHIP_STABLE_MS,
    replaceMs: SHARD_MEMBER_REPLACE_MS,
  }
}

/** Maps each key explicitly, so that an unused key is easy to spot. */
export function settingsOf(
  config: ResolvedConfig,
  sources?: LoadedConfig['sources'],
): ServerSettings {
  return {
    ...portSettings(config),
    membership: membershipOf(config),
    nodeNumber: config.nodeNumber,
    displayName: config.displayName,
    hostLabel: config.hostLabel,
    defaultReplicationFactor: config.defaultReplicationFactor,
    metadataFeed: config.metadataFeed,
    autoBalance: config.autoBalance === 'on',
    logLevel: config.logLevel,
    defaultQuota: {
      produceBytesPerSecond: config.defaultQuotaProduceBytesPerSecond,
      consumeBytesPerSecond: config.defaultQuotaConsumeBytesPerSecond,
      connections: config.defaultQuotaConnections,
    },
    configSources:
      sources && Object.fromEntries(DYNAMIC_KEY_NAMES.map((key) => [key, sources[key].kind])),
    holdsFeatureLevel: config.upgradeFinalization === 'manual',
    degradedDelayMs: config.degradedDelayMs,
    metricsNames: config.metricsNames === 'auto' ? undefined : config.metricsNames === 'on',
    clockGapHoldMs: config.clockGapHoldMs,
    metadataRecovery: config.metadataRecovery === 'on',
    offsetsRetentionMs: config.offsetsRetentionMs,
    transactions: {
      timeoutMsMax: config.transactionMaxTimeoutMs,
      idExpiryMs: config.transactionalIdExpiryMs,
    },
    retentionCheckMs: config.retentionCheckMs,
    compaction: {
      memoryBytes: config.compactionMemoryBytes,
      bytesPerSecond: config.compactionBytesPerSecond,
    },
    scrub: { intervalMs: config.scrubIntervalMs, bytesPerSecond: config.scrubBytesPerSecond },
    repairBytesPerSecond: config.repairBytesPerSecond,
    undoWindowMs: config.undoWindowMs,
    catchUpMinBytesPerSecond: config.catchUpMinBytesPerSecond,
    objectStore: objectStoreSettings(config),
    producerIdExpiryMs: config.producerIdExpiryMs,
    drainTimeoutMs: config.drainTimeoutMs,
    defaultPolicy: (replicationFactor) => defaultPolicy(config, replicationFactor),

    ...replicationOptions({
      replicaAckTimeoutMs: config.replicaAckTimeoutMs,
      leaseSyncMs: config.leaseSyncMs,
      leaseTtlMs: config.leaseTtlMs,
      fenceWaitMs: config.fenceWaitMs,
      hwStaleMs: config.hwStaleMs,
      repairDelayMs: config.repairDelayMs,
      isRepairDelaySet: sources?.repair_delay_ms.kind !== 'default',
    }),

    ...storageSettings(config),

    frameBytesMax: config.maxFrameBytes,
    connectionsMax: config.connectionsMax,
    requestsInFlightMax: config.requestsInFlightMax,
    connectionBytesMax: config.connectionBytesMax,
    answerBytesMax: config.answerBytesMax,
    readDelayMsMax: config.readDelayMsMax,
    helloTimeoutMs: config.helloTimeoutMs,
    frameTimeoutMs: config.frameTimeoutMs,
    answerTimeoutMs: config.answerTimeoutMs,
  }
}

function portSettings(config: ResolvedConfig) {
  return {
    host: config.host,
    isLocalOnly: isLocalOnly(config),
    advertiseHost: config.advertiseHost,
    advertisePorts: {
      client: config.advertiseClientPort,
      cluster: config.advertiseClusterPort,
      data: config.advertiseDataPort,
    },
    clientPort: config.clientPort,
    dataPort: config.dataPort,
    httpPort: config.httpPort,
    httpApi: httpApiSettings(config),
    ...(config.kafkaPort >= 0 && {
      kafka: {
        port: config.kafkaPort,
        advertiseHost: config.advertiseKafkaHost || config.advertiseHost,
        advertisePort: config.advertiseKafkaPort,
        ...kafkaProtocolSettings(config),
      },
    }),
    listeners: listenerSettings(config),
    ...(config.walrusPort >= 0 && {
      walrus: {
        host: config.walrusHost,
        port: config.walrusPort,
        user: config.walrusUser,
        initialTopic: config.walrusInitialTopic,
        maxSegmentEntries: config.walrusMaxSegmentEntries,
      },
    }),
  } satisfies Partial<ServerSettings>
}

function storageSettings(config: ResolvedConfig) {
  return {
    journalFileBytes: JOURNAL_FILE_BYTES,
    metadataShards: config.metadataShards,
    metadataTiming: METADATA_TIMING,
    dataDir: resolve(config.dataDir),
    walDir: config.walDir === '' ? '' : resolve(config.walDir),
    walFileBytes: config.walFileBytes,
    walFilesMax: config.walFilesMax,
    memory: memoryLimits(config.memoryBytes),
    cacheBytes: config.cacheBytes,
    unflushedBytesMax: config.unflushedBytesMax,
    blockBytes: config.blockBytes,
    flushAgeMs: config.flushAgeMs,
    reserveBytes: config.reserveBytes,
  } satisfies Partial<ServerSettings>
}

/** The settings that all Kafka listeners share. */
function kafkaProtocolSettings(
  config: ResolvedConfig,
): Omit<NonNullable<ServerSettings['kafka']>, 'port' | 'advertiseHost' | 'advertisePort'> {
  return {
    requestBytesMax: config.kafkaMaxRequestBytes,
    initialRebalanceDelayMs: config.kafkaInitialRebalanceDelayMs,
    consumerTiming: {
      sessionTimeoutMs: config.kafkaConsumerSessionTimeoutMs,
      heartbeatIntervalMs: config.kafkaConsumerHeartbeatIntervalMs,
    },
    consumerSessionTimeoutMsMax: config.kafkaConsumerMaxSessionTimeoutMs,
    autoCreateTopics: config.kafkaAutoCreateTopics === 'true',
  }
}

function listenerSettings(config: ResolvedConfig): readonly NamedListenerSettings[] {
  return listenersOf(config).map((listener) => {
    const { name, protocol, host, port, advertiseHost, advertisePort, login } = listener
    const common = { name, host, port, advertiseHost, advertisePort, loginMethods: login }
    return protocol === 'kafka'
      ? { protocol, ...common, ...kafkaProtocolSettings(config) }
      : { protocol, ...common }
  })
}

/** Maps the configuration to the settings of the HTTP API and finds the console's files. */
function httpApiSettings(config: ResolvedConfig): ServerSettings['httpApi'] {
  if (config.httpApi !== 'true') return undefined
  const directory = join(packageRoot(), 'build', 'console')
  return {
    allowedHosts: [config.host, config.advertiseHost, ...config.httpAllowedHosts],
    readConsoleFile: (name) => readFile(join(directory, name)),
  }
}
