// eastguard_delivery_latency_seconds on three brokers, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import { connectionOf } from '../../support/access.ts'
import { poll, timestampsIn } from '../../support/kafka/partition.ts'
import { connectKafka, RawClient } from '../../support/kafka/raw-client.ts'
import { kafkaListener, unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

/** Covers the simulated network and disk. */
const SLACK_MS = 20

interface Rig {
  readonly cluster: Cluster
  /** The index of the broker that leads the partition. */
  readonly leader: () => Promise<number>
  readonly kafka: (broker: number) => Promise<RawClient>
  /** Writes one batch, whose timestamp is far in the past. */
  readonly write: () => Promise<unknown>
  /** Checks the batches that were timed since the last call. */
  readonly timed: (...expectedMs: number[]) => Promise<void>
}

function withRig(run: (rig: Rig) => Promise<void>): Promise<void> {
  const settings = (broker: number) => ({
    kafka: kafkaListener(broker, { requestBytesMax: 2 ** 20 }),
  })
  return simulate(unsecured(3, settings), { warmUpMs: 6000 }, async (cluster) => {
    const total = async (part: string): Promise<number> => {
      const texts = await Promise.all(cluster.machines.map(({ metrics }) => metrics.render()))
      const values = texts.join().matchAll(new RegExp(`delivery_latency_seconds_${part} (.*)`, 'g'))
      return [...values].reduce((sum, [, value]) => sum + Number(value), 0)
    }
    const client = cluster.connect()
    await client.admin().createTopic('t', { policy: { partitions: 2, replicationFactor: 3 } })
    const producer = client.producer()
    let before = { count: 0, ms: 0 }
    await run({
      cluster,
      async leader() {
        const { ranges } = await client.admin().describeTopic('t')
        const range = ranges.findLast(({ firstPartition }) => firstPartition === 0)
        const leader = range?.segments.at(-1)?.replicas[0]
        return cluster.indexOf(leader)
      },
      async kafka(broker) {
        return (await connectKafka(cluster, cluster.broker(broker).kafka)).identifyAs(
          'apache-kafka-java',
        )
      },
      write: () => producer.send({ topic: 't', partition: 0, value: 'v', timestamp: 1 }),
      async timed(...expectedMs) {
        const now = { count: await total('count'), ms: 1000 * (await total('sum')) }
        assert.equal(now.count - before.count, expectedMs.length)
        const excess = now.ms - before.ms - expectedMs.reduce((sum, ms) => sum + ms, 0)
        assert.ok(excess >= 0 && excess <= SLACK_MS * expectedMs.length, `${excess} ms too many`)
        before = now
      },
    })
  })
}

test('a Kafka fetch is timed from the append of each batch, also once the consumer is behind [long]', () =>
  withRig(async ({ cluster, kafka, leader, timed, write }) => {
    const consumer = await kafka(await leader())
    const waiting = poll(consumer, 0, { maxWaitMs: 10_000 })
    await cluster.sleep(3000)
    await write()
    assert.deepEqual(timestampsIn(await waiting), [1])
    await timed(0)

    const gathering = poll(consumer, 1, { maxWaitMs: 1000, minBytes: 10_000 })
    await cluster.sleep(700 - SLACK_MS / 2)
    await write()
    await gathering
    await timed(300)

    for (const pauseMs of [400, 200, 100]) await write().then(() => cluster.sleep(pauseMs))
    await poll(consumer, 2, { maxBytes: 1 })
    await timed(700)
    await cluster.sleep(1000)
    await poll(consumer, 3)
    await timed(1300, 1100)
  }))

test('a replay is not timed until it has reached the end, even where its connection followed the log [long]', () =>
  withRig(async ({ cluster, kafka, leader, timed, write }) => {
    const [seeking, fresh] = [await kafka(await leader()), await kafka(await leader())]
    await write()
    await poll(seeking, 1)
    await write()
    await write()
    await cluster.sleep(60_000)
    for (const consumer of [seeking, fresh])
      for (const offset of [0, 1, 2])
        assert.equal(timestampsIn(await poll(consumer, offset, { maxBytes: 1 })).length, 1)
    for await (const _ of cluster.connect().consumer({ topic: 't', stopAtEnd: true }));
    await timed()
    await write()
    await cluster.sleep(200)
    for (const consumer of [seeking, fresh]) await poll(consumer, 3)
    await timed(200, 200)
  }))

test('a native fetch is timed on the leader and on followers, whatever their wall clocks say', () =>
  withRig(async ({ cluster, timed, write }) => {
    const { topicId } = await cluster.connect().admin().describeTopic('t')
    for (const broker of [0, 1, 2]) {
      const connection = connectionOf(cluster, undefined, broker)
      const partitions = [{ topicId, partition: 0, offset: broker, maxBytes: 1000 }]
      const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1000, partitions }
      await connection.request(fetch, request, 5000)
      await write()
      cluster.machine().clock.wallShiftMs += 3_600_000
      await cluster.sleep(600)
      await connection.request(fetch, request, 5000)
      await timed(600)
    }
  }))

test("the SDK's stream is timed through a transaction, a split and a fail-over [long]", () =>
  withRig(async ({ cluster, leader, timed, write }) => {
    const client = cluster.connect()
    const records = client.consumer({ topic: 't', from: 'earliest' })[Symbol.asyncIterator]()
    const deliver = async (send: () => Promise<unknown>): Promise<void> => {
      const next = records.next()
      await cluster.sleep(20_000)
      await Promise.all([send(), next])
      await cluster.sleep(1000)
    }
    await deliver(write)
    await timed(0)
    await deliver(() =>
      client.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
        await transaction.send({ topic: 't', partition: 0, value: 'v' })
        await cluster.sleep(2000)
      }),
    )
    await timed(2000)
    await client.admin().splitRange('t', 0)
    await deliver(write)
    await timed(0)
    cluster.kill(await leader())
    await deliver(write)
    await timed(0)
  }))
