// A new leader's drain waits only for batches that its own client may have sent to another broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../../src/ports/streams.ts'
import { requestFrame } from '../../../../src/sim/combined/kafka-client.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { type KafkaCluster, type RawClient, withKafkaCluster } from './client.ts'
import { batchAt, first } from './partition.ts'

const TOPIC = { topics: [{ name: 't' }] }

function request(index: number, timeoutMs = 30_000) {
  const partitionData = [{ index, records: [batchAt([1])] }]
  return { acks: -1, timeoutMs, topicData: [{ name: 't', partitionData }] }
}

async function put(client: RawClient, ...args: Parameters<typeof request>): Promise<number> {
  const { responses } = await client.call(PRODUCE, request(...args))
  return first(first(responses).partitionResponses).errorCode
}

/** Resolves with the leaders of two partitions, each of which every broker has led. */
async function afterRotation(
  { native, sleep, connect }: KafkaCluster,
  moves = [0, 1, 0, 1, 0, 1],
): Promise<[Address, Address]> {
  const admin = native.admin()
  await admin.createTopic('t', {
    policy: {
      partitions: 2,
      ranges: 2,
      rangeMode: 'fixed',
      leaderRotation: 'round-robin',
      segmentEntries: 1,
      retentionMs: -1,
    },
  })
  const leaderOf = async (index: number): Promise<Address> => {
    await sleep(500)
    const { brokers, topics } = await (await connect()).call(METADATA, TOPIC)
    const { leaderId } = first(topics).partitions[index] ?? assert.fail()
    return brokers.find(({ nodeId }) => nodeId === leaderId) ?? assert.fail()
  }
  for (const index of moves) {
    const client = await connect(await leaderOf(index))
    await put(client, index)
    client.socket.end()
  }
  await admin.alterTopic('t', { segmentEntries: 100_000 })
  const leaders: [Address, Address] = [await leaderOf(0), await leaderOf(1)]
  assert.notEqual(leaders[0].host, leaders[1].host)
  return leaders
}

/** The virtual time until all sends have succeeded. */
async function timeOf({ world }: KafkaCluster, sends: readonly Promise<number>[]): Promise<number> {
  const startMs = world.clock.monotonic()
  assert.deepEqual(new Set(await Promise.all(sends)), new Set([0]))
  return world.clock.monotonic() - startMs
}

/** Leaves a batch unread behind a long poll. */
function holdBatch(client: RawClient, clientId: string): void {
  const partitions = [{ partition: 1, fetchOffset: 3, partitionMaxBytes: 1000 }]
  const poll = { maxWaitMs: 60_000, minBytes: 1, topics: [{ topic: 't', partitions }] }
  client.socket.write([
    requestFrame(FETCH, 12, poll, 1, clientId),
    requestFrame(PRODUCE, 9, request(0), 2, clientId),
  ])
}

test('two new leaders do not wait for each other when a Metadata request follows each batch', () =>
  withKafkaCluster(async (cluster) => {
    const clients = await Promise.all((await afterRotation(cluster)).map(cluster.connect))
    const sends = clients.map((client, index) => put(client, index))
    for (const client of clients) void client.call(METADATA, TOPIC)
    assert.ok((await timeOf(cluster, sends)) < 200)
  }))

test('two new leaders with unread batches wait only briefly for each other', () =>
  withKafkaCluster(async (cluster) => {
    const clients = await Promise.all((await afterRotation(cluster)).map(cluster.connect))
    const sends = clients.flatMap((client, index) => {
      const before = put(client, index)
      void client.call(METADATA, TOPIC)
      return [before, put(client, index)]
    })
    assert.ok((await timeOf(cluster, sends)) < 1000)
  }))

test("a drain does not wait for another client's unread batches", () =>
  withKafkaCluster(async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await cluster.connect(former), 'other')
    await cluster.sleep(100)
    assert.ok((await timeOf(cluster, [put(await cluster.connect(leader), 0)])) < 200)
  }))

test("a drain waits for its client's unread batches, but not until the request times out", () =>
  withKafkaCluster(async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await cluster.connect(former), 'test')
    await cluster.sleep(100)
    const tookMs = await timeOf(cluster, [put(await cluster.connect(leader), 0, 6000)])
    assert.ok(tookMs >= 4000 && tookMs < 5000, `${tookMs} ms`)
  }))

test('drains that cover moves of different ages do not wait for each other', () =>
  withKafkaCluster(async (cluster) => {
    const leaders = await afterRotation(cluster, [0, 0, 0, 1, 1, 1])
    const hosts = cluster.brokers.map(({ client }) => client.host)
    const host = first(hosts.filter((each) => leaders.every((leader) => leader.host !== each)))
    const former = await cluster.connect({ host, port: 9092 })
    const leader = await cluster.connect(leaders[0])
    const partitionData = [0, 1].map((index) => ({ index, records: [batchAt([1])] }))
    void former.call(PRODUCE, { ...request(0), topicData: [{ name: 't', partitionData }] })
    const before = put(leader, 0)
    void leader.call(METADATA, TOPIC)
    const tookMs = await timeOf(cluster, [before, put(leader, 0)])
    assert.ok(tookMs < 3000, `${tookMs} ms`)
  }))

test('the drains of requests that wait behind each other share one limit', () =>
  withKafkaCluster(async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await cluster.connect(former), 'test')
    await cluster.sleep(100)
    const client = await cluster.connect(leader)
    const before = put(client, 0, 6000)
    void client.call(METADATA, TOPIC)
    const tookMs = await timeOf(cluster, [before, put(client, 1, 6000)])
    assert.ok(tookMs < 6000, `${tookMs} ms`)
  }))
