// Describes the dynamic keys of all brokers, and alters the values that the cluster stores.

import * as z from 'zod'
import { getOrAdd } from '../../base/collections/maps.ts'
import { EastGuardError } from '../../base/errors.ts'
import { waitAtMost } from '../../base/timing.ts'
import {
  CONFIG_SOURCES,
  type ConfigChange,
  type ConfigEntry,
  checkConfigChanges,
} from '../../model/cluster/config.ts'
import type { ClusterApi } from '../api/cluster.ts'
import { PEER_REPORT_TIMEOUT_MS } from '../common/timings.ts'
import { refused } from '../metadata/refused.ts'
import { IN_CLUSTER_SHARD } from '../metadata/topic-lookup.ts'
import { json } from '../rpc/json.ts'
import type { ServiceDeps } from './dependencies.ts'

const VALUES = {
  name: 'config.values',
  request: json(z.null()),
  response: json(
    z.array(
      z.object({
        key: z.string(),
        value: z.union([z.number(), z.string()]),
        source: z.enum(CONFIG_SOURCES),
      }),
    ),
  ),
}
/** Without a quorum, a broker reports what it knows. */
const CATCH_UP_MS = 500

export function configApi(
  deps: ServiceDeps,
  brokers: ClusterApi['brokers'],
): Pick<ClusterApi, 'describeConfig' | 'alterConfig' | 'defaultQuota'> {
  const { calls, metadata, config, ports, wallClocks } = deps
  calls.register(VALUES, async () => {
    const barrier = Promise.allSettled([metadata.readBarrier(IN_CLUSTER_SHARD)])
    await waitAtMost(ports.clock, CATCH_UP_MS, barrier)
    return Array.from(config.values, ([key, { value, source }]) => ({ key, value, source }))
  })
  return {
    async describeConfig(context) {
      const replies = await Promise.all(
        brokers(context)
          .filter(({ isRemoved }) => !isRemoved)
          .toSorted((a, b) => a.nodeNumber - b.nodeNumber)
          .map(async ({ nodeId, nodeNumber, isAlive }) => ({
            nodeNumber,
            values: isAlive
              ? await calls
                  .call(nodeId, VALUES, null, PEER_REPORT_TIMEOUT_MS)
                  .catch(() => undefined)
              : undefined,
          })),
      )
      const byKey = new Map<string, (ConfigEntry & { brokers: number[] })[]>()
      for (const { nodeNumber, values = [] } of replies) {
        for (const { key, value, source } of values) {
          const entries = getOrAdd(byKey, key, () => [])
          const same = entries.find((entry) => entry.value === value && entry.source === source)
          if (same !== undefined) same.brokers.push(nodeNumber)
          else {
            const stored = metadata.state.cluster?.config?.find((entry) => entry.key === key)
            const changed =
              source === 'cluster' && stored?.value === String(value)
                ? { user: stored.changedBy, atMs: stored.changedAtMs }
                : undefined
            entries.push({ key, value, source, brokers: [nodeNumber], changed })
          }
        }
      }
      return {
        entries: [...byKey.values()].flat(),
        unknownBrokers: replies.flatMap(({ nodeNumber, values }) => (values ? [] : nodeNumber)),
      }
    },
    async alterConfig({ principal }, given, validateOnly = false) {
      const changes = checkConfigChanges(given)
      for (const change of changes) checkHasEffect(deps, change)
      if (validateOnly || changes.length === 0) return
      const result = await metadata.propose({
        kind: 'AlterConfig',
        changes,
        changedBy: principal?.name ?? '',
        changedAtMs: Math.max(0, wallClocks.latest()),
      })
      if (!result.ok) throw refused(result)
    },
    async defaultQuota() {
      await metadata.readBarrier(IN_CLUSTER_SHARD)
      return config.defaultQuota
    },
  }
}

function checkHasEffect({ auth, options }: ServiceDeps, { key, value }: ConfigChange): void {
  if (value === undefined) return
  if (key.startsWith('default_quota_') && auth === undefined)
    throw new EastGuardError('AUTH_DISABLED', `${key} applies to users, and auth is off`)
  if (key === 'object_store_scrub_bytes_per_second' && options.objectStore?.scrub?.intervalMs === 0)
    throw new EastGuardError('INVALID_CONFIG', `${key} has no effect while scrub_interval_ms is 0`)
  if (key.startsWith('object_store_') && options.objectStore === undefined) {
    throw new EastGuardError('INVALID_CONFIG', `${key} has no effect without an object store`, {
      hint: 'set object_store_url on every broker first',
    })
  }
}
