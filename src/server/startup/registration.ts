// Registers this broker in shard 0: its node number, and the feature level that it supports.

import { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { CAPABILITIES } from '../../broker/capabilities.ts'
import {
  checkFeatureLevel,
  clusterLevel,
  recordedLevel,
} from '../../broker/metadata/feature-level.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import { isFounded } from '../../broker/metadata/stored-level.ts'
import { IN_CLUSTER_SHARD } from '../../broker/metadata/topic-lookup.ts'
import { numberInName } from '../../model/cluster/label.ts'
import type { ServerCore } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Clock } from '../../ports/clock.ts'
import type { DataDir } from '../../storage/datadir/data-dir.ts'
import type { NodeCluster } from '../../storage/datadir/node-file.ts'
import { FOUNDING_POLL_MS } from '../timings.ts'
import type { ServerPorts, ServerSettings } from '../types.ts'

const FOUNDING_POLLS_QUIET = 100

interface Member {
  readonly ports: ServerPorts
  readonly settings: ServerSettings
  readonly dataDir: DataDir
  readonly cluster: NodeCluster
}

export async function register(member: Member, log: ShardedLog): Promise<void> {
  const { settings, dataDir, ports } = member
  const { featureLevel: supported } = settings.capabilities ?? CAPABILITIES
  const { nodeId } = dataDir
  checkFeatureLevel(log, supported)
  if (member.cluster.founder && !isFounded(log)) await foundCluster(member, log, supported)
  for (let polls = 1; !log.state.nodes.has(nodeId) && !isFounded(log); polls++) {
    if (polls === FOUNDING_POLLS_QUIET)
      ports.log.warn('waiting for the founding broker to register the cluster')
    await pollRegistry(ports.clock, log, FOUNDING_POLL_MS)
  }
  await addNode(member, log)
  // A broker that holds the level registers the cluster's in place of its own.
  const wanted = (): number => (settings.holdsFeatureLevel === true ? clusterLevel(log) : supported)
  for (;;) {
    // The level may rise while this broker registers.
    checkFeatureLevel(log, supported)
    const level = wanted()
    if (recordedLevel(log, nodeId) === level) break
    await recordLevel(log, nodeId, level).catch((error: unknown) => {
      if (wanted() === level) throw error
    })
  }
  if (wanted() === supported) return
  ports.log.info('the feature level is held, so that the upgrade can be rolled back', {
    featureLevel: wanted(),
    supported,
    hint: "run 'eg-cli finalize-upgrade' once the new release has proved itself on all brokers",
  })
}

/**
 * A new cluster begins at its founder's level. The founder records that level first, so that an
 * unfinished founding differs from a cluster at the base level. The others add themselves only
 * once it is in effect, because one that crashed before recording its own would hold it down.
 */
async function foundCluster(member: Member, log: ShardedLog, supported: number): Promise<void> {
  const { nodeId } = member.dataDir
  const { id: clusterId, shards, foundedMs: timeMs } = member.cluster
  await addNode(member, log)
  if (log.state.cluster === undefined) {
    await recordLevel(log, nodeId, supported)
    await proposeWithRetry(log, { kind: 'FoundCluster', clusterId, shards, timeMs })
  }
  await recordLevel(log, nodeId, recordedLevel(log, nodeId))
}

/** Waits, and then catches up with shard 0 if that has a quorum. Rejects once the log is closed. */
export async function pollRegistry(clock: Clock, log: ShardedLog, waitMs: number): Promise<void> {
  await sleep(clock, waitMs)
  await log.readBarrier(IN_CLUSTER_SHARD).catch(unlessTransient)
}

function recordLevel(log: ShardedLog, nodeId: NodeId, level: number): Promise<void> {
  return proposeWithRetry(log, { kind: 'SetSupportedLevel', nodeId, level })
}

/** A broker named `broker-N` takes the number N if it is free, whatever the order of joining. */
async function addNode({ dataDir: { nodeId }, settings }: Member, log: ShardedLog): Promise<void> {
  const { nodeNumber = 0, displayName } = settings
  const place = placeOf(settings, log, nodeId)
  const takeNumber = (number: number): Promise<EastGuardError | undefined> =>
    proposeWithRetry(log, { kind: 'AddNumberedNode', nodeId, number, ...place }).then(
      () => undefined,
      (error: unknown) => {
        if (error instanceof EastGuardError && error.code === 'METADATA_CONFLICT') return error
        throw error
      },
    )
  if (nodeNumber > 0 && log.state.nodes.get(nodeId)?.number !== nodeNumber) {
    const conflict = await takeNumber(nodeNumber)
    if (conflict !== undefined) {
      throw new EastGuardError(
        'INVALID_CONFIG',
        `${conflict.message}: change node_number (--node-id in walrus-node)`,
      )
    }
  }
  if (log.state.nodes.has(nodeId)) return
  const preferred = settings.preferredNumber ?? numberInName(displayName)
  if (preferred === undefined || (await takeNumber(preferred)) !== undefined)
    await proposeWithRetry(log, { kind: 'AddNode', nodeId, ...place })
}

/** A broker that changed its server could come to share one with another replica of its segments. */
function placeOf(
  { server }: ServerSettings,
  { state }: ShardedLog,
  nodeId: NodeId,
): { readonly server?: ServerCore } {
  const { id = nodeId, core = 0 } = server ?? {}
  const record = state.nodes.get(nodeId)
  const known = record && (record.server ?? { id: nodeId, core: 0 })
  if (known === undefined || (known.id === id && known.core === core))
    return core === 0 ? {} : { server: { id, core } }
  throw new EastGuardError(
    'DATA_DIR_MISMATCH',
    `broker ${record?.number} is core ${known.core + 1} of server ${known.id}, but was started as core ${core + 1} of server ${id}`,
    { hint: 'move its directory back; a broker cannot change its server' },
  )
}

/** Proposes an idempotent command, retrying transient errors indefinitely. */
export async function proposeWithRetry(
  log: ShardedLog,
  command: Parameters<ShardedLog['propose']>[0],
): Promise<void> {
  for (;;) {
    try {
      const result = await log.propose(command)
      if (!result.ok) throw new EastGuardError(result.code, result.message)
      return
    } catch (error) {
      unlessTransient(error)
    }
  }
}

function unlessTransient(error: unknown): void {
  if (!(error instanceof EastGuardError) || !TRANSIENT.has(error.code)) throw error
}

const TRANSIENT: ReadonlySet<string> = new Set(['METADATA_UNAVAILABLE', 'TIMEOUT'])
