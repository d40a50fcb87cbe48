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
import { NativeListener } from '../../../../src/listeners/native/listener.ts'
import { readRecords } from '../../../../src/model/batch/decode.ts'
import { BatchBuilder } from '../../../../src/model/batch/encode.ts'
import type { TopicId } from '../../../../src/model/ids.ts'
import type { TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { simulate } from '../../../support/simulate.ts'

interface Node {
  readonly machine: Machine
  readonly api: BrokerApi
}

interface Rig extends Pick<Cluster, 'world' | 'client' | 'sleep' | 'until'> {
  readonly topicId: TopicId
  readonly nodes: readonly Node[]
  /** The first segment's leader, and a broker without a replica of that segment. */
  readonly leader: Node
  readonly outsider: Node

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

export function withOutsider(
  policy: Partial<TopicPolicy>,
  body: (rig: Rig) => Promise<void>,
): Promise<void> {
  const open = mock.method(NativeListener.prototype, 'open')
  return simulate({ brokers: 4, warmUpMs: 5000, deadlineMs: 120_000 }, async (cluster) => {
    const { world, client, sleep, until } = cluster
    const apis = open.mock.calls.map((call) => call.arguments[0])
    open.mock.restore()
    const nodes = cluster.machines.map((machine) => ({
      machine,
      api: apis.find(({ identity }) => identity.nodeId === machine.nodeId) ?? assert.fail(),
    }))
    const { topicId, ranges } = await cluster.admin.createTopic('t', {
      policy: { partitions: 1, ...policy },
    })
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
    await body({ world, client, topicId, nodes, leader, outsider, sleep, until, write, read })
    await client.close()
  })
}
