// Asks the live brokers about their processes: when they started, and which cluster keys they have.

import * as z from 'zod'
import { isLive } from '../../core/swim/order.ts'
import { KEY_FILE_STATES, type ProcessReport } from '../../model/cluster/processes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { livenessOf } from '../monitoring/describe-cluster.ts'
import { json } from '../rpc/json.ts'
import { identitiesOf } from '../transport/encryption/cluster-keys.ts'
import type { ServiceDeps } from './dependencies.ts'

/** Between brokers, `clusterKeys` are the identities that their TLS handshakes carry anyway. */
const PROCESS = {
  name: 'processes.describe',
  request: json(z.null()),
  response: json(
    z.object({
      boot: z.number(),
      version: z.string(),
      uptimeMs: z.number(),
      status: z.object({
        obstacle: z.string(),
        clusterKeys: z.array(z.string()),
        keyFile: z.enum(KEY_FILE_STATES),
      }),
    }),
  ),
}

export function processApi(deps: ServiceDeps): Pick<ClusterApi, 'processes'> {
  const { calls, metadata, options, monitor } = deps
  const { keys, keyReloader, obstacle } = deps.process
  calls.register(PROCESS, () => ({
    boot: options.boot,
    version: options.version,
    uptimeMs: monitor.resources().uptimeMs,
    status: {
      obstacle: obstacle() ?? '',
      clusterKeys: identitiesOf(keys?.all ?? []),
      keyFile: keyReloader?.state ?? 'none',
    },
  }))
  const ask = (node: NodeId): Promise<ProcessReport | undefined> =>
    calls.call(node, PROCESS, null, PEER_REPORT_TIMEOUT_MS).catch(() => undefined)
  const withFingerprints = (report: ProcessReport | undefined): ProcessReport | undefined => {
    if (report?.status === undefined) return report
    const clusterKeys = report.status.clusterKeys.flatMap((key) => keys?.fingerprint(key) ?? [])
    return { ...report, status: { ...report.status, clusterKeys } }
  }
  if (keys !== undefined && keyReloader !== undefined) {
    keyReloader.askPeers = async () => {
      // A broker that is only down may resume, and then still needs its key.
      const peers = options.others().filter(({ state }) => isLive(state))
      const reports = await Promise.all(peers.map(({ nodeId }) => ask(nodeId)))
      return reports.map((report) => report?.status?.clusterKeys)
    }
  }
  return {
    async processes() {
      const { alive } = livenessOf(options, metadata.state)
      const listed = await Promise.all(
        Array.from(metadata.state.nodes, async ([nodeId, { number, role, profile }]) => ({
          nodeId,
          nodeNumber: number,
          displayName: profile?.name ?? '',
          role,
          process: alive.has(nodeId) ? withFingerprints(await ask(nodeId)) : undefined,
        })),
      )
      return listed.sort((a, b) => a.nodeNumber - b.nodeNumber)
    },
  }
}
