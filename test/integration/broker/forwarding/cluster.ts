// Four whole brokers in virtual time, with a single-partition topic and each broker's BrokerApi.

import assert from 'node:assert/strict'
import { mock } from 'node:test'
import { fromUtf8, utf8 } from '../../../../src/base/bytes.ts'
import {
  ACKS_ALL,
  type AppendResult,
  append,
  type BrokerApi,
  type FetchedPartition,
  type FetchQuery,
  type RequestContext,
  requestContext,
  startFetch,
} from '../../../../src/broker/api.ts'
import { EastGuardClient } from '../../../../src/client/client.ts'
import { NativeListener } from '../../../../src/listeners/native/listener.ts'
import { readRecords } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import { startServer } from '../../../../src/server/server.ts'
import type { SimProcess } from '../../../../src/sim/process.ts'
import { brokerHost, brokerSettings, membershipOf, SIZES } from '../../../../src/sim/settings.ts'
import { simWorld, type World } from '../../../../src/sim/world.ts'
import { driven } from '../../../support/virtual-time.ts'

interface Node {
  readonly host: string
  readonly seed: string
  readonly process: SimProcess
  readonly api: BrokerApi
}

interface Rig {
  readonly world: World
  readonly client: EastGuardClient
  readonly topicId: TopicId
  readonly nodes: readonly Node[]
  /** The first segment's leader, and a broker without a replica of that segment. */
  readonly leader: Node
  readonly outsider: Node
  readonly sleep: (ms: number) => Promise<void>
  /** Appends one batch per number, with the number as its value and timestamp. */
  readonly write: (
    node: Node,
    values: readonly number[],
    context?: RequestContext,
  ) => Promise<AppendResult[]>
  readonly read: (
    node: Node,
    offset: number,
    limits?: Partial<FetchQuery>,
    context?: RequestContext,
  ) => Promise<FetchedPartition>
}

export function forwarding(): RequestContext {
  return { ...requestContext(), routing: 'forward' }
}

export function batchOf(value: number): Uint8Array {
  const builder = new BatchBuilder()
  builder.append(null, utf8(String(value)), [], value)
  return builder.finish()
}

export function valuesOf({ entries, error }: FetchedPartition): number[] {
  assert.ifError(error)
  return entries
    .flatMap(({ batch }) => readRecords(batch))
    .map(({ value }) => Number(fromUtf8(value as Uint8Array)))
}

async function startNodes(world: World): Promise<Node[]> {
  const open = mock.method(NativeListener.prototype, 'open')
  const nodes = await Promise.all(
    [0, 1, 2, 3].map(brokerHost).map(async (host) => {
      const process = world.process(host, world.disk({ latencyMs: 1 }))
      const { nodeId, client } = await startServer({
        ports: { ...process.ports, disk: process.disk },
        settings: { ...brokerSettings(host, SIZES), membership: membershipOf([0], 60_000) },
        version: '0.0.0',
        hooks: { onFatal: (error) => assert.fail(error) },
      })
      const api = open.mock.calls
        .map((call) => call.arguments[0])
        .find((one) => one.identity.nodeId === nodeId)
      assert.ok(api)
      return { host, process, api, seed: `${client.host}:${client.port}` }
    }),
  )
  open.mock.restore()
  return nodes
}

export function withCluster(
  policy: Partial<TopicPolicy>,
  body: (rig: Rig) => Promise<void>,
): Promise<void> {
  const world = simWorld(1)
  const sleep = (ms: number): Promise<void> =>
    new Promise((resolve) => void world.clock.after(ms, resolve))
  const run = async (): Promise<void> => {
    const nodes = await startNodes(world)
    await sleep(5000)
    const client = new EastGuardClient(
      { seeds: nodes.map(({ seed }) => seed) },
      world.process('client').ports,
    )
    const { topicId, ranges } = await client
      .admin()
      .createTopic('t', { policy: { partitions: 1, ...policy } })
    await sleep(500)
    // Like the listeners, which look up a topic before they use its id.
    for (const { api } of nodes) await api.topics.describe(forwarding(), { topicId })
    const replicas = ranges[0]?.segments[0]?.replicas ?? []
    const leader = nodes.find(({ api }) => api.identity.nodeId === replicas[0])
    const outsider = nodes.find(({ api }) => !replicas.includes(api.identity.nodeId))
    assert.ok(leader && outsider)
    const write: Rig['write'] = ({ api }, values, context = forwarding()) => {
      const batches = values.map((value) => ({ topicId, partition: 0, batch: batchOf(value) }))
      return append(api.records, context, { acks: ACKS_ALL, timeoutMs: 20_000, batches })
    }
    const read: Rig['read'] = async ({ api }, offset, limits, context = forwarding()) => {
      const partitions = [{ topicId, partition: 0, offset, maxBytes: 1e6 }]
      const query = { partitions, minBytes: 1e6, maxBytes: 1e6, maxWaitMs: 0, ...limits }
      const [result] = await startFetch(api.records, context, world.clock, query).result
      return result as FetchedPartition
    }
    try {
      await body({ world, client, topicId, nodes, leader, outsider, sleep, write, read })
    } finally {
      await client.close()
    }
  }
  return driven(world.clock, () =>
    Promise.race([run(), sleep(120_000).then(() => assert.fail('virtual deadline'))]),
  )
}
