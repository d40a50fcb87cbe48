// eastguard_delivery_latency_seconds on three brokers, in virtual time.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { brokerHost } from '../../../src/sim/settings.ts'
import { fetch } from '../../../src/wire/native/fetch.ts'
import { poll, timestampsIn } from '../../support/kafka/partition.ts'
import { driven } from '../../support/virtual-time.ts'
import { SecuredCluster } from '../auth/support.ts'
import { RawClient } from '../listeners/kafka/client.ts'

const KAFKA = { port: 9092, advertisePort: 0, requestBytesMax: 2 ** 20, autoCreateTopics: false }
/** Covers the simulated network and disk. */
const SLACK_MS = 20

interface Rig {
  readonly cluster: SecuredCluster
  /** The index of the broker that leads the partition. */
  readonly leader: () => Promise<number>
  readonly kafka: (broker: number) => Promise<RawClient>
  /** Writes one batch, whose timestamp is far in the past. */
  readonly write: () => Promise<unknown>
  /** Checks the batches that were timed since the last call. */
  readonly timed: (...expectedMs: number[]) => Promise<void>
}

function withRig(t: TestContext, run: (rig: Rig) => Promise<void>): Promise<void> {
  const cluster = new SecuredCluster()
  const { mock } = t.mock.method(cluster.world, 'process')
  const total = async (part: string): Promise<number> => {
    const texts = await Promise.all(
      mock.calls.map(async (call) => call.result?.ports.metrics.render()),
    )
    const values = texts.join().matchAll(new RegExp(`delivery_latency_seconds_${part} (.*)`, 'g'))
    return [...values].reduce((sum, [, value]) => sum + Number(value), 0)
  }
  return driven(cluster.world.clock, async () => {
    await Promise.all(
      [0, 1, 2].map((i) =>
        cluster.start(i, undefined, { kafka: { ...KAFKA, advertiseHost: brokerHost(i) } }),
      ),
    )
    await cluster.pause(6000)
    const client = cluster.client()
    await client.admin().createTopic('t', { policy: { partitions: 2, replicationFactor: 3 } })
    const producer = client.producer()
    let before = { count: 0, ms: 0 }
    await run({
      cluster,
      async leader() {
        const { ranges } = await client.admin().describeTopic('t')
        const range = ranges.findLast(({ firstPartition }) => firstPartition === 0)
        const leader = range?.segments.at(-1)?.replicas[0]
        return cluster.brokers.findIndex(({ nodeId }) => nodeId === leader)
      },
      async kafka(broker) {
        const address = { host: brokerHost(broker), port: KAFKA.port }
        const socket = await cluster.ports().streams.connect(address, { timeoutMs: 1000 })
        return new RawClient(socket).identifyAs('apache-kafka-java')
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

test('a Kafka fetch is timed from the append of each batch, also once the consumer is behind', (t) =>
  withRig(t, async ({ cluster, kafka, leader, timed, write }) => {
    const consumer = await kafka(await leader())
    const waiting = poll(consumer, 0, { maxWaitMs: 10_000 })
    await cluster.pause(3000)
    await write()
    assert.deepEqual(timestampsIn(await waiting), [1])
    await timed(0)

    const gathering = poll(consumer, 1, { maxWaitMs: 1000, minBytes: 10_000 })
    await cluster.pause(700 - SLACK_MS / 2)
    await write()
    await gathering
    await timed(300)

    for (const pauseMs of [400, 200, 100]) await write().then(() => cluster.pause(pauseMs))
    await poll(consumer, 2, { maxBytes: 1 })
    await timed(700)
    await cluster.pause(1000)
    await poll(consumer, 3)
    await timed(1300, 1100)
  }))

test('a replay is not timed until it has reached the end, even where its connection followed the log', (t) =>
  withRig(t, async ({ cluster, kafka, leader, timed, write }) => {
    const [seeking, fresh] = [await kafka(await leader()), await kafka(await leader())]
    await write()
    await poll(seeking, 1)
    await write()
    await write()
    await cluster.pause(60_000)
    for (const consumer of [seeking, fresh])
      for (const offset of [0, 1, 2])
        assert.equal(timestampsIn(await poll(consumer, offset, { maxBytes: 1 })).length, 1)
    for await (const _ of cluster.client().consumer({ topic: 't', stopAtEnd: true }));
    await timed()
    await write()
    await cluster.pause(200)
    for (const consumer of [seeking, fresh]) await poll(consumer, 3)
    await timed(200, 200)
  }))

test('a native fetch is timed on the leader and on followers, whatever their wall clocks say', (t) =>
  withRig(t, async ({ cluster, timed, write }) => {
    const { topicId } = await cluster.client().admin().describeTopic('t')
    for (const broker of [0, 1, 2]) {
      const connection = cluster.connection(undefined, broker)
      const partitions = [{ topicId, partition: 0, offset: broker, maxBytes: 1000 }]
      const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1000, partitions }
      await connection.request(fetch, request, 5000)
      await write()
      cluster.firstClock.wallShiftMs += 3_600_000
      await cluster.pause(600)
      await connection.request(fetch, request, 5000)
      await timed(600)
    }
  }))

test("the SDK's stream is timed through a transaction, a split and a fail-over", (t) =>
  withRig(t, async ({ cluster, leader, timed, write }) => {
    const client = cluster.client()
    const records = client.consumer({ topic: 't', from: 'earliest' })[Symbol.asyncIterator]()
    const deliver = async (send: () => Promise<unknown>): Promise<void> => {
      const next = records.next()
      await cluster.pause(20_000)
      await Promise.all([send(), next])
      await cluster.pause(1000)
    }
    await deliver(write)
    await timed(0)
    await deliver(() =>
      client.producer({ transactionalId: 'x' }).transaction(async (transaction) => {
        await transaction.send({ topic: 't', partition: 0, value: 'v' })
        await cluster.pause(2000)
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
