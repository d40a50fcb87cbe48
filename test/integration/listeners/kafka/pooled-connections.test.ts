// A producer that spreads a partition's batches over a pool of connections, as kafka-go does, waits
// once for a move and keeps its order. Other processes with its client id keep their own protection.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { brokerHost } from '../../../../src/sim/settings.ts'
import { requestFrame } from '../../../../src/sim/workloads/kafka-client.ts'
import { PRODUCE } from '../../../../src/wire/kafka/messages/produce.ts'
import { addUser, REQUIRED, topicGrant } from '../../../support/access.ts'
import {
  batchAt,
  poll,
  produceRequest,
  send,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER, KAFKA_PORT, SECURED_CROWD } from '../../../support/setups.ts'
import { simulate, timed } from '../../../support/simulate.ts'
import { connectAs } from '../../auth/kafka-support.ts'
import { delayBrokerLinks } from '../../links.ts'
import { assertStored, PipeliningProducer } from './pipelining-producer.ts'
import { afterMove, assertError, connectTo, delayed, sendWithin } from './support.ts'

const ROTATING = { leaderRotation: 'round-robin', retentionMs: -1 } as const

function sendMs(cluster: Cluster, client: RawClient, timestamp: number = 1): Promise<number> {
  return timed(cluster, async () => assertError(await send(client, batchAt([timestamp])), 'NONE'))
}

test('after a split, one call of a pool is slow although it goes on writing to the former leader', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const partitions = Array.from({ length: 32 }, (_, partition) => partition)
    const { node } = await withTopic(cluster, { partitions: 32, ranges: 1 })
    const producer = new PipeliningProducer(cluster, { acks: -1, poolSize: 8 })
    const call = () =>
      timed(cluster, () => {
        for (const partition of partitions) producer.send(partition)
        return producer.flush()
      })
    await producer.refresh(node)
    for (let i = 0; i < 8; i++) await call()
    await cluster.admin.splitRange('t', 0)
    await call()
    await producer.refresh(node)
    assert.equal(producer.switches, 16)
    const tookMs: number[] = []
    for (let i = 0; i < 20; i++) tookMs.push(await call())
    assert.deepEqual(
      tookMs.flatMap((ms, i) => (ms > 40 ? i : [])),
      [0],
      String(tookMs),
    )
    await assertStored(cluster, producer)
  }))

test('a pool with acks=0 keeps its order while it is forwarded and while it waits for each move', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node } = await withTopic(cluster, { ...ROTATING, ranges: 1, segmentEntries: 400 })
    delayBrokerLinks(cluster, () => [1, 30])
    const producer = new PipeliningProducer(cluster, { acks: 0, poolSize: 5 })
    for (let step = 0; step < 1500; step++) {
      if (step % 150 === 0) await producer.refresh(node)
      for (const partition of [0, 1]) producer.send(partition)
      await cluster.sleep(10)
    }
    assert.ok(producer.switches >= 8, `${producer.switches} switches`)
    await assertStored(cluster, producer)
  }))

// No broker can tell the order of unread batches on two connections, so a stalled one gets only one.
test('a pool with acks=0 keeps its order while former and new leaders stall [long]', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { node } = await withTopic(cluster, { ...ROTATING, ranges: 1, segmentEntries: 400 })
    const producer = new PipeliningProducer(cluster, { acks: 0, poolSize: 5 })
    for (let step = 0; step < 1500; step++) {
      if (step % 150 === 0) await producer.refresh(node)
      const stalled = cluster.machines
        .filter(({ shards }) => shards === undefined)
        .map(({ host }) => host)
      for (const partition of [0, 1])
        if (!stalled.includes(producer.leaderOf(partition) ?? '')) producer.send(partition)
      if (step % 37 === 0) cluster.machine(step % 3).pause(100 + (step % 7) * 100, step % 2 === 0)
      await cluster.sleep(10)
    }
    assert.ok(producer.switches >= 8, `${producer.switches} switches`)
    await assertStored(cluster, producer)
  }))

test('a second process with the same host and client id keeps its order when it follows later', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, formerHost, leader, leaderHost } = await afterMove(cluster)
    assert.ok((await sendMs(cluster, leader, 1)) >= 500)
    const secondLeader = await connectTo(cluster, leaderHost)
    await send(former, batchAt([2]))
    await Promise.all([
      delayed(cluster, formerHost, 450, () => send(former, batchAt([3]))),
      send(secondLeader, batchAt([4])),
    ])
    assert.deepEqual(timestampsIn(await poll(leader, 1)), [1, 2, 3, 4])
  }))

test('a pool does not wait again for a process on another host that has its client id', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { formerHost, leader, leaderHost } = await afterMove(cluster)
    const ports = cluster.clientPorts('other-client')
    const [otherFormer, otherLeader] = await Promise.all(
      [formerHost, leaderHost].map((host) => connectKafka(cluster, { host, port: 9092 }, ports)),
    )
    assert.ok(otherFormer !== undefined && otherLeader !== undefined)
    assert.ok((await sendMs(cluster, leader)) >= 500)
    await send(otherFormer, batchAt([1]))
    assert.ok((await sendMs(cluster, await connectTo(cluster, leaderHost))) < 40)
    const waiting = sendMs(cluster, otherLeader)
    await cluster.sleep(50)
    assert.ok((await sendMs(cluster, leader)) < 40, 'it is not queued behind the other host')
    assert.ok((await waiting) >= 500, 'the other host has its own wait')
  }))

test('processes of a client without a pool do not wait behind each other', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, leaderHost } = await afterMove(cluster)
    const second = await connectTo(cluster, leaderHost)
    for (const client of [leader, second]) await client.identifyAs('confluent-kafka-python')
    await sendMs(cluster, leader)
    const waiting = sendMs(cluster, second)
    await cluster.sleep(50)
    assert.ok((await sendMs(cluster, leader)) < 40)
    assert.ok((await waiting) >= 500)
  }))

test('a connection that closes while the pool is forwarded fails none of the other batches', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, formerHost, leaderHost } = await afterMove(cluster)
    const closing = await connectTo(cluster, formerHost)
    cluster.kill(cluster.machines.findIndex(({ host }) => host === leaderHost))
    await cluster.sleep(200)
    void send(closing, batchAt([1])).catch(() => {})
    await cluster.sleep(20)
    const answer = send(former, batchAt([2]))
    await cluster.sleep(20)
    closing.socket.destroy()
    assertError(await answer, 'NONE')
  }))

test('a short time-out of one process fails no batch of another while the leader is down', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, formerHost, leader, leaderHost } = await afterMove(cluster)
    const impatient = await connectTo(cluster, formerHost)
    // The fail-over then waits for the lease.
    await leader.call(PRODUCE, { ...produceRequest(batchAt([0])), acks: 1 })
    await cluster.sleep(100)
    cluster.kill(cluster.machines.findIndex(({ host }) => host === leaderHost))
    await cluster.sleep(200)
    const short = sendWithin(impatient, batchAt([1]), 400)
    await cluster.sleep(20)
    assertError(await sendWithin(former, batchAt([2]), 30_000), 'NONE')
    assertError(await short, 'NOT_LEADER_OR_FOLLOWER')
  }))

test("a batch with acks=0 is not given up after its request's time-out", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { former, formerHost, leader, leaderHost } = await afterMove(cluster)
    cluster.world.network.change(formerHost, leaderHost, { latencyMs: [500, 500] })
    const request = { ...produceRequest(batchAt([1])), acks: 0, timeoutMs: 500 }
    for (let i = 0; i < 2; i++) former.socket.write([requestFrame(PRODUCE, 8, request)])
    await cluster.sleep(8000)
    assert.equal(former.isEnded, false)
    assert.deepEqual(timestampsIn(await poll(leader, 1)), [1, 1])
  }))

async function leaderHostOf({ admin, brokers }: Cluster): Promise<string> {
  const leader = (await admin.describeTopic('t')).ranges[0]?.segments.at(-1)?.replicas[0]
  return brokers.find(({ nodeId }) => nodeId === leader)?.client.host ?? assert.fail()
}

test('users with the same host and client id have separate pools and their own grants', () =>
  simulate(KAFKA_CLUSTER, { auth: REQUIRED }, async (cluster) => {
    for (const user of ['ann', 'bob']) await addUser(cluster, user, topicGrant('produce', 't'))
    await addUser(cluster, 'reader', topicGrant('consume', 't'))
    await cluster.admin.createTopic('t', {
      policy: { ...ROTATING, partitions: 1, replicationFactor: 3, segmentEntries: 2 },
    })
    await cluster.sleep(500)
    const former = await leaderHostOf(cluster)
    const annFormer = await connectAs(cluster, 'ann', former)
    const bobFormer = await connectAs(cluster, 'bob', former)
    await sendMs(cluster, annFormer, 1)
    await sendMs(cluster, bobFormer, 2)
    await cluster.sleep(1000)
    await cluster.admin.alterTopic('t', { segmentEntries: 100_000, leaderRotation: 'sticky' })
    const leader = await leaderHostOf(cluster)
    assert.notEqual(leader, former)

    const ann = await connectAs(cluster, 'ann', leader)
    assert.ok((await sendMs(cluster, ann, 3)) >= 500)
    await sendMs(cluster, bobFormer, 4)
    const annAgain = await connectAs(cluster, 'ann', leader)
    assert.ok((await sendMs(cluster, annAgain, 5)) < 40, "bob's batch causes no second wait")

    const bob = await connectAs(cluster, 'bob', leader)
    const readers = [
      await connectAs(cluster, 'reader', former),
      await connectAs(cluster, 'reader', leader),
    ]
    const late = delayed(cluster, former, 450, () => sendMs(cluster, bobFormer, 7))
    const waiting = sendMs(cluster, bob, 8)
    await cluster.sleep(50)
    assert.ok((await sendMs(cluster, ann, 6)) < 40, 'ann is not queued behind bob')
    for (const reader of readers)
      assertError(await send(reader, batchAt([0])), 'TOPIC_AUTHORIZATION_FAILED')
    assert.ok((await waiting) >= 500, "ann's wait does not count for bob")
    await late
    assert.deepEqual(timestampsIn(await poll(readers[1] ?? assert.fail(), 2)), [3, 4, 5, 6, 7, 8])
  }))

for (const [who, userOf] of [
  ['80 users', (i: number) => `user${i}`],
  ['80 processes of one user', () => 'user'],
] as const) {
  test(`the pools of ${who} on one host follow a split in turn, each with one slow call [long]`, () =>
    simulate(KAFKA_CLUSTER, SECURED_CROWD, async (cluster) => {
      const users = Array.from({ length: 80 }, (_, i) => userOf(i))
      for (const user of new Set(users)) await addUser(cluster, user, topicGrant('produce', 't'))
      await cluster.admin.createTopic('t', {
        policy: { partitions: users.length, ranges: 1, replicationFactor: 3 },
      })
      await cluster.sleep(1000)
      const seed = { host: brokerHost(0), port: KAFKA_PORT }
      const producers = users.map(
        (user) => new PipeliningProducer(cluster, { acks: -1, poolSize: 4, user }),
      )
      for (const producer of producers) await producer.refresh(seed)
      const former = producers[0]?.leaderOf(0)
      const split = cluster.sleep(1000).then(() => cluster.admin.splitRange('t', 0))
      const slowCalls = await Promise.all(
        producers.map(async (producer, partition) => {
          let slow = 0
          for (let round = 0; round < 40; round++) {
            if (round === 15 + (partition % 15)) await split.then(() => producer.refresh(seed))
            producer.send(partition)
            if ((await timed(cluster, () => producer.flush())) >= 400) slow++
            await cluster.sleep(100)
          }
          return slow
        }),
      )
      const switches = producers.map((producer, partition) =>
        Number(producer.leaderOf(partition) !== former),
      )
      assert.equal(switches.filter(Boolean).length, 40)
      assert.deepEqual(slowCalls, switches)
      await assertStored(cluster, ...producers)
    }))
}
