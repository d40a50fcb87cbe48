// Broker start-up, one function per phase. Each phase registers its cleanup on the `shutdown` scope,
// so shutdown runs in reverse order.
//
// The admin listener opens first, so that a long recovery reports as alive but not ready.

import { assert } from '../base/assert.ts'
import { Scope } from '../base/scope.ts'
import { deadlineIn, remainingMs } from '../base/timing.ts'
import type { Broker } from '../broker/broker.ts'
import { WallClocks } from '../broker/common/wall-clocks.ts'
import { finishDeletions } from '../broker/maintenance/recovery.ts'
import { MemoryBudget } from '../broker/memory/budget.ts'
import type { ShardedLog } from '../broker/metadata/sharded-log.ts'
import { RecoveryFile } from '../broker/recovery/recovery-file.ts'
import { serveAdmin } from '../listeners/admin/admin.ts'
import { HttpApi } from '../listeners/http/http-api.ts'
import { segmentsHeld } from '../model/cluster/segments-held.ts'
import { CLUSTER_SHARD } from '../model/cluster/shards.ts'
import { DEFAULT_MEMORY_BYTES, memoryLimits } from '../model/memory-limits.ts'
import type { Address } from '../ports/streams.ts'
import { saveAddress } from '../storage/datadir/address-file.ts'
import { type DataDir, openDataDir } from '../storage/datadir/data-dir.ts'
import { IN_DATA_DIR } from '../storage/datadir/node-file.ts'
import { JOURNAL_DIR, openJournal } from '../storage/journal/journal.ts'
import { LogSyncs } from '../storage/wal/log-syncs.ts'
import { DecommissionWatcher } from './lifecycle/decommission-watcher.ts'
import { explainFullStart } from './lifecycle/disk-failure.ts'
import { recordFailedAssertions } from './lifecycle/failed-assertions.ts'
import { FatalErrorHandler } from './lifecycle/fatal-error-handler.ts'
import { reportStalls } from './lifecycle/stall-watchdog.ts'
import { ensureAdminUser } from './startup/admin-user.ts'
import { advertisedAddress } from './startup/advertised.ts'
import { type StartedBroker, startBroker } from './startup/broker.ts'
import { brokerNames } from './startup/broker-names.ts'
import { offerCores } from './startup/cores.ts'
import { activateDeferredShards } from './startup/deferred-shards.ts'
import { type Discovery, openDiscovery } from './startup/discovery.ts'
import { bindListeners, type Listeners } from './startup/listeners.ts'
import { LocalOnly } from './startup/local-only.ts'
import {
  isForRecovery,
  joinMetadata,
  type MetadataOptions,
  type OpenedMetadata,
  openMetadata,
} from './startup/metadata.ts'
import { findOriginal } from './startup/original.ts'
import type { Startup } from './startup/state.ts'
import { watchWalDevice } from './startup/wal-device.ts'
import type { RunningBroker, ServerOptions } from './types.ts'

/**
 * The share of `drain_timeout_ms` for which a stopping broker waits for clients to move to other
 * brokers. The rest is for the requests in flight.
 */
const AWAIT_CLIENTS_SHARE = 0.6

/** If a phase fails, closes everything opened so far and rejects with that phase's error. */
export async function startServer(options: ServerOptions): Promise<RunningBroker> {
  const shutdown = new Scope(options.ports.clock)
  recordFailedAssertions(options.ports, shutdown)
  const fatal = new FatalErrorHandler(options.ports.log, options.hooks)
  void options.stopping?.then(() => fatal.abortStartup())
  const limits = options.settings.memory ?? memoryLimits(DEFAULT_MEMORY_BYTES)
  const memory = new MemoryBudget(shutdown.stage(), limits)
  try {
    const localOnly = options.settings.isLocalOnly ? new LocalOnly(options.ports) : undefined
    return await runPhases({
      ...options,
      ports: localOnly?.ports ?? options.ports,
      localOnly,
      memory,
      shutdown,
      fatal,
      notReady: 'the broker is starting',
    })
  } catch (error) {
    await shutdown.stop().catch(() => undefined)
    throw explainFullStart(error, options.settings.walDir)
  }
}

async function runPhases(startup: Startup): Promise<RunningBroker> {
  const join = <T>(work: Promise<T>) => reportStalls(startup, 'join', work)
  const recovery = <T>(work: Promise<T>) => reportStalls(startup, 'recovery', work)
  const http = await startAdminListener(startup)
  const dataDir = await recovery(openDataDirectory(startup))
  const listeners = await bindListeners(startup)
  const discovery = await join(joinCluster(startup, dataDir))
  const member = await recovery(loadJournal(startup, dataDir, discovery))
  const metadata = await join(catchUpMetadata(startup, member))
  const started = await recovery(startBroker(startup, member, metadata, listeners.addresses))
  startup.hooks.onBroker?.(started.broker)
  await recovery(finishRecovery(startup, discovery, metadata, started.broker))
  await serve(startup, member, metadata, started, listeners)
  let stopped: Promise<void> | undefined
  return {
    ...listeners.addresses,
    http,
    cluster: metadata.cluster,
    data: discovery.data.address,
    shards: metadata.log.shards,
    memory: startup.memory,
    nodeId: dataDir.nodeId,
    clusterId: member.cluster.id,
    notCaughtUp: () => startup.notReady ?? startup.arrival?.obstacle,
    isRemoved: () => startup.removal?.reason !== undefined,
    reload: (options) => started.broker.config.reload(options),
    stop: () => {
      startup.notReady ??= 'the broker is stopping'
      stopped ??= reportStalls(startup, 'shutdown', startup.shutdown.stop())
      return stopped
    },
  }
}

async function startAdminListener(startup: Startup): Promise<Address> {
  const { ports, settings, shutdown, fatal } = startup
  startup.httpApi = settings.httpApi && new HttpApi(ports, settings.httpApi)
  const http = await serveAdmin(
    ports.http,
    { host: settings.host, port: settings.httpPort },
    {
      metrics: ports.metrics,
      memory: startup.memory,
      httpApi: startup.httpApi,
      notReady: () => fatal.reason ?? startup.notReady ?? startup.removal?.reason,
      notCaughtUp: () => startup.arrival?.obstacle,
      isCutOff: () => startup.contact?.isCutOff === true,
      hasBrokenLink: () => startup.hasBrokenLink?.() === true,
    },
  )
  shutdown.onStop(() => {
    ports.schemaDecoder?.close()
    return http.close()
  })
  return http.address
}

async function openDataDirectory(startup: Startup): Promise<DataDir> {
  const { ports, settings, shutdown, place } = startup
  const { openDisk, log } = ports
  const { walDir: dir = IN_DATA_DIR, dataDir: path = '' } = settings
  const dataDir = await openDataDir({
    disk: ports.disk,
    random: ports.random,
    displayName: settings.displayName,
    journalDir: JOURNAL_DIR,
    walDir: openDisk && { dir, dataDir: path, openDisk, log },
    place,
    findOriginal: (record) => findOriginal(startup, record),
  })
  if (place !== undefined)
    startup.settings = { ...settings, server: { id: dataDir.cores.serverId, ...place } }
  shutdown.onStop(() => dataDir.close())
  if (dataDir.walDisk !== undefined) await watchWalDevice(startup, dataDir.walDisk)
  return dataDir
}

async function joinCluster(startup: Startup, dataDir: DataDir): Promise<Discovery> {
  const { ports, settings, shutdown, fatal } = startup
  startup.notReady =
    'the broker is looking for its cluster: none of join_seed_nodes has responded as a member, and founding a new cluster requires all of them'
  const discovery = await openDiscovery({
    ports,
    settings,
    dataDir,
    onFatal: (error) => fatal.onFatal(error),
    onFailed: (error) => fatal.onDiskFailed(error),
    unlessEnded: (work) => fatal.unlessAborted(work),
  })
  shutdown.onStop(() => discovery.stop())
  await saveAddress(ports.disk, advertisedAddress(settings, 'cluster', discovery.address.port))
  return discovery
}

async function loadJournal(
  startup: Startup,
  dataDir: DataDir,
  discovery: Discovery,
): Promise<MetadataOptions> {
  const { ports, settings, fatal } = startup
  const { cluster } = dataDir
  assert(cluster !== undefined, 'the cluster id must be known after discovery')
  startup.notReady = 'the broker is reading its metadata journal'
  const onFailed = (error: Error): void => fatal.onDiskFailed(error)
  const recovery = await RecoveryFile.open(ports.disk)
  const journalSyncs = new LogSyncs()
  const journal = await openJournal({
    ...ports,
    syncs: journalSyncs,
    fileBytes: settings.journalFileBytes,
    identity: dataDir.identity,
    mayBeEmpty: !cluster.founder,
    onFailed,
  })
  return {
    ports,
    wallClocks: new WallClocks(ports),
    settings,
    dataDir,
    cluster,
    discovery,
    recovery,
    journal,
    journalSyncs,
    onFailed,
    onRefusedAsOld: (by) => fatal.onRejectedAsOutdated(dataDir, by),
  }
}

async function catchUpMetadata(startup: Startup, member: MetadataOptions): Promise<OpenedMetadata> {
  const { dataDir, discovery } = member
  const metadata = await openMetadata(member)
  startup.shutdown.onStop(() => whileLeaving(discovery, () => metadata.close()))
  const { log, degraded } = metadata
  startup.ports.log.control?.nameBrokers(brokerNames(startup.settings, dataDir, discovery, log))
  startup.notReady = 'the broker is waiting for a metadata quorum'
  startup.hooks.onMetadata?.({ nodeId: dataDir.nodeId, shards: log.shards, degraded })
  await offerCores(startup, member, log)
  const countTopics = (): void => startup.hooks.onTopicCount?.(log.localTopics().size)
  countTopics()
  log.onChange(countTopics)
  await startup.fatal.unlessAborted(
    joinMetadata(member, metadata, (reason) => {
      startup.notReady = reason
    }),
  )
  await discovery.metadataLoaded(log)
  if (!(isForRecovery(member) && log.deferred.has(CLUSTER_SHARD)))
    await startup.fatal.unlessAborted(ensureAdminUser(startup, metadata))
  return metadata
}

async function finishRecovery(
  { shutdown, fatal }: Startup,
  discovery: Discovery,
  metadata: OpenedMetadata,
  broker: Broker,
): Promise<void> {
  // Hand over shard leadership before the final flush, so that peers keep a coordinator during it.
  shutdown.onStop(() => whileLeaving(discovery, () => metadata.transferLeadership()))
  // Sweep after the Broker has subscribed to deletions, and before peers can stage segments that
  // the local metadata does not list yet.
  await finishDeletions(broker.parts)
  metadata.log.finishRecovery((topicId) => broker.needsTopic(topicId))
  activateDeferredShards(shutdown.stage(), metadata.log, broker.parts, broker, (error) =>
    fatal.onDiskFailed(error),
  )
}

async function serve(
  startup: Startup,
  { dataDir, discovery }: MetadataOptions,
  metadata: OpenedMetadata,
  started: StartedBroker,
  listeners: Listeners,
): Promise<void> {
  const { shutdown, fatal } = startup
  shutdown.onStop(() => stopServing(startup, discovery, listeners))
  // Both start in the same turn, because a peer whose call found no handler would conclude that
  // this broker has no named listeners.
  await Promise.all([listeners.announce(started.broker), started.listenForPeers()])
  await listeners.all.open(started.broker.api)
  startup.httpApi?.open(started.broker.api)
  discovery.advertiseListeners(listeners.addresses)
  startup.arrival = started.broker.margins.arrival
  startup.contact = metadata.log.shards.contact
  startup.hasBrokenLink = () => metadata.degraded.isExcludedForLink(dataDir.nodeId)
  startup.removal = watchRemoval(startup, dataDir, metadata.log)
  // The first shutdown step transfers range leadership, so that no produce request fails.
  shutdown.onStop(async () => {
    if (fatal.reason === undefined) await started.drain()
  })
  startup.notReady = undefined
}

async function stopServing(
  { ports, settings, fatal, httpApi }: Startup,
  discovery: Discovery,
  listeners: Listeners,
): Promise<void> {
  const withinMs = fatal.reason === undefined ? settings.drainTimeoutMs : 0
  const deadline = deadlineIn(ports.clock, withinMs)
  const hasSuccessors = discovery.remote().some(({ state }) => state === 'alive')
  if (hasSuccessors) await listeners.all.awaitClients(AWAIT_CLIENTS_SHARE * withinMs)
  const leftMs = remainingMs(ports.clock, deadline)
  await Promise.all([listeners.all.stop(leftMs), httpApi?.stop(leftMs)])
}

/** Announces the leave first; otherwise a peer's rebalancer would hand leadership back. */
async function whileLeaving(discovery: Discovery, work: () => Promise<void>): Promise<void> {
  const left = discovery.leave()
  await work()
  await left
}

/** Watches for this broker's removal from the cluster. Undefined without an `onRemoved` hook. */
function watchRemoval(
  { ports, hooks, place, shutdown }: Startup,
  { nodeId }: DataDir,
  metadata: ShardedLog,
): DecommissionWatcher | undefined {
  if (hooks.onRemoved === undefined) return undefined
  const { state, shards, deferred } = metadata
  return new DecommissionWatcher({
    scope: shutdown.stage(),
    log: ports.log,
    isFurtherCore: place !== undefined && place.core > 0,
    removed: () => state.nodes.get(nodeId)?.role === 'removed',
    assignedCount: () => {
      const remaining = shards.memberships().filter(({ members }) => members.includes(nodeId))
      return (
        deferred.size + remaining.length + segmentsHeld(metadata.localTopics().values(), nodeId)
      )
    },
    onEmpty: () => hooks.onRemoved?.(),
  })
}
