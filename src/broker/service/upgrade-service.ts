// Finalizes an upgrade. A broker with `upgrade_finalization: manual` registers the cluster's feature
// level as the one that it supports. Here each is asked to register its own instead. No broker does
// that for another, which may have been rolled back since it responded.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import type { UpgradeStatus } from '../../model/cluster/upgrade.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerEndpoint, ClusterApi } from '../api/cluster.ts'
import { toEastGuardError } from '../common/errors.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { clusterLevel, recordedLevel } from '../metadata/feature-level.ts'
import { refused } from '../metadata/refused.ts'
import { IN_CLUSTER_SHARD } from '../metadata/topic-lookup.ts'
import { json } from '../rpc/json.ts'
import type { ServiceDeps } from './dependencies.ts'

const RELEASE = {
  name: 'upgrade.release',
  request: json(z.null()),
  response: json(z.object({ version: z.string(), supportedLevel: z.number() })),
}
const REGISTER = { name: 'upgrade.register', request: json(z.number()), response: json(z.null()) }
const REGISTER_MS = 5000

type Member = UpgradeStatus['brokers'][number] & {
  readonly nodeId: NodeId
  /** Why the version is unknown. */
  readonly fault?: string
}

export function upgradeApi(
  { calls, metadata, options, ports }: ServiceDeps,
  brokers: ClusterApi['brokers'],
): Pick<ClusterApi, 'describeUpgrade' | 'finalizeUpgrade'> {
  const { nodeId: self, version, supportedLevel } = options
  calls.register(RELEASE, () => ({ version, supportedLevel }))
  calls.register(REGISTER, async (level) => {
    if (level > supportedLevel)
      throw new EastGuardError('UNSUPPORTED_VERSION', `a broker does not support level ${level}`)
    if (recordedLevel(metadata, self) >= level) return null
    const result = await metadata.propose({ kind: 'SetSupportedLevel', nodeId: self, level })
    if (!result.ok) throw refused(result)
    ports.log.info('the upgrade is being finalized', { featureLevel: level })
    return null
  })

  const ask = async ({ nodeId, nodeNumber, isAlive }: BrokerEndpoint): Promise<Member> => {
    const unknown = { nodeId, nodeNumber, version: '', supportedLevel: 0 }
    if (!isAlive) return { ...unknown, fault: 'is down' }
    const reply = await calls
      .call(nodeId, RELEASE, null, PEER_REPORT_TIMEOUT_MS)
      .catch(toEastGuardError)
    if (!(reply instanceof EastGuardError)) return { nodeId, nodeNumber, ...reply }
    return { ...unknown, fault: 'did not respond' }
  }
  const survey = async (context: Parameters<typeof brokers>[0]): Promise<Member[]> => {
    await metadata.readBarrier(IN_CLUSTER_SHARD)
    const members = brokers(context).filter(({ isRemoved }) => !isRemoved)
    return await Promise.all(members.toSorted((a, b) => a.nodeNumber - b.nodeNumber).map(ask))
  }
  const statusOf = (members: readonly Member[]): UpgradeStatus => ({
    featureLevel: clusterLevel(metadata),
    brokers: members.map(({ nodeNumber, version, supportedLevel }) => ({
      nodeNumber,
      version,
      supportedLevel,
    })),
  })

  return {
    describeUpgrade: async (context) => statusOf(await survey(context)),
    async finalizeUpgrade(context) {
      const members = await survey(context)
      const level = Math.max(...members.map((member) => member.supportedLevel))
      if (level <= clusterLevel(metadata)) return statusOf(members)
      checkAllSupport(members, level)
      await Promise.allSettled(
        members.map(({ nodeId }) => calls.call(nodeId, REGISTER, level, REGISTER_MS)),
      )
      await metadata.readBarrier(IN_CLUSTER_SHARD)
      if (clusterLevel(metadata) >= level) return statusOf(members)
      throw new EastGuardError(
        'METADATA_UNAVAILABLE',
        'the upgrade is partly finalized: a broker failed, restarted or joined meanwhile',
        {
          hint: 'run finalize-upgrade again. Removing that broker would also raise the level; restarting another holds it again',
        },
      )
    },
  }
}

function checkAllSupport(members: readonly Member[], level: number): void {
  const faults = members
    .filter(({ supportedLevel }) => supportedLevel < level)
    .map(({ nodeNumber, fault = 'runs an earlier release' }) => `broker ${nodeNumber} ${fault}`)
  if (faults.length === 0) return
  throw new EastGuardError(
    'UNSUPPORTED_VERSION',
    `the upgrade cannot be finalized: ${faults.join('; ')}`,
    { hint: 'start or upgrade every broker that has not been removed, then try again' },
  )
}
