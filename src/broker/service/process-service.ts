// Asks the live brokers about their processes: when they started, and which cluster keys they have.

import * as z from 'zod'
import { EastGuardError } from '../../base/errors.ts'
import { KEY_FILE_STATES, type ProcessReport } from '../../model/cluster/processes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { toEastGuardError } from '../common/errors.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { livenessOf } from '../monitoring/describe-cluster.ts'
import { RESOURCES, SAMPLE } from '../monitoring/reports.ts'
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
  const ask = async (node: NodeId): Promise<ProcessReport | undefined> => {
    const reply = await calls
      .call(node, PROCESS, null, PEER_REPORT_TIMEOUT_MS)
      .catch(toEastGuardError)
    if (!(reply instanceof EastGuardError)) return reply
    if (reply.code !== 'UNKNOWN_OPERATION') return undefined
    return await Promise.all([
      calls.call(node, SAMPLE, null, PEER_REPORT_TIMEOUT_MS),
      calls.call(node, RESOURCES, null, PEER_REPORT_TIMEOUT_MS),
    ]).then(
      ([{ boot }, { version, uptimeMs }]) => ({ boot, version, uptimeMs, status: undefined }),
      () => undefined,
    )
  }
  const withFingerprints = (report: ProcessReport | undefined): ProcessReport | undefined => {
    if (report?.status === undefined) return report
    const clusterKeys = report.status.clusterKeys.flatMap((key) => keys?.fingerprint(key) ?? [])
    return { ...report, status: { ...report.status, clusterKeys } }
  }
  if (keys !== undefined && keyReloader !== undefined) {
    keyReloader.askPeers = async () => {
      const { alive } = livenessOf(options, metadata.state)
      const reports = await Promise.all(
        [...alive].filter((node) => node !== options.nodeId).map(ask),
      )
      // An earlier release does not report its keys. Its answer proves only the key in use.
      const inUse = [keys.first.psk.identity]
      return reports.map((report) => report && (report.status?.clusterKeys ?? inUse))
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
