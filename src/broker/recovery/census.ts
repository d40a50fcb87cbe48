// Finds out who has survived. A recovery needs every broker to be either lost or answering.

import { EastGuardError } from '../../base/errors.ts'
import {
  planShard,
  type ShardPlan,
  type SurvivingCopy,
} from '../../core/metadata/recovery/shard-plan.ts'
import { serverOf as registeredServerOf } from '../../core/metadata/servers.ts'
import { RECOVERY_RUNBOOK, type RecoveryReport } from '../../model/cluster/recovery.ts'
import { type ServerOf, serverOfPeer } from '../../model/cluster/servers.ts'
import { CLUSTER_SHARD } from '../../model/cluster/shards.ts'
import { OLDEST_SERVED_LEVEL } from '../../model/cluster/versions.ts'
import type { NodeId } from '../../model/ids.ts'
import type { Dependencies } from './dependencies.ts'
import { callInParts, SURVEY, type Survey } from './methods.ts'

type Broker = Survey['brokers'][number]

export interface Census {
  readonly surveys: ReadonlyMap<NodeId, Survey>
  readonly survivors: readonly NodeId[]
  /** For the survivors, from gossip, since this broker's registry may be stale. */
  readonly serverOf: ServerOf
  /** Includes all brokers that were removed earlier and are not running. */
  readonly lost: readonly NodeId[]
  readonly named: RecoveryReport['brokers']
  readonly shards: readonly ShardPlan[]
}

/** Changes nothing. Rejects with RECOVERY_REFUSED, UNKNOWN_BROKER or UNSUPPORTED_VERSION. */
export async function takeCensus(deps: Dependencies, names: readonly string[]): Promise<Census> {
  const surveys = await surveyAll(deps)
  const survivors = [...surveys.keys()].sort()
  const copies = Array.from({ length: deps.shards.count }, (): SurvivingCopy[] => [])
  for (const [node, survey] of surveys)
    for (const copy of survey.copies) copies[copy.shard]?.push({ node, ...copy })
  const planned = Math.max(...Array.from(surveys.values(), (survey) => survey.voters))
  const peers = [deps.options, ...deps.options.others()]
  const servers = new Map(peers.map((peer) => [peer.nodeId, serverOfPeer(peer)]))
  const serverOf: ServerOf = (node) =>
    registeredServerOf(deps.metadata.state.nodes, servers.get(node) ?? node)
  const shards = copies.map((ofShard, shard) =>
    planShard(shard, ofShard, survivors, planned, serverOf),
  )
  const brokers = knownBrokers(surveys, shards)
  const alive = new Set([...survivors, ...[...surveys.values()].flatMap((survey) => survey.alive)])
  const given = names.map((name) => brokerNamed(name, brokers, alive))
  const named = withOtherCores(given, brokers, survivors, serverOf)
  const running = named.filter(({ nodeId }) => alive.has(nodeId))
  if (running.length > 0) {
    throw refusal(
      `these brokers are running, or have not been declared dead yet: ${show(running)}`,
      'name only brokers that are switched off for good; if they are, try again in a minute',
    )
  }
  const silent = brokers.filter(({ nodeId }) => !surveys.has(nodeId))
  const missing = silent.filter(
    (broker) => !named.includes(broker) && (broker.role !== 'removed' || alive.has(broker.nodeId)),
  )
  if (missing.length > 0) {
    throw refusal(
      `every broker that is not lost must answer, and these do not: ${show(missing)}`,
      `start them, with --metadata-recovery=on if they wait for a quorum; name one only if its disk is gone for good; see ${RECOVERY_RUNBOOK}`,
    )
  }
  const voters = new Set(votersOf(shards))
  return {
    surveys,
    survivors,
    serverOf,
    shards,
    lost: silent.map(({ nodeId }) => nodeId),
    named: byNumber(silent).filter((broker) => named.includes(broker) || voters.has(broker.nodeId)),
  }
}

/** Asks every broker that this one or an answering one knows of. */
async function surveyAll({ calls }: Dependencies): Promise<ReadonlyMap<NodeId, Survey>> {
  const surveys = new Map<NodeId, Survey>()
  const asked = new Set<NodeId>()
  const ask = async (node: NodeId): Promise<void> => {
    if (asked.has(node)) return
    asked.add(node)
    const survey = await callInParts(calls, node, SURVEY, {}).catch((error: unknown) => {
      if (node === calls.nodeId) throw error
    })
    if (survey === undefined) return
    surveys.set(node, survey)
    await Promise.all([...survey.alive, ...survey.brokers.map(({ nodeId }) => nodeId)].map(ask))
  }
  await ask(calls.nodeId)
  return surveys
}

/** The most advanced registry, and any voter whose registration it has missed. */
function knownBrokers(surveys: Census['surveys'], shards: readonly ShardPlan[]): readonly Broker[] {
  const base = shards[CLUSTER_SHARD]?.base
  const registry = base && surveys.get(base.node)
  if (registry === undefined || registry.level === 0) {
    throw refusal(
      'no broker that answers has a copy of metadata shard 0',
      'start all surviving brokers; if none has a copy, restore a backup into a new cluster: docs/operate/backup.md',
    )
  }
  if (registry.level < OLDEST_SERVED_LEVEL) {
    throw new EastGuardError(
      'UNSUPPORTED_VERSION',
      `a recovery needs feature level ${OLDEST_SERVED_LEVEL}, but the cluster is at level ${registry.level}`,
      {
        hint: 'bring the missing brokers back, or recover with release 0.5.0 on all survivors',
      },
    )
  }
  const brokers = new Map(registry.brokers.map((broker) => [broker.nodeId, broker]))
  for (const nodeId of votersOf(shards)) {
    if (!brokers.has(nodeId))
      brokers.set(nodeId, { nodeId, nodeNumber: 0, name: '', role: 'member' })
  }
  return [...brokers.values()]
}

function votersOf(shards: readonly ShardPlan[]): readonly NodeId[] {
  return shards.flatMap((plan) => (plan.views.at(-1) ?? plan.base)?.members.voters ?? [])
}

/** A replacement may have taken the name, so it means a broker that is down if there is one. */
function brokerNamed(text: string, brokers: readonly Broker[], alive: ReadonlySet<NodeId>): Broker {
  const exact = brokers.find(
    ({ nodeId, nodeNumber }) => nodeId === text || (nodeNumber > 0 && String(nodeNumber) === text),
  )
  const namesakes = brokers.filter(({ name }) => name !== '' && name === text)
  const down = namesakes.filter(({ nodeId }) => !alive.has(nodeId))
  const found = exact ?? down.find(({ role }) => role !== 'removed') ?? down[0] ?? namesakes[0]
  if (found !== undefined) return found
  throw new EastGuardError('UNKNOWN_BROKER', `there is no broker '${text}'`, {
    hint: `the brokers are ${show(brokers)}`,
  })
}

/** A broker stands for its whole server, unless it was removed or another of the cores answers. */
function withOtherCores(
  given: readonly Broker[],
  brokers: readonly Broker[],
  survivors: readonly NodeId[],
  serverOf: ServerOf,
): readonly Broker[] {
  const current = given.filter(({ role }) => role !== 'removed')
  const lost = new Set(current.map(({ nodeId }) => serverOf(nodeId)))
  for (const node of survivors) lost.delete(serverOf(node))
  return brokers.filter(
    (broker) =>
      given.includes(broker) || (broker.role !== 'removed' && lost.has(serverOf(broker.nodeId))),
  )
}

function byNumber(brokers: readonly Broker[]): readonly Broker[] {
  return brokers.toSorted((a, b) => a.nodeNumber - b.nodeNumber)
}

function show(brokers: readonly Broker[]): string {
  return byNumber(brokers)
    .map(({ nodeId, nodeNumber, name }) =>
      nodeNumber === 0 ? nodeId : `${nodeNumber} (${name || nodeId})`,
    )
    .join(', ')
}

function refusal(message: string, hint: string): EastGuardError {
  return new EastGuardError('RECOVERY_REFUSED', message, { hint })
}
