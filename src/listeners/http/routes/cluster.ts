// The cluster's state and the caller's identity.

import * as z from 'zod'
import { LATENCY_BUCKETS_SECONDS } from '../../../model/cluster/monitoring.ts'
import { jsonRoute, PLAIN, type Route, STATUS } from '../route.ts'
import { ALERTS, CLUSTER, TRAFFIC } from '../schemas.ts'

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
