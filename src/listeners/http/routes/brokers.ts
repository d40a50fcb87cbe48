// The brokers' resources and ranges, and draining them.

import * as z from 'zod'
import { EastGuardError } from '../../../base/errors.ts'
import type { BrokerEndpoint } from '../../../broker/api.ts'
import type { ApiBrokerRange, ApiBrokers } from '../../../model/http-api.ts'
import { matching, PAGE, pageOf } from '../paging.ts'
import { type Call, jsonRoute, PLAIN, type Route, STATUS } from '../route.ts'
import { BROKER_RANGES, BROKERS } from '../schemas.ts'

const ROLE = z.object({ role: z.string() })

export function brokerOf({ api, context }: Call, name: string): BrokerEndpoint {
  const found = api.cluster
    .brokers(context)
    .find(({ nodeId, nodeNumber }) => name === nodeId || name === String(nodeNumber))
  if (found !== undefined && !found.isRemoved) return found
  const message = found ? `broker ${name} was removed` : `there is no broker '${name}'`
  throw new EastGuardError('UNKNOWN_BROKER', message)
}

async function listBrokers({ api, context }: Call): Promise<ApiBrokers> {
  const [cluster, usage, resources, moves] = await Promise.all([
    api.cluster.describe(context),
    api.cluster.usage(context),
    api.cluster.resources(context),
    api.cluster.moves(context),
  ])
  const brokers = cluster.brokers.flatMap((broker) => {
    const used = usage.find(({ nodeId }) => nodeId === broker.nodeId)
    if (used === undefined) return []
    return {
      ...broker,
      rangesLed: used.rangesLed,
      rangesHeld: used.openReplicas,
      storedBytes: used.storedBytes ?? null,
      shardsLed: broker.leads,
      resources: resources.find(({ nodeId }) => nodeId === broker.nodeId) ?? null,
    }
  })
  // Parsing drops the fields that are not part of the API.
  return BROKERS.parse({ brokers, moves })
}

export const BROKER_ROUTES: readonly Route[] = [
  jsonRoute(
    {
      id: 'listBrokers',
      method: 'GET',
      path: '/v1/brokers',
      summary: 'List the brokers with their version, disk, memory and range counts',
      cost: STATUS,
      response: BROKERS,
    },
    listBrokers,
  ),
  jsonRoute(
    {
      id: 'listBrokerRanges',
      method: 'GET',
      path: '/v1/brokers/:name/ranges',
      summary: 'List the ranges with a segment on the broker of this number or node id, by topic',
      cost: STATUS,
      query: z.strictObject(PAGE),
      response: BROKER_RANGES,
    },
    async (call, { search, ...slice }) => {
      const { nodeId } = brokerOf(call, call.name)
      const topics = await call.api.topics.heldBy(call.context, nodeId)
      const ranges = matching(topics, ({ name }) => name, search).flatMap(({ name, ranges }) =>
        ranges.map((range): ApiBrokerRange => ({ topic: name, ...range })),
      )
      return pageOf(ranges, slice)
    },
  ),
  jsonRoute(
    {
      id: 'drainBroker',
      method: 'POST',
      path: '/v1/brokers/:name/drain',
      summary:
        'Move the replicas off the broker of this number or node id, or stop doing so; a first core takes its server along',
      cost: PLAIN,
      body: z.strictObject({ undo: z.boolean().default(false) }),
      example: { undo: false },
      response: ROLE,
    },
    async (call, _query, { undo }) => {
      const { nodeId } = brokerOf(call, call.name)
      return {
        role: await call.api.cluster.setRole(call.context, nodeId, undo ? 'member' : 'draining'),
      }
    },
  ),
]
