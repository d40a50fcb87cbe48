// Registers this broker in shard 0: its node number, and the feature level that it supports.

import { EastGuardError } from '../../base/errors.ts'
import { sleep } from '../../base/timing.ts'
import { CAPABILITIES } from '../../broker/capabilities.ts'
import {
  checkFeatureLevel,
  clusterLevel,
  lowestRecordedLevel,
  recordedLevel,
} from '../../broker/metadata/feature-level.ts'
import type { ShardedLog } from '../../broker/metadata/sharded-log.ts'
import { IN_CLUSTER_SHARD } from '../../broker/metadata/topic-lookup.ts'
import { numberInName } from '../../model/cluster/label.ts'
import type { ServerCore } from '../../model/cluster/servers.ts'
import type { NodeId } from '../../model/ids.ts'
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
  const { featureLevel: supported } = member.settings.capabilities ?? CAPABILITIES
  const { nodeId } = member.dataDir
  checkFeatureLevel(log, supported)
  if (member.settings.holdsFeatureLevel === true) return await registerHeld(member, log, supported)
  await foundCluster(member, log)
  await addNode(member, log)
  // The level may have risen while this broker was registering.
  checkFeatureLevel(log, supported)
  if (recordedLevel(log, nodeId) !== supported) await recordLevel(log, nodeId, supported)
}

/**
 * Registers the cluster's level in place of the supported one, so that it does not rise. A new
 * cluster has nothing to roll back to, and begins at its founder's level. The founder records that
 * level before it founds the cluster. The others add themselves only once it is in effect, because
 * they could not tell an unfinished founding from a cluster of release 0.1.0.
 */
async function registerHeld(member: Member, log: ShardedLog, supported: number): Promise<void> {
  const { dataDir, cluster, ports } = member
  const { nodeId } = dataDir
  const isFounded = (): boolean =>
    log.state.cluster !== undefined && clusterLevel(log) >= lowestRecordedLevel(log)
  if (cluster.founder && !isFounded()) {
    await addNode(member, log)
    if (log.state.cluster === undefined) await recordLevel(log, nodeId, supported)
    await foundCluster(member, log)
    await recordLevel(log, nodeId, recordedLevel(log, nodeId))
  }
  for (let polls = 1; !log.state.nodes.has(nodeId) && !isFounded(); polls++) {
    if (polls === FOUNDING_POLLS_QUIET)
      ports.log.warn('waiting for the founding broker to register the cluster')
    await sleep(ports.clock, FOUNDING_POLL_MS)
    await log.readBarrier(IN_CLUSTER_SHARD).catch(unlessTransient)
  }
  await addNode(member, log)
  for (;;) {
    checkFeatureLevel(log, supported)
    const level = clusterLevel(log)
    if (recordedLevel(log, nodeId) === level) break
    await recordLevel(log, nodeId, level).catch((error: unknown) => {
      if (clusterLevel(log) === level) throw error
    })
  }
  if (clusterLevel(log) === supported) return
  ports.log.info('the feature level is held, so that the upgrade can be rolled back', {
    featureLevel: clusterLevel(log),
    supported,
    hint: "run 'eg-cli finalize-upgrade' once the new release has proved itself on all brokers",
  })
}

async function foundCluster({ cluster }: Member, log: ShardedLog): Promise<void> {
  const { id: clusterId, founder, shards, foundedMs: timeMs } = cluster
  if (founder && log.state.cluster === undefined)
    await proposeWithRetry(log, { kind: 'FoundCluster', clusterId, shards, timeMs })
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
