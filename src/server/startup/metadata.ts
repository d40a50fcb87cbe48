// Metadata start-up. The metadata must catch up before log recovery, which relies on it to
// interpret the files on disk.
//
//   confirm the journal ─> open shards ─> listen ─> catch up ─> register this broker ─> level gate

import { hasCode } from '../../base/has-code.ts'
import { Scope } from '../../base/scope.ts'
import { CAPABILITIES } from '../../broker/capabilities.ts'
import { DegradedBrokers } from '../../broker/common/degraded-brokers.ts'
import type { WallClocks } from '../../broker/common/wall-clocks.ts'
import type { DownMonitor } from '../../broker/degradation/down-monitor.ts'
import { answersToProbes } from '../../broker/degradation/link-prober.ts'
import { AccessCheck } from '../../broker/metadata/access-check.ts'
import { keepClusterState, readClusterState } from '../../broker/metadata/cluster-state-file.ts'
import { checkFeatureLevel, reportFeatureLevel } from '../../broker/metadata/feature-level.ts'
import {
  openShardedLog,
  type ShardedLog,
  type ShardedLogOptions,
} from '../../broker/metadata/sharded-log.ts'
import { ShardRebalancer } from '../../broker/metadata/shards/shard-rebalancer.ts'
import { WATCH_LIMITS } from '../../broker/metadata/shards/views/watches.ts'
import { hasServedLevel } from '../../broker/metadata/stored-level.ts'
import type { VoterPlacement } from '../../broker/metadata/types.ts'
import { voterPlacement } from '../../broker/metadata/voter-placement.ts'
import type { RecoveryFile } from '../../broker/recovery/recovery-file.ts'
import type { ControlTransportOptions } from '../../broker/transport/control/control-transport.ts'
import { ControlTransport } from '../../broker/transport/control/control-transport.ts'
import { CONTROL_TRANSPORT_SETTINGS } from '../../broker/transport/control/settings.ts'
import type { StartMemory } from '../../model/cluster/boot-history.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Address } from '../../ports/streams.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import type { NodeCluster } from '../../storage/datadir/node-file.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import type { LogSyncs } from '../../storage/wal/log-syncs.ts'
import { isFull } from '../lifecycle/disk-failure.ts'
import { SHARD_HANDOVER_MS } from '../timings.ts'
import type { ServerPorts, ServerSettings } from '../types.ts'
import type { Discovery } from './discovery.ts'
import { monitorPeers } from './down-monitor.ts'
import { awaitServedLevel, checkLevelForRecovery } from './level-gate.ts'
import { register } from './registration.ts'

/** Raft log entries per shard that stay in memory after a snapshot. */
const ENTRIES_KEPT = 256
/** The fraction of a journal file that a shard must write before its next snapshot. */
const SNAPSHOT_SHARE = 1 / 16

export interface MetadataOptions {
  readonly ports: ServerPorts
  readonly wallClocks: WallClocks
  readonly settings: ServerSettings
  readonly dataDir: DataDir
  readonly cluster: NodeCluster
  readonly discovery: Discovery
  readonly journal: Journal
  readonly journalSyncs: LogSyncs
  readonly recovery: RecoveryFile
  onFailed(error: Error): void
  /** Called when a peer has seen a boot of this node that the data directory does not record. */
  onRefusedAsOld(by: NodeId): void
}

type Receive = ControlTransportOptions['receive']
export type ConnectionFailureListener = (node: NodeId, silentMs: number) => void

interface Control {
  readonly receive: Receive
  mayCoordinate(node: NodeId): boolean
}

export interface OpenedMetadata {
  readonly log: ShardedLog
  readonly accessCheck: AccessCheck
  readonly placement: VoterPlacement
  /** The cluster port. */
  readonly cluster: Address
  readonly degraded: DegradedBrokers
  /** Whether a recovery has declared the broker lost. */
  readonly isBanned: (node: NodeId) => boolean
  /** Sends to a peer. Messages keep their order but may be lost. */
  readonly send: (...to: Parameters<ControlTransport['send']>) => void
  /** Passes all control messages from peers, including shard messages, to the control plane. */
  attach(control: Control): void
  /** Whether the last attempt to connect to the peer's cluster port has failed. */
  isUnreachable(node: NodeId): boolean
  /** Whether the peer is unreachable or late with an answer, which shows before a link counts as broken. */
  isSilent(node: NodeId): boolean
  /** When the peer's last message arrived on the cluster port. */
  receivedAtMs(node: NodeId): number | undefined
  /** Subscribes to the failures of connections on the cluster port. */
  onConnectionFailed(listener: ConnectionFailureListener): void
  /** Transfers leadership of this broker's shards to peers, where possible. */
  transferLeadership(): Promise<void>
  /** Call it once shard 0 has caught up. */
  keepClusterState(): void
  close(): Promise<void>
}

/** Takes ownership of the journal: it is closed on failure, or by `close`. */
export async function openMetadata(options: MetadataOptions): Promise<OpenedMetadata> {
  const { dataDir, journal, discovery } = options
  let log: ShardedLog | undefined
  const rebalancing = new Scope(options.ports.clock)
  const saving = new Scope(options.ports.clock)
  let control: Control | undefined
  let down: DownMonitor | undefined
  let accessCheck: AccessCheck | undefined
  const degraded = new DegradedBrokers()
  const isBanned = (node: NodeId): boolean =>
    options.recovery.isBanned(node) || log?.state.cluster?.recovery?.banned.includes(node) === true
  const receive: Receive = (from, messages) => {
    if (isBanned(from)) return
    down?.receive(from, messages)
    peers.send(from, answersToProbes(messages))
    accessCheck?.receive(from, messages)
    log?.shards.receive(from, messages)
    control?.receive(from, messages)
  }
  let onConnectionFailed: ConnectionFailureListener = () => {}
  const peers = linksOf(options, isBanned, {
    receive,
    onConnectionFailed(node, ms) {
      discovery.onConnectionFailed(node)
      onConnectionFailed(node, ms)
    },
    onLinkChanged: (...change) => down?.onLinkChanged(...change),
    onDialRefused: (node) => down?.onDialRefused(node),
  })
  const transferLeadership = async (): Promise<void> => {
    void rebalancing.stop()
    await log?.shards.transferAllLeaderships(SHARD_HANDOVER_MS)
  }
  const close = async (): Promise<void> => {
    await transferLeadership()
    await saving.stop()
    await (log ?? journal).close()
    await peers.stop()
  }
  try {
    await dataDir.confirm('journal')
    const opened = shardsOf(options, peers, degraded, await readClusterState(options.ports.disk))
    log = opened
    down = monitorPeers(saving, options, opened, peers, degraded)
    const send: OpenedMetadata['send'] = (to, messages) => void peers.send(to, messages)
    accessCheck = new AccessCheck({
      nodeId: dataDir.nodeId,
      log,
      isServing: () => control !== undefined,
      send: (to, message) => send(to, [message]),
    })
    discovery.onHint(({ shard, leader, term }) => opened.shards.onLeaderHint(shard, leader, term))
    const bound = await peers.listen(discovery.address)
    const mayLead = (node: NodeId): boolean => control?.mayCoordinate(node) !== false
    const rebalancer = createRebalancer(rebalancing, options, opened, degraded, mayLead)
    const voters = options.settings.membership.metadataReplicationFactor
    return {
      log,
      accessCheck,
      placement: voterPlacement(opened, rebalancer, degraded, dataDir.nodeId, voters),
      cluster: bound.address,
      degraded,
      isBanned,
      send,
      attach: (attached) => {
        control = attached
      },
      isUnreachable: (node) => peers.isUnreachable(node),
      isSilent: (node) => peers.isSilent(node),
      receivedAtMs: (node) => peers.receivedAtMs.get(node),
      onConnectionFailed: (listener) => {
        onConnectionFailed = listener
      },
      keepClusterState: () =>
        keepClusterState({
          scope: saving,
          disk: options.ports.disk,
          nodeId: dataDir.nodeId,
          shards: opened.shards,
          onFailed: (error) => options.onFailed(error),
        }),
      transferLeadership,
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

function linksOf(
  options: MetadataOptions,
  isBanned: OpenedMetadata['isBanned'],
  handlers: Pick<
    ControlTransportOptions,
    'receive' | 'onConnectionFailed' | 'onLinkChanged' | 'onDialRefused'
  >,
): ControlTransport {
  const { ports, wallClocks, discovery, cluster } = options
  const { nodeId, starts } = options.dataDir
  const own = options.settings.server?.id
  return new ControlTransport({
    ports: { ...ports, streams: discovery.streams },
    identity: { clusterId: cluster.id, nodeId, starts },
    directory: discovery,
    ...handlers,
    settings: CONTROL_TRANSPORT_SETTINGS,
    memory: memoryOf(options, isBanned),
    versions: options.settings.capabilities?.peerVersions,
    onWallClock(node, wallMs) {
      const server = discovery.serverOf(node)
      // The cores of this server share its clock, so their readings are ignored. An unknown peer
      // may be one of them.
      const mayBeOwn = server === undefined ? own !== undefined : server === (own ?? nodeId)
      if (!mayBeOwn) wallClocks.onPeerClock(node, wallMs, server)
    },
    onRefusedAsOld: (by) => options.onRefusedAsOld(by),
  })
}

/**
 * The boot that is reported as a banned broker's latest. No data directory records it, so that
 * broker is refused as a stale copy, and stops.
 */
const BANNED = { bootCount: Number.MAX_SAFE_INTEGER, id: '' }

export function memoryOf(
  options: MetadataOptions,
  isBanned: OpenedMetadata['isBanned'],
): StartMemory {
  const { dataDir } = options
  return {
    lastStartOf: (node) => (isBanned(node) ? BANNED : dataDir.lastStartOf(node)),
    remember: async (node, start) => {
      try {
        await dataDir.remember(node, start)
      } catch (error) {
        // A full disk is not fatal: the connection is rejected and the peer reconnects.
        if (!isFull(error)) options.onFailed(error as Error)
        throw error
      }
    },
  }
}

function shardsOf(
  options: MetadataOptions,
  peers: ControlTransport,
  degraded: DegradedBrokers,
  savedClusterState: ShardedLogOptions['savedClusterState'],
): ShardedLog {
  const { ports, settings, dataDir, journal, cluster, discovery } = options
  const { nodeId } = dataDir
  const { founder, shards } = cluster
  // Includes peers marked dead, which may still be reachable from this broker.
  const others = (): readonly NodeId[] => discovery.activePeers().map((peer) => peer.nodeId)
  return openShardedLog({
    ports,
    journal,
    nodeId,
    founder,
    shards,
    recovery: options.recovery,
    savedClusterState,
    ...settings.metadataTiming,
    snapshotBytesLeast: settings.journalFileBytes * SNAPSHOT_SHARE,
    entriesKept: settings.metadataEntriesKept ?? ENTRIES_KEPT,
    views: settings.metadataFeed === 'full' ? undefined : (settings.watchLimits ?? WATCH_LIMITS),
    send: (to, messages) => {
      peers.send(to, messages)
    },
    isConnected: (node) => peers.isConnected(node),
    isDown: (node) => degraded.isDown(node),
    others,
    onLead(shard, term) {
      discovery.lead(shard, term)
      // Brokers that are no members need the new leader's commits for their part in a fail-over.
      if (degraded.isAnyDown)
        for (const to of others()) peers.send(to, [{ kind: 'elected', shard, term }])
    },
    onFailed: (error) => options.onFailed(error),
  })
}

function createRebalancer(
  scope: Scope,
  { ports, settings, dataDir, discovery }: MetadataOptions,
  log: ShardedLog,
  degraded: DegradedBrokers,
  mayLead: Control['mayCoordinate'],
): ShardRebalancer {
  const { membership } = settings
  return new ShardRebalancer({
    scope,
    clock: ports.clock,
    log: ports.log,
    shards: log.shards,
    nodeId: dataDir.nodeId,
    replicationFactor: membership.metadataReplicationFactor,
    vnodes: membership.vnodesPerNode,
    stableMs: membership.stableMs,
    replaceMs: membership.replaceMs,
    // Walrus clients ask once who leads shard 0, and then poll that node.
    stickyLeader: settings.walrus && dataDir.nodeId,
    // No shard moves before the level gate, because 0.5.0 places shards differently at low levels.
    liveBrokers: () => {
      const view = discovery.membershipView()
      return hasServedLevel(log) ? view : { ...view, stableSince: undefined }
    },
    hasTopics: (shard) => log.shards.stateMachineOf(shard).state.topics.size > 0,
    hasLocalTopics: () => log.localTopics().size > 0,
    degraded,
    mayLead,
    registry: log.state,
    setVoters: (voters) => log.propose({ kind: 'SetVoters', voters }),
  })
}

/**
 * Resolves when the metadata has caught up, this broker has its node number, and the cluster has a
 * level that it serves. Shards without a quorum are deferred; if the cluster's own shard is one, the
 * broker relies on its copy of that shard, and registers in the background.
 */
export async function joinMetadata(
  options: MetadataOptions,
  metadata: OpenedMetadata,
  onWaiting: (reason: string) => void,
): Promise<void> {
  const { log } = metadata
  const { featureLevel } = options.settings.capabilities ?? CAPABILITIES
  checkFeatureLevel(log, featureLevel)
  reportFeatureLevel(options.ports.metrics, log, featureLevel)
  // A new broker must register in shard 0 before it is ready, or no command could name it. No broker
  // serves without knowing the cluster's brokers, users and feature level.
  const { hasServed, nodeId } = options.dataDir
  const mayDefer = (shard: number): boolean =>
    shard !== CLUSTER_SHARD || (hasServed && log.state.nodes.has(nodeId) && hasServedLevel(log))
  await (isForRecovery(options) ? log.startForRecovery() : log.catchUpAll(mayDefer))
  const join = async (): Promise<void> => {
    metadata.keepClusterState()
    await storeBans(options, log)
    await register(options, log)
  }
  if (!log.deferred.has(CLUSTER_SHARD)) {
    await join()
    return await awaitServedLevel(options.ports, log, onWaiting)
  }
  if (isForRecovery(options)) checkLevelForRecovery(log)
  log
    .catchUp(CLUSTER_SHARD)
    .then(join)
    .catch((error: unknown) => {
      if (hasCode(error, 'BROKER_STOPPED')) return
      options.onFailed(error as Error)
    })
}

/** A broker that joins after a recovery must refuse the lost ones even when it restarts without a quorum. */
async function storeBans({ recovery }: MetadataOptions, log: ShardedLog): Promise<void> {
  try {
    await recovery.ban(log.state.cluster?.recovery?.banned ?? [])
  } catch (error) {
    if (!isFull(error)) throw error
  }
}

/**
 * Whether the broker starts in order to take part in a metadata recovery. One with a new data
 * directory has nothing to contribute, so it waits like any new broker.
 */
export function isForRecovery({ settings, dataDir }: MetadataOptions): boolean {
  return settings.metadataRecovery === true && !dataDir.fresh
}
