// The metadata of a starting broker: links to the others, its part in the shards, and then waiting until it knows all that
// anybody was told, so that what it finds on its disk can be judged by that.
//
//   journal begun ─> confirmed ─> listen ─> shards ─> up to date in every shard ─> it has its number

import { EastGuardError } from '../../base/errors.ts'
import type { WallClocks } from '../../broker/common/wall-clocks.ts'
import { openShardedLog, type ShardedLog } from '../../broker/metadata/sharded-log.ts'
import { ShardRebalancer } from '../../broker/metadata/shards/shard-rebalancer.ts'
import type { ControlTransportOptions } from '../../broker/transport/control/control-transport.ts'
import { ControlTransport } from '../../broker/transport/control/control-transport.ts'
import { PEERS_SETTINGS } from '../../broker/transport/control/settings.ts'
import type { NodeId } from '../../model/ids.ts'
import { CLUSTER_SHARD } from '../../model/shards.ts'
import type { StartMemory } from '../../model/starts.ts'
import type { Address } from '../../ports/streams.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import type { NodeCluster } from '../../storage/datadir/node-file.ts'
import type { Journal } from '../../storage/journal/journal.ts'
import { isFull } from '../lifecycle/disk-failure.ts'
import type { ServerPorts, ServerSettings } from '../types.ts'
import type { Discovery } from './discovery.ts'

/** Entries that stay in memory behind a snapshot, of each shard. */
const ENTRIES_KEPT = 256
/** A shard's snapshot is due when it has written such a part of a journal file, at the least. */
const SNAPSHOT_SHARE = 1 / 16
/** A broker that stops gives so long to whoever is to lead its shards instead. */
const HAND_OVER_MS = 1500

export interface MetadataOptions {
  readonly ports: ServerPorts
  readonly wallClocks: WallClocks
  readonly settings: ServerSettings
  readonly dataDir: DataDir
  readonly cluster: NodeCluster
  readonly neighbourhood: Discovery
  readonly journal: Journal
  onFailed(error: Error): void
  /** Another broker has met a start of this node that this data directory does not know. */
  onRefusedAsOld(by: NodeId): void
}

type Receive = ControlTransportOptions['receive']

export interface OpenedMetadata {
  readonly log: ShardedLog
  /** Where other brokers reach this one; undefined when it stays alone. */
  readonly cluster: Address | undefined
  /** To another broker, in order, unless it is lost on the way. */
  readonly send: (...to: Parameters<ControlTransport['send']>) => void
  /** `listener` hears all that other brokers say, of shards too. */
  onMessages(listener: Receive): void
  /** Others lead the shards that this broker leads, if they can. */
  handOver(): Promise<void>
  close(): Promise<void>
}

/** Closes the journal when it fails, and from then on with the rest. */
export async function openMetadata(options: MetadataOptions): Promise<OpenedMetadata> {
  const { dataDir, journal, neighbourhood } = options
  const { address } = neighbourhood
  let log: ShardedLog | undefined
  let keeper: ShardRebalancer | undefined
  let listener: Receive = () => {}
  const receive: Receive = (from, messages) => {
    log?.shards.receive(from, messages)
    listener(from, messages)
  }
  const peers = address === undefined ? undefined : linksOf(options, receive)
  const handOver = async (): Promise<void> => {
    keeper?.stop()
    await log?.shards.handAllOver(HAND_OVER_MS)
  }
  const close = async (): Promise<void> => {
    await handOver()
    await (log ?? journal).close()
    await peers?.stop()
  }
  try {
    await dataDir.confirm('journal')
    const opened = shardsOf(options, peers)
    log = opened
    neighbourhood.onHint(({ shard, leader, term }) => opened.shards.hear(shard, leader, term))
    const bound = address === undefined ? undefined : await peers?.listen(address)
    keeper = keeperOf(options, opened)
    return {
      log,
      cluster: bound?.address,
      send: (to, messages) => {
        peers?.send(to, messages)
      },
      onMessages: (heard) => {
        listener = heard
      },
      handOver,
      close,
    }
  } catch (error) {
    await close()
    throw error
  }
}

function linksOf(options: MetadataOptions, receive: Receive): ControlTransport {
  const { ports, wallClocks, neighbourhood, cluster } = options
  const { nodeId, starts } = options.dataDir
  return new ControlTransport({
    ports: { ...ports, streams: neighbourhood.streams },
    identity: { clusterId: cluster.id, nodeId, starts },
    directory: neighbourhood,
    receive,
    settings: PEERS_SETTINGS,
    memory: memoryOf(options),
    onWallClock: (node, wallMs) => wallClocks.hear(node, wallMs),
    onRefusedAsOld: (by) => options.onRefusedAsOld(by),
  })
}

export function memoryOf(options: MetadataOptions): StartMemory {
  const { dataDir } = options
  return {
    met: (node) => dataDir.met(node),
    remember: async (node, start) => {
      try {
        await dataDir.remember(node, start)
      } catch (error) {
        // Who was not let in for want of room dials again.
        if (!isFull(error)) options.onFailed(error as Error)
        throw error
      }
    },
  }
}

function shardsOf(options: MetadataOptions, peers: ControlTransport | undefined): ShardedLog {
  const { ports, settings, dataDir, journal, cluster, neighbourhood } = options
  const { nodeId } = dataDir
  const { founder, shards } = cluster
  // The dead are asked too: they may only be out of reach of those who say so.
  const others = (): readonly NodeId[] => neighbourhood.neighbours().map((one) => one.nodeId)
  return openShardedLog({
    ports,
    journal,
    nodeId,
    founder,
    shards,
    ...settings.metadataTiming,
    snapshotBytesLeast: settings.journalFileBytes * SNAPSHOT_SHARE,
    entriesKept: settings.metadataEntriesKept ?? ENTRIES_KEPT,
    send: (to, messages) => {
      peers?.send(to, messages)
    },
    others,
    onLead: (shard, term) => neighbourhood.lead(shard, term),
    onFailed: (error) => options.onFailed(error),
  })
}

/** Undefined when this broker is told by hand what becomes of the shards' members. */
function keeperOf(
  { ports, settings, dataDir, neighbourhood }: MetadataOptions,
  log: ShardedLog,
): ShardRebalancer | undefined {
  const { membership } = settings
  if (membership === undefined) return undefined
  return new ShardRebalancer({
    clock: ports.clock,
    log: ports.log,
    shards: log.shards,
    nodeId: dataDir.nodeId,
    copies: membership.metadataReplicationFactor,
    vnodes: membership.vnodesPerNode,
    stableMs: membership.stableMs,
    replaceMs: membership.replaceMs,
    sight: () => neighbourhood.sight() ?? NOBODY,
    nodes: () => log.state.nodes,
  })
}

const NOBODY = { stableSince: undefined, brokers: [] }

/**
 * Resolves when the metadata has caught up and this broker has its node number. Shards without a
 * quorum are deferred; if the cluster's own shard is one, the broker registers in the background.
 */
export async function joinMetadata(options: MetadataOptions, log: ShardedLog): Promise<void> {
  await log.allFresh(true)
  if (!log.deferred.has(CLUSTER_SHARD)) return await register(options, log)
  log
    .catchUp(CLUSTER_SHARD)
    .then(() => register(options, log))
    .catch((error: unknown) => {
      if (error instanceof EastGuardError && error.code === 'BROKER_STOPPED') return
      options.onFailed(error as Error)
    })
}

async function register({ dataDir, cluster }: MetadataOptions, log: ShardedLog): Promise<void> {
  const { nodeId } = dataDir
  const { id: clusterId, founder, shards, foundedMs: timeMs } = cluster
  if (founder && log.state.cluster === undefined) {
    await insist(log, { kind: 'FoundCluster', clusterId, shards, timeMs })
  }
  if (!log.state.nodes.has(nodeId)) await insist(log, { kind: 'AddNode', nodeId })
}

/** For commands that may be given twice. */
async function insist(
  log: ShardedLog,
  command: Parameters<ShardedLog['propose']>[0],
): Promise<void> {
  for (;;) {
    try {
      const result = await log.propose(command)
      if (!result.ok) throw new EastGuardError(result.code, result.message)
      return
    } catch (error) {
      if (!(error instanceof EastGuardError) || !TRANSIENT.has(error.code)) throw error
    }
  }
}

const TRANSIENT: ReadonlySet<string> = new Set(['METADATA_UNAVAILABLE', 'TIMEOUT'])
