// Fetch sessions (KIP-227), and the partitions that a connection without one keeps between fetches.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../../src/base/prng.ts'
import { Cursor } from '../../../../src/broker/read/cursor.ts'
import { FETCH } from '../../../../src/wire/kafka/messages/fetch.ts'
import { addUser, REQUIRED, topicGrant } from '../../../support/access.ts'
import { limitsWith, poolsInUse } from '../../../support/broker/memory.ts'
import {
  batchAt,
  batchOfSize,
  locate,
  send,
  splitOrMerge,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { allVia, errorName, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import { seedCount } from '../../../support/seed-count.ts'
import { KAFKA_CLUSTER, kafkaListener, unsecured } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { connectAs } from '../../auth/kafka-support.ts'
import { Consumer, connectWithTopic, type Options, write } from './session-consumer.ts'
import { assertErrorIn } from './support.ts'

const SETTINGS = { kafka: kafkaListener(0), metadataShards: 1 }
const ONE_BROKER = unsecured(1, SETTINGS)
const KIB = 1024

test('a session returns only the partitions that have changed, as soon as one has', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const producer = await connectWithTopic(cluster)
    const consumer = new Consumer(await connectKafka(cluster), 3)
    assert.deepEqual(await consumer.fetch(), { 0: [], 1: [], 2: [] })
    assert.deepEqual(await consumer.fetch({ maxWaitMs: 100 }), {})
    const startMs = cluster.now
    void cluster.sleep(100).then(() => write(producer, 1, 7))
    assert.deepEqual(await consumer.fetch({ maxWaitMs: 5000 }), { 1: [7] })
    assert.ok(cluster.now - startMs < 500)
    assert.deepEqual(await consumer.fetch(), { 1: [7] }, 'the client has not raised its offset')
    consumer.offsets.set(1, 1).delete(2)
    await write(producer, 2, 8)
    assert.deepEqual(await consumer.fetch(), {})
    consumer.offsets.set(2, 0)
    assert.deepEqual(await consumer.fetch(), { 2: [8] })
  }))

test('records in several idle partitions add up to the minimum size', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const producer = await connectWithTopic(cluster)
    const consumer = new Consumer(await connectKafka(cluster), 3)
    await consumer.fetch()
    const startMs = cluster.now
    const fetched = consumer.fetch({ minBytes: 2 * batchAt([1]).length, maxWaitMs: 5000 })
    for (const partition of [2, 0])
      await cluster.sleep(100).then(() => write(producer, partition, 1))
    assert.deepEqual(await fetched, { 0: [1], 2: [1] })
    assert.ok(cluster.now - startMs < 1000)
  }))

test('a request that does not fit its session gets the error that Kafka gives', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const client = await connectWithTopic(cluster)
    const consumer = new Consumer(client, 3)
    await consumer.fetch()
    const errorOf = async (via: RawClient, request: Options, version = 12) =>
      errorName((await via.call(FETCH, request, version)).errorCode)
    const next = { sessionId: consumer.id, sessionEpoch: 1 }
    assert.equal(await errorOf(await connectKafka(cluster), next), 'FETCH_SESSION_ID_NOT_FOUND')
    assert.equal(await errorOf(client, { ...next, sessionEpoch: 2 }), 'INVALID_FETCH_SESSION_EPOCH')
    assert.equal(await errorOf(client, next, 13), 'FETCH_SESSION_TOPIC_ID_ERROR')
    assert.deepEqual(await consumer.fetch(), {})
    assert.equal(await errorOf(client, { ...next, sessionEpoch: -1 }), 'NONE')
    assert.equal(await consumer.fetch(), 'FETCH_SESSION_ID_NOT_FOUND')
  }))

for (const usesSession of [true, false]) {
  const how = usesSession ? 'with a session' : 'without a session'

  test(`a fetch ${how} does not read idle partitions`, (t) =>
    simulate(ONE_BROKER, async (cluster) => {
      const producer = await connectWithTopic(cluster, { partitions: 500 })
      const consumer = new Consumer(await connectKafka(cluster), 500, usesSession)
      await consumer.fetch()
      await write(producer, 9, 1)
      const next = t.mock.method(Cursor.prototype, 'next')
      const { listed } = await consumer.call()
      assert.equal(listed.length, usesSession ? 1 : 500)
      assert.deepEqual(
        next.mock.calls.map((call) => (call.this as Cursor).partition),
        [9],
      )
    }))

  test(`a consumer ${how} gets each record from its offset on through splits, rolls and seeks`, async () => {
    for (let seed = 1; seed <= seedCount(200, 2); seed++) {
      await simulate(ONE_BROKER, async (cluster) => {
        const random = prng(seed)
        const producer = await connectWithTopic(cluster, { partitions: 4, segmentEntries: 9 })
        const consumer = new Consumer(await connectKafka(cluster), 4, usesSession)
        const written: number[][] = [[], [], [], []]
        for (let step = 1; step <= 120; step++) {
          const partition = random.below(4)
          const log = written[partition] as number[]
          const action = random.below(20)
          if (action < 10) await write(producer, partition, log[log.push(step) - 1] as number)
          else if (action === 10) await splitOrMerge(cluster)
          else if (action === 11 && consumer.offsets.size > 1) consumer.offsets.delete(partition)
          else if (action < 14) consumer.offsets.set(partition, random.below(log.length + 1))
          if (random.below(2) === 0) continue
          const { error, listed } = await consumer.call()
          assert.equal(error, 'NONE')
          for (const [index, offset] of consumer.offsets) {
            const where = `seed ${seed}, step ${step}, partition ${index}`
            const all = written[index] as number[]
            const response = listed.find(({ partitionIndex }) => partitionIndex === index)
            const got = response === undefined ? [] : timestampsIn(response)
            assert.equal(got.length > 0, offset < all.length, where)
            assert.deepEqual(got, all.slice(offset, offset + got.length), where)
            if (response !== undefined || !usesSession)
              assert.deepEqual(
                [response?.errorCode, response?.highWatermark],
                [0, all.length],
                where,
              )
            consumer.offsets.set(index, offset + (random.below(4) > 0 ? got.length : 0))
          }
        }
      })
    }
  })
}

test('an idle partition reports a new log start offset, and the deletion of its topic', () =>
  simulate(ONE_BROKER, async (cluster) => {
    await write(await connectWithTopic(cluster), 0, 1)
    const consumer = new Consumer(await connectKafka(cluster), 1)
    consumer.offsets.set(0, 1)
    await consumer.fetch()
    await cluster.admin.deleteRecords('t', 1, { partitions: [0] })
    assert.deepEqual(
      (await consumer.call()).listed.map((each) => each.logStartOffset),
      [1],
    )
    await cluster.admin.deleteTopic('t')
    assert.deepEqual(await consumer.fetch(), { 0: 'UNKNOWN_TOPIC_OR_PARTITION' })
  }))

test('an idle partition reports its move', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, node, epoch } = await withTopic(cluster)
    const consumer = new Consumer(await leader.identifyAs('kgo'), 1)
    consumer.leaderEpoch = epoch
    await consumer.fetch()
    const [range] = (await cluster.admin.describeTopic('t')).ranges
    const { nodeId } = cluster.broker(cluster.indexOf(range?.segments.at(-1)?.replicas[0]))
    await cluster.admin.setBrokerRole(nodeId, 'draining')
    await cluster.until('the move', async () => (await locate(cluster)).node.host !== node.host)
    await cluster.sleep(500)
    assert.deepEqual(await consumer.fetch(), { 0: 'NOT_LEADER_OR_FOLLOWER' })
  }))

test('a read_committed session gets the records of an idle partition when their transaction ends', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const producer = await connectWithTopic(cluster)
    const consumer = new Consumer(await connectKafka(cluster), 1)
    const offsets = async (maxWaitMs: number) =>
      (await consumer.call({ isolationLevel: 1, maxWaitMs })).listed.map((each) => [
        each.highWatermark,
        each.lastStableOffset,
        (each.records?.length ?? 0) > 0,
      ])
    await offsets(0)
    const transaction = await RawTransaction.start(allVia(producer, 't', cluster.sleep), 'id')
    assert.equal(await transaction.produce(12), 'NONE')
    assert.deepEqual(await offsets(100), [[1, 0, false]])
    const waiting = offsets(5000)
    assert.equal(await transaction.end('commit', 5), 'NONE')
    assert.deepEqual(await waiting, [[2, 2, true]])
  }))

test('a revoked grant ends the wait of a session whose partitions are all idle', () =>
  simulate(KAFKA_CLUSTER, { auth: REQUIRED }, async (cluster) => {
    await addUser(cluster, 'ann', topicGrant('consume', 't'))
    await connectWithTopic(cluster, { replicationFactor: 3 })
    const consumer = new Consumer(await connectAs(cluster, 'ann', cluster.broker().client.host), 2)
    assert.deepEqual(await consumer.fetch(), { 0: [], 1: [] })
    const startMs = cluster.now
    const waiting = consumer.fetch({ maxWaitMs: 20_000 })
    await cluster.access.revoke('ann', [topicGrant('consume', 't')])
    const denied = 'TOPIC_AUTHORIZATION_FAILED'
    assert.deepEqual(await waiting, { 0: denied, 1: denied })
    assert.ok(cluster.now - startMs < 3000)
  }))

test('a client gets no session without memory for it, and an unused or closed one is released', () =>
  simulate(
    unsecured(1, { ...SETTINGS, memory: limitsWith({ streams: 100 * KIB }) }),
    async (cluster) => {
      const producer = await connectWithTopic(cluster, { partitions: 30 })
      const early = new Consumer(await connectKafka(cluster), 30)
      const lateClient = await connectKafka(cluster)
      const late = new Consumer(lateClient, 30)
      await early.fetch()
      await write(producer, 29, 1)
      assert.deepEqual((await late.call()).listed.flatMap(timestampsIn), [1])
      assert.deepEqual([early.id > 0, late.id], [true, 0])
      await cluster.sleep(125_000)
      assert.equal(await early.fetch(), 'FETCH_SESSION_ID_NOT_FOUND')
      await late.fetch()
      assert.ok(late.id > 0)
      lateClient.socket.destroy()
      await cluster.sleep(100)
      assert.deepEqual(poolsInUse(cluster.broker().memory), [])
    },
  ))

test('a revoked grant ends the wait of a fetch whose partition is full', (t) =>
  simulate(ONE_BROKER, { auth: REQUIRED }, async (cluster) => {
    await addUser(cluster, 'ann', topicGrant('consume', 't'), topicGrant('produce', 't'))
    await connectWithTopic(cluster)
    const client = await connectAs(cluster, 'ann', cluster.broker().client.host)
    for (let i = 0; i < 3; i++) assertErrorIn(await send(client, batchOfSize(500 * KIB)), 'NONE')
    const waiting = new Consumer(client, 1).fetch({ minBytes: 2 ** 21, maxWaitMs: 20_000 })
    await cluster.sleep(500)
    // The failure ends a loop of reads, which would never let the simulated clock advance.
    const reads = t.mock.method(Cursor.prototype, 'highWatermark')
    reads.mock.mockImplementationOnce(() => assert.fail(), 100)
    await cluster.access.revoke('ann', [topicGrant('consume', 't')])
    assert.deepEqual(await waiting, { 0: 'TOPIC_AUTHORIZATION_FAILED' })
    assert.ok(reads.mock.callCount() < 10, 'the fetch reads in a loop')
  }))

test('topic names count towards the memory of a session, which bounds its responses', () =>
  simulate(
    unsecured(1, { ...SETTINGS, memory: limitsWith({ streams: 1024 * KIB }) }),
    async (cluster) => {
      const client = await connectWithTopic(cluster)
      const consumer = new Consumer(client, 1)
      await consumer.fetch()
      const nameOf = (i: number): string => String(i).padEnd(10 * KIB, '€')
      const adding = (i: number) => ({ topics: [{ topic: nameOf(i), partitions: [{}] }] })
      for (let i = 1; i <= 30; i++) {
        const forgottenTopicsData = [{ topic: nameOf(i - 1), partitions: [0] }]
        assert.equal((await consumer.call({ ...adding(i), forgottenTopicsData })).error, 'NONE')
      }
      for (let i = 31; consumer.id !== 0; i++) {
        const { error, listed } = await consumer.call(adding(i))
        assert.ok(listed.length * 30 * KIB < 256 * KIB, `a response has ${listed.length} names`)
        assert.equal(error, consumer.id === 0 ? 'FETCH_SESSION_ID_NOT_FOUND' : 'NONE')
      }
      assert.deepEqual(poolsInUse(cluster.broker().memory), [])
      assert.deepEqual(await consumer.fetch(), { 0: [] })
      assert.ok(consumer.id > 0)
    },
  ))
