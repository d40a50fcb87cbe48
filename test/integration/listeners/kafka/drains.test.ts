// A new leader's drain waits only for batches that its own client may have sent to another broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Address } from '../../../../src/ports/streams.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { decodeResponse, requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { KAFKA_ERROR } from '../../../../src/wire/kafka/errors.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { batchAt, first, locate, withTopic } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectTo } from './support.ts'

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
  cluster: Cluster,
  moves = [0, 1, 0, 1, 0, 1],
): Promise<[Address, Address]> {
  const admin = cluster.admin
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
    await cluster.sleep(500)
    const { brokers, topics } = await (await connectKafka(cluster)).call(METADATA, TOPIC)
    const { leaderId } = first(topics).partitions[index] ?? assert.fail()
    return brokers.find(({ nodeId }) => nodeId === leaderId) ?? assert.fail()
  }
  for (const index of moves) {
    const client = await connectKafka(cluster, await leaderOf(index))
    await put(client, index)
    client.socket.end()
  }
  await admin.alterTopic('t', { segmentEntries: 100_000 })
  const leaders: [Address, Address] = [await leaderOf(0), await leaderOf(1)]
  assert.notEqual(leaders[0].host, leaders[1].host)
  return leaders
}

/** The virtual time until all sends have succeeded. */
function timeOf(cluster: Cluster, sends: readonly Promise<number>[]): Promise<number> {
  return timed(cluster, async () =>
    assert.deepEqual(new Set(await Promise.all(sends)), new Set([0])),
  )
}

/** Leaves a batch unread behind a long poll. */
function holdBatch(client: RawClient, clientId: string, maxWaitMs = 60_000): void {
  const partitions = [{ partition: 1, fetchOffset: 3, partitionMaxBytes: 1000 }]
  const poll = { maxWaitMs, minBytes: 1, topics: [{ topic: 't', partitions }] }
  client.socket.write([
    requestFrame(FETCH, 12, poll, 1, clientId),
    requestFrame(PRODUCE, 9, request(0), 2, clientId),
  ])
}

test('two new leaders do not wait for each other when a Metadata request follows each batch', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const clients = await Promise.all(
      (await afterRotation(cluster)).map((to) => connectKafka(cluster, to)),
    )
    const sends = clients.map((client, index) => put(client, index))
    for (const client of clients) void client.call(METADATA, TOPIC)
    assert.ok((await timeOf(cluster, sends)) < 200)
  }))

test('two new leaders with unread batches wait only briefly for each other', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const clients = await Promise.all(
      (await afterRotation(cluster)).map((to) => connectKafka(cluster, to)),
    )
    const sends = clients.flatMap((client, index) => {
      const before = put(client, index)
      void client.call(METADATA, TOPIC)
      return [before, put(client, index)]
    })
    assert.ok((await timeOf(cluster, sends)) < 1000)
  }))

test("a drain does not wait for another client's unread batches", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await connectKafka(cluster, former), 'other')
    await cluster.sleep(100)
    assert.ok((await timeOf(cluster, [put(await connectKafka(cluster, leader), 0)])) < 200)
  }))

test("a drain waits for its client's unread batches, but not until the request times out", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await connectKafka(cluster, former), 'test')
    await cluster.sleep(100)
    const tookMs = await timeOf(cluster, [put(await connectKafka(cluster, leader), 0, 6000)])
    assert.ok(tookMs >= 4000 && tookMs < 5000, `${tookMs} ms`)
  }))

/** Sends three batches at once, and resolves with their errors. Undefined stands for no answer. */
async function pipelined(client: RawClient): Promise<(number | undefined)[]> {
  const frames = [1, 2, 3].map((id) => requestFrame(PRODUCE, 9, request(0), id, 'test'))
  return (await Promise.all(frames.map((frame) => client.exchange(frame)))).map(
    (frame) =>
      frame &&
      first(first(decodeResponse(PRODUCE, 9, frame).response.responses).partitionResponses)
        .errorCode,
  )
}

/** The offset of a batch that is stored now. */
async function nextOffset(client: RawClient): Promise<number> {
  const { responses } = await client.call(PRODUCE, request(0))
  return first(first(responses).partitionResponses).baseOffset
}

async function librdkafka(cluster: Cluster, to: Address): Promise<RawClient> {
  return (await connectKafka(cluster, to)).identifyAs('librdkafka')
}

const REFUSED = Array.from({ length: 3 }, () => KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER)

for (const how of ['stops', 'is killed'] as const) {
  test(`librdkafka must resend its later batches if a broker ${how} with earlier ones unread`, () =>
    simulate(KAFKA_CLUSTER, { settings: { drainTimeoutMs: 10_000 } }, async (cluster) => {
      const [leader, former] = await afterRotation(cluster)
      const connect = (to: Address) => librdkafka(cluster, to)
      const before = await nextOffset(await connect(leader))
      const behind = await connect(former)
      holdBatch(behind, 'test')
      await cluster.sleep(100)
      const client = await connect(leader)
      const answers = pipelined(client)
      await cluster.sleep(1000)
      if (how === 'is killed') cluster.machineAt(former.host).kill()
      else void cluster.machineAt(former.host).broker.stop()
      assert.deepEqual(await answers, REFUSED)
      assert.ok(how === 'is killed' || behind.isEnded, 'the client knows what it must resend')
      await client.closed
      assert.deepEqual(await pipelined(await connect(leader)), [0, 0, 0])
      assert.equal(await nextOffset(await connect(leader)), before + 4)
    }))
}

test("a former leader takes none of librdkafka's later batches after one that a crash has failed", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node: former } = await withTopic(cluster, {
      leaderRotation: 'round-robin',
      segmentEntries: 1,
      retentionMs: -1,
    })
    const client = await librdkafka(cluster, former)
    await put(client, 0)
    await cluster.sleep(1000)
    const { node: leader } = await locate(cluster)
    const follower = first(
      cluster.machines.filter(({ host }) => ![former.host, leader.host].includes(host)),
    )
    cluster.world.network.cut(leader.host, follower.host)
    const failed = put(client, 0)
    await cluster.sleep(50)
    cluster.machineAt(leader.host).kill()
    // The client sends these before it has seen the failure.
    cluster.world.network.change(former.host, 'client', { latencyMs: [1000, 1000] })
    await cluster.sleep(500)
    const later = pipelined(client)
    cluster.world.network.change(former.host, 'client', { latencyMs: [1, 1] })
    assert.equal(await failed, KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER)
    assert.deepEqual(await later, [undefined, undefined, undefined])
    await client.closed
    await cluster.sleep(6000)
    assert.equal(await nextOffset(await librdkafka(cluster, former)), 2)
  }))

/** Stops the leader of partition 0 while it has a producer, and resolves when the leader has moved. */
async function whileStopping(cluster: Cluster, software: string) {
  const connect = async (to: Address) => (await connectKafka(cluster, to)).identifyAs(software)
  const { node, other } = await withTopic(cluster, { retentionMs: -1 })
  const former = await connect(node)
  await put(former, 0)
  void cluster.machineAt(node.host).broker.stop()
  await cluster.sleep(500)
  const { node: leader } = await locate(cluster, other)
  assert.notEqual(leader.host, node.host)
  return { former, toLeader: () => connect(leader) }
}

test('a stopping broker sends kcat to the new leader before it closes, and the order is kept', () =>
  simulate(KAFKA_CLUSTER, { settings: { drainTimeoutMs: 10_000 } }, async (cluster) => {
    const { former, toLeader } = await whileStopping(cluster, 'librdkafka')
    assert.deepEqual(await pipelined(former), REFUSED)
    // These may have been sent before the refusals arrived, by either of two producers.
    const early = [await toLeader(), await toLeader()]
    assert.deepEqual(await Promise.all(early.map(pipelined)), [REFUSED, REFUSED])
    const leader = await toLeader()
    assert.deepEqual(await pipelined(leader), [0, 0, 0])
    assert.equal(former.isEnded, false)
    await cluster.sleep(4000)
    assert.deepEqual(await pipelined(former), REFUSED)
    assert.equal(await nextOffset(leader), 4)
  }))

for (const [which, software, delayMs] of [
  ["librdkafka's bindings", 'confluent-kafka-python', 0],
  ['kcat just before it closes', 'librdkafka', 4000],
] as const) {
  test(`a stopping broker forwards for ${which}`, () =>
    simulate(KAFKA_CLUSTER, { settings: { drainTimeoutMs: 10_000 } }, async (cluster) => {
      const { former, toLeader } = await whileStopping(cluster, software)
      await cluster.sleep(delayMs)
      assert.deepEqual(await pipelined(former), [0, 0, 0])
      assert.equal(await nextOffset(await toLeader()), 4)
    }))
}

test('librdkafka must resend its later batches while a broker is behind, but not for ever [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    const connect = (to: Address) => librdkafka(cluster, to)
    holdBatch(await connect(former), 'test', 200_000)
    await cluster.sleep(100)
    const startMs = cluster.now
    let answers = await pipelined(await connect(leader))
    assert.deepEqual(answers, REFUSED)
    while (answers[0] !== 0) answers = await pipelined(await connect(leader))
    assert.deepEqual(answers, [0, 0, 0])
    const tookMs = cluster.now - startMs
    assert.ok(tookMs >= 59_000 && tookMs < 62_000, `${tookMs} ms`)
  }))

test('a connection that has used acks=0 is not closed when a broker is behind', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await connectKafka(cluster, former), 'test')
    await cluster.sleep(100)
    const client = await librdkafka(cluster, leader)
    client.socket.write([requestFrame(PRODUCE, 9, { ...request(0), acks: 0 }, 9, 'test')])
    assert.deepEqual(await pipelined(client), [0, 0, 0])
  }))

test('drains that cover moves of different ages do not wait for each other', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const leaders = await afterRotation(cluster, [0, 0, 0, 1, 1, 1])
    const hosts = cluster.brokers.map(({ client }) => client.host)
    const host = first(hosts.filter((each) => leaders.every((leader) => leader.host !== each)))
    const former = await connectTo(cluster, host)
    const leader = await connectKafka(cluster, leaders[0])
    const partitionData = [0, 1].map((index) => ({ index, records: [batchAt([1])] }))
    void former.call(PRODUCE, { ...request(0), topicData: [{ name: 't', partitionData }] })
    const before = put(leader, 0)
    void leader.call(METADATA, TOPIC)
    const tookMs = await timeOf(cluster, [before, put(leader, 0)])
    assert.ok(tookMs < 3000, `${tookMs} ms`)
  }))

test('the drains of requests that wait behind each other share one limit', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const [leader, former] = await afterRotation(cluster)
    holdBatch(await connectKafka(cluster, former), 'test')
    await cluster.sleep(100)
    const client = await connectKafka(cluster, leader)
    const before = put(client, 0, 6000)
    void client.call(METADATA, TOPIC)
    const tookMs = await timeOf(cluster, [before, put(client, 1, 6000)])
    assert.ok(tookMs < 6000, `${tookMs} ms`)
  }))
