// What happens to a topic while a stream and a Kafka fetch wait in the read delay.

import assert from 'node:assert/strict'
import { type TestContext, test } from 'node:test'
import { ReadPacer } from '../../../../src/broker/read/read-delay.ts'
import { MIB, type TopicPolicy } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { addUser, REQUIRED, topicGrant } from '../../../support/access.ts'
import { numbers } from '../../../support/groups/records.ts'
import { first, poll, timestampsIn } from '../../../support/kafka/partition.ts'
import { connectKafka, type RawClient } from '../../../support/kafka/raw-client.ts'
import { errorName } from '../../../support/kafka/raw-transaction.ts'
import { repeating } from '../../../support/repeating.ts'
import { setDiskFull, WITH_RESERVE } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { scram } from '../../auth/kafka-support.ts'
import { withListeners } from '../../object-storage/read-support.ts'

/** The highest value of `read_delay_ms_max`. */
const LIMIT_MS = 1000
const SHORTEST_DELAY_MS = 750
const GRANT = topicGrant('consume', 't')

/** One saturated broker with logins, an object store and the topic `t`. */
function whileBusy(
  policy: Partial<TopicPolicy>,
  body: (c: Cluster) => Promise<void>,
): Promise<void> {
  const settings = {
    ...WITH_RESERVE,
    readDelayMsMax: LIMIT_MS,
    retentionCheckMs: 50,
    connectionsMax: 1000,
    defaultReplicationFactor: 1,
  }
  return simulate(
    withListeners(1, settings, REQUIRED),
    {
      ports: ({ metrics, clock }) => ({
        metrics: { ...metrics, eventLoopBusyMs: () => clock.monotonic() },
      }),
    },
    async (c) => {
      await c.admin.createTopic('t', { policy: { partitions: 1, ...policy } })
      await c.admin.createTopic('other', { policy: { partitions: 1 } })
      const producer = c.client.producer()
      const stop = repeating(() =>
        producer.send({ topic: 'other', value: 'v' }).then(() => c.sleep(50)),
      )
      await c.sleep(5000)
      await body(c)
      await stop()
    },
  )
}

/** Records have one key, and are told apart by their timestamps. */
async function write(c: Cluster, timestamp: number, bytes = 1): Promise<void> {
  await using producer = c.client.producer({ codec: 'none' })
  await producer.send({ topic: 't', key: 'k', value: 'v'.repeat(bytes), timestamp })
}

async function kafkaAs(c: Cluster, user: string): Promise<RawClient> {
  const client = await (await connectKafka(c)).identifyAs('apache-kafka-java')
  assert.equal(await scram(client, user), 0)
  return client
}

/**
 * Both readers get the record 1. Then the record 2 is written and `event` runs, all within their delay.
 * Returns what the stream and the fetch yield next: a record or an error.
 */
async function nextAfter(
  t: TestContext,
  c: Cluster,
  event: () => Promise<unknown>,
): Promise<unknown[]> {
  const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
  const reader = await addUser(c, 'reader', GRANT)
  const kafka = await kafkaAs(c, 'reader')
  const stream = reader.consumer({ topic: 't', from: 'earliest' })[Symbol.asyncIterator]()
  const fetch = (offset: number) =>
    poll(kafka, offset, { maxWaitMs: 5000 }).then(
      (fetched) => timestampsIn(fetched)[0] ?? errorName(fetched.errorCode),
    )
  const next = (offset: number) =>
    Promise.all([
      stream.next().then(
        ({ value }) => value.timestamp,
        ({ code }) => code,
      ),
      fetch(offset),
    ])
  const prompt = next(0)
  await c.sleep(500)
  const startMs = c.now
  await write(c, 1)
  assert.deepEqual(await prompt, [1, 1])
  const delayed = next(1)
  await write(c, 2)
  assert.equal(mock.callCount(), 2)
  await event()
  assert.ok(c.now - startMs < SHORTEST_DELAY_MS, `the event took ${c.now - startMs} ms`)
  return await delayed
}

async function untilRemovedBefore(c: Cluster, offset: number): Promise<void> {
  while (first(await c.admin.listOffsets('t', 'earliest')).offset < offset) await c.sleep(10)
}

test('delayed readers are told when retention has removed their next record', (t) =>
  whileBusy({ retentionBytes: MIB, segmentEntries: 1 }, async (c) => {
    const next = await nextAfter(t, c, async () => {
      for (const timestamp of [3, 4, 5]) await write(c, timestamp, MIB / 2)
      await untilRemovedBefore(c, 2)
    })
    assert.deepEqual(next, ['OFFSET_OUT_OF_RANGE', 'OFFSET_OUT_OF_RANGE'])
  }))

test('delayed readers go on when the records behind them are deleted', (t) =>
  whileBusy({ segmentEntries: 1 }, async (c) => {
    const trim = () => c.admin.deleteRecords('t', 1).then(() => untilRemovedBefore(c, 1))
    assert.deepEqual(await nextAfter(t, c, trim), [2, 2])
  }))

test("delayed readers get a key's last value when compaction has removed their next record", (t) =>
  whileBusy({ cleanupPolicy: 'compact' }, async (c) => {
    const compact = () => write(c, 3).then(() => c.admin.compactTopic('t'))
    assert.deepEqual(await nextAfter(t, c, compact), [3, 3])
  }))

test('delayed readers get an acknowledged record from a full disk', (t) =>
  whileBusy({}, async (c) => {
    const { host } = c.machine()
    assert.deepEqual(await nextAfter(t, c, async () => setDiskFull(c, host, true)), [2, 2])
    setDiskFull(c, host, false)
  }))

test('delayed readers get no record after their grant is revoked', (t) =>
  whileBusy({}, async (c) => {
    const next = await nextAfter(t, c, () => c.access.revoke('reader', [GRANT]))
    assert.deepEqual(next, ['NOT_AUTHORIZED', 'TOPIC_AUTHORIZATION_FAILED'])
  }))

test('a delayed group resumes at its commit in a restored topic', (t) =>
  whileBusy({}, async (c) => {
    const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
    const read: number[] = []
    const writeAndRead = async (from: number): Promise<void> => {
      const consumer = c.client.consumer({ group: 'g', topics: ['t'], from: 'earliest' })
      const running = consumer.run({
        eachRecord: async ({ timestamp }) => void read.push(timestamp),
      })
      await write(c, from)
      await c.until(() => read.includes(from))
      mock.resetCalls()
      await write(c, from + 1)
      await c.until(() => read.includes(from + 1))
      // The member leaves while this record waits.
      await write(c, from + 2)
      await consumer.close()
      await running
      assert.equal(mock.callCount(), 2)
      assert.deepEqual(read, numbers(from + 2))
    }
    await writeAndRead(0)
    await c.admin.backup()
    await c.admin.deleteTopic('t')
    assert.deepEqual((await c.admin.restore({ topic: 't' })).warnings, [])
    await writeAndRead(3)
  }))

test('800 delayed fetches return at different times within the limit [long]', () =>
  whileBusy({}, async (c) => {
    const clients: RawClient[] = []
    for (const _ of numbers(800)) clients.push(await kafkaAs(c, 'admin'))
    await write(c, 1)
    await Promise.all(clients.map((client) => poll(client, 0)))
    const startMs = c.now
    await write(c, 2)
    const times = await Promise.all(
      clients.map(async (client) => {
        assert.deepEqual(timestampsIn(await poll(client, 1, { maxWaitMs: 5000 })), [2])
        return Math.round(c.now - startMs)
      }),
    )
    assert.ok(Math.min(...times) > LIMIT_MS / 2 && Math.max(...times) < LIMIT_MS + 20)
    assert.ok(new Set(times).size > 200)
  }))

test('readers of 300 segments are delayed only once they have reached the end [long]', (t) =>
  whileBusy({ segmentEntries: 1 }, async (c) => {
    const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
    for (const timestamp of numbers(300)) await write(c, timestamp)
    const kafka = await kafkaAs(c, 'admin')
    const fetched: number[] = []
    const streamed: number[] = []
    const fetch = async () =>
      fetched.push(...timestampsIn(await poll(kafka, fetched.length, { maxWaitMs: 5000 })))
    for await (const { timestamp } of c.client.consumer({ topic: 't', from: 'earliest' })) {
      if (streamed.push(timestamp) === 301) break
      if (streamed.length < 300) continue
      assert.equal(mock.callCount(), 0)
      await write(c, 300)
    }
    while (fetched.length < 301) await fetch()
    assert.equal(mock.callCount(), 1)
    await Promise.all([fetch(), c.sleep(10).then(() => write(c, 301))])
    assert.deepEqual([streamed, fetched, mock.callCount()], [numbers(301), numbers(302), 2])
  }))
