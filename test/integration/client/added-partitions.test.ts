// Using a partition that the client does not know yet, while brokers are unreachable.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { clientOf } from '../../support/access.ts'
import { FakePartition } from '../../support/client/fake-log.ts'
import { type World, world } from '../../support/client/world.ts'
import { scanText, TOPIC, withChangelog } from '../broker/compaction/support.ts'
import { cutOff } from '../links.ts'

async function sendDuringOutage(outageMs: number): Promise<{ w: World; sent: Promise<unknown> }> {
  const w = await world(1, { requestTimeoutMs: 1000 })
  const topic = w.broker.create('t', 1)
  const producer = w.client.producer({ deliveryTimeoutMs: 10_000 })
  await w.until(producer.send({ topic: 't', value: '', partition: 0 }))
  topic.policy = { ...topic.policy, partitions: 2 }
  topic.partitions.push(new FakePartition())
  w.broker.setDeaf(true)
  w.clock.after(outageMs, () => w.broker.setDeaf(false))
  const sends = [0, 1, 2].map(async (i) => {
    await w.sleep(700 * i)
    return (await producer.send({ topic: 't', value: '', partition: 1 })).offset
  })
  return { w, sent: Promise.all(sends) }
}

test('sends to an added partition wait out a broker outage and keep their order', async () => {
  const { w, sent } = await sendDuringOutage(5000)
  assert.deepEqual(await w.until(sent), [0, 1, 2])
  await w.until(w.client.close())
})

test('in a long outage, sends to an added partition time out with a retriable error', async () => {
  const { w, sent } = await sendDuringOutage(60_000)
  await assert.rejects(w.until(sent), {
    retriable: true,
    message: /looking up topic 't' timed out/,
  })
  assert.ok(w.clock.monotonic() >= 10_000 && w.clock.monotonic() < 12_000)
  await w.until(w.client.close())
})

test('a broker that is cut off cannot make the producer refuse an added partition [long]', () =>
  withChangelog({ partitions: 1, cleanupPolicy: 'delete' }, async (cluster) => {
    const producer = clientOf(cluster).producer()
    await producer.send({ topic: TOPIC, value: '', partition: 0 })
    cutOff(cluster, cluster.machine().host)
    await cluster.admin.addPartitions(TOPIC, 2, { timeoutMs: 30_000 })
    const sent = producer.send({ topic: TOPIC, value: '', partition: 1 })
    cluster.world.clock.after(5000, () => cluster.world.network.calm())
    assert.equal((await sent).partition, 1)
  }))

test('a broker that is cut off cannot make a consumer refuse an added partition', () =>
  withChangelog({ partitions: 1, cleanupPolicy: 'delete' }, async (cluster) => {
    const reader = clientOf(cluster)
    await scanText(reader)
    cutOff(cluster, cluster.machine().host)
    await cluster.admin.addPartitions(TOPIC, 2, { timeoutMs: 30_000 })
    cluster.world.clock.after(2000, () => cluster.world.network.calm())
    assert.deepEqual(await scanText(reader, { partitions: [1] }), [])
  }))
