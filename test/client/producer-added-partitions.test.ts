// A send to a partition that the producer does not know yet, while no broker answers.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FakePartition } from './support/fake-log.ts'
import { type World, world } from './support/world.ts'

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

test('sends to an added partition wait for the brokers, and keep their order', async () => {
  const { w, sent } = await sendDuringOutage(5000)
  assert.deepEqual(await w.until(sent), [0, 1, 2])
  await w.until(w.client.close())
})

test('they time out instead of reporting that the partition does not exist', async () => {
  const { w, sent } = await sendDuringOutage(60_000)
  await assert.rejects(w.until(sent), {
    retriable: true,
    message: /looking up topic 't' timed out/,
  })
  assert.ok(w.clock.monotonic() >= 10_000 && w.clock.monotonic() < 12_000)
  await w.until(w.client.close())
})
