// The cluster's state and the caller's identity.

import * as z from 'zod'
import { OPERATIONS_OF, RESOURCE_TYPES } from '../../../model/access/types.ts'
import { LATENCY_BUCKETS_SECONDS } from '../../../model/cluster/monitoring.ts'
import { GROUP_NAME_MAX } from '../../../model/group/name.ts'
import { jsonRoute, PLAIN, type Route, STATUS } from '../route.ts'
import { ALERTS, CLUSTER, MARGIN, PERMISSIONS, TRAFFIC } from '../schemas.ts'
import { brokerOf } from './brokers.ts'

export const CLUSTER_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'describeCluster',
      method: 'GET',
      path: '/v1/cluster',
      summary: 'Describe the brokers and the health of ranges and metadata shards',
      cost: STATUS,
      response: CLUSTER,
    },
    async ({ api, context }) => {
      const [cluster, usage] = await Promise.all([
        api.cluster.describe(context),
        api.cluster.usage(context),
      ])
      const brokers = cluster.brokers.map((broker) => {
        const used = usage.find(({ nodeId }) => nodeId === broker.nodeId)
        return {
          ...broker,
          rangesLed: used?.rangesLed ?? 0,
          storedBytes: used?.storedBytes ?? null,
        }
      })
      // Parsing drops the fields that are not part of the API.
      return CLUSTER.parse({ ...cluster, version: api.identity.version, brokers })
    },
  ),
  jsonRoute(
    {
      id: 'whoami',
      method: 'GET',
      path: '/v1/whoami',
      summary: 'Show the logged-in user',
      cost: PLAIN,
      response: z.object({ auth: z.string(), user: z.string(), method: z.string() }),
    },
    ({ api, context }) => api.access.whoami(context),
  ),
  jsonRoute(
    {
      id: 'listPermissions',
      method: 'GET',
      path: '/v1/whoami/permissions',
      summary: 'Explain which operations the caller may not perform on a resource',
      cost: PLAIN,
      query: z.strictObject({
        resource: z.enum(RESOURCE_TYPES).default('cluster'),
        name: z
          .string()
          .max(GROUP_NAME_MAX)
          .default('')
          .describe('Of the topic, group or transactional id.'),
      }),
      response: PERMISSIONS,
    },
    async ({ api, context }, { resource, name }) => {
      const denials = OPERATIONS_OF[resource].map(async (operation) => {
        const action = { operation, resource, name: resource === 'cluster' ? '' : name }
        if (api.access.allows(context, action)) return []
        const { allowed, reason } = await api.access.check(context, action, '')
        return allowed ? [] : [[operation, reason] as const]
      })
      return { denied: Object.fromEntries((await Promise.all(denials)).flat()) }
    },
  ),
  jsonRoute(
    {
      id: 'listAlerts',
      method: 'GET',
      path: '/v1/cluster/alerts',
      summary: 'List pending and firing alerts',
      cost: STATUS,
      response: ALERTS,
    },
    async ({ api, context }) => ({ alerts: await api.cluster.alerts(context) }),
  ),
  jsonRoute(
    {
      id: 'describeMargin',
      method: 'GET',
      path: '/v1/cluster/margin',
      summary: 'Say how many brokers, and whether any one zone, the cluster can lose',
      cost: STATUS,
      query: z.strictObject({
        stopping: z
          .string()
          .optional()
          .describe(
            'The number or node id of a broker. `risks` then says what stopping its server would do.',
          ),
      }),
      response: MARGIN,
    },
    async (call, { stopping }) => {
      const nodes = stopping === undefined ? [] : [brokerOf(call, stopping).nodeId]
      return MARGIN.parse(await call.api.cluster.margin(call.context, nodes))
    },
  ),
  jsonRoute(
    {
      id: 'sampleTraffic',
      method: 'GET',
      path: '/v1/cluster/traffic',
      summary: 'Read the running totals of each broker that responds',
      cost: STATUS,
      response: TRAFFIC,
    },
    async ({ api, context }) => ({
      latencyBucketsSeconds: LATENCY_BUCKETS_SECONDS,
      brokers: await api.cluster.sample(context),
    }),
  ),
]
