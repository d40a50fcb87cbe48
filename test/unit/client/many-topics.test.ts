// The requests and the work of a client that uses many topics or partitions.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { PartitionQueue } from '../../../src/client/producer/partition-queue.ts'
import { readAll } from '../../support/client/read.ts'
import { topicWorld, type World, world } from '../../support/client/world.ts'

function createTopics({ broker }: World, count: number): string[] {
  return Array.from({ length: count }, (_, i) => broker.create(`t${i}`, 1).name)
}

test('a producer looks up 1,500 topics with a few requests', async () => {
  const w = await world()
  const records = createTopics(w, 1500).map((topic) => ({ topic, value: 'x' }))
  await w.until(w.client.producer().sendBatch(records))
  assert.ok(w.broker.lookups <= 6, `${w.broker.lookups} topic lookups`)
  assert.ok(w.broker.clusterLookups <= 6, `${w.broker.clusterLookups} cluster lookups`)
})

test('consumers of different topics share their lookups', async () => {
  const w = await world()
  const reads = createTopics(w, 50).map((topic) =>
    w.client.consumer({ topic, stopAtEnd: true })[Symbol.asyncIterator]().next(),
  )
  await w.until(Promise.all(reads))
  assert.ok(w.broker.lookups <= 4, `${w.broker.lookups} topic lookups`)
})

test('a producer with 2,000 stalled topics polls about 1,000 a second [long]', async () => {
  const w = await world()
  const records = createTopics(w, 2000).map((topic) => ({ topic, value: 'x' }))
  const producer = w.client.producer()
  await w.until(producer.sendBatch(records))
  w.broker.fate = () => ({ kind: 'answer', delayMs: 4000 })
  const sent = producer.sendBatch(records)
  await w.pass(2000)
  const before = w.broker.topicsLookedUp
  await w.pass(1000)
  const lookedUp = w.broker.topicsLookedUp - before
  assert.ok(lookedUp >= 500 && lookedUp <= 1500, `${lookedUp} topics`)
  await w.until(sent)
})

test('a slow broker gets the next batch of lookups only after it has answered', async () => {
  const w = await world()
  const [first = '', ...topics] = createTopics(w, 1200)
  const producer = w.client.producer()
  await w.until(producer.send({ topic: first, value: 'x' }))
  w.broker.setDeaf(true)
  const sent = producer.sendBatch(topics.map((topic) => ({ topic, value: 'x' })))
  await w.pass(2000)
  w.broker.setDeaf(false)
  assert.equal(w.broker.topicsLookedUp, 1 + 500)
  await w.until(sent)
  assert.equal(w.broker.topicsLookedUp, 1200)
})

test('a lookup is not held up by others that fail', async () => {
  const w = await world()
  createTopics(w, 2)
  w.broker.withoutQuorum = 't0'
  const producer = w.client.producer()
  const blocked = producer.send({ topic: 't0', value: 'x' })
  const unknown = assert.rejects(producer.send({ topic: 'none', value: 'x' }), {
    code: 'UNKNOWN_TOPIC',
  })
  await w.until(Promise.all([producer.send({ topic: 't1', value: 'x' }), unknown]))
  assert.ok(w.clock.monotonic() < 1000)
  w.broker.withoutQuorum = undefined
  assert.equal((await w.until(blocked)).offset, 0)
})

test('closing the client fails the lookups that wait for their batch', async () => {
  const w = await world()
  const admin = w.client.admin()
  const calls = createTopics(w, 1500).map((topic) => admin.listOffsets(topic, 'latest'))
  const outcomes = Promise.allSettled(calls)
  await w.until(w.client.close())
  const codes = (await w.until(outcomes)).map((one) => one.status === 'rejected' && one.reason.code)
  assert.deepEqual(new Set(codes), new Set(['CLOSED']))
  assert.ok(w.clock.monotonic() < 100)
})

test('a flush and the deadline check do not visit idle topics', async (t) => {
  const w = await world()
  const producer = w.client.producer()
  await w.until(producer.sendBatch(createTopics(w, 200).map((topic) => ({ topic, value: 'x' }))))
  const closes = t.mock.method(PartitionQueue.prototype, 'closeBatch')
  const checks = t.mock.method(PartitionQueue.prototype, 'expire')
  w.broker.fate = () => ({ kind: 'answer', delayMs: 2500 })
  await w.until(Promise.all([producer.send({ topic: 't0', value: 'x' }), producer.flush()]))
  assert.deepEqual([closes.mock.callCount(), checks.mock.callCount()], [1, 2])
})

/** More than one request may list. The broker refuses larger requests. */
const PARTITIONS = 2500

test('listOffsets returns all partitions in order when they exceed the limit of one request', async () => {
  const w = await topicWorld(PARTITIONS)
  const found = await w.until(w.client.admin().listOffsets('t', 'latest'))
  assert.deepEqual(
    found.map(({ partition }) => partition),
    Array.from({ length: PARTITIONS }, (_, partition) => partition),
  )
})

test('a consumer reads more partitions than a request may list', async () => {
  const w = await topicWorld(PARTITIONS)
  const producer = w.client.producer()
  const written = [0, 999, 1000, 2499]
  for (const partition of written) {
    await w.until(producer.send({ topic: 't', partition, value: 'x' }))
  }
  const read = (await w.until(readAll(w.client, 't'))).map(({ partition }) => partition)
  assert.deepEqual(
    read.sort((a, b) => a - b),
    written,
  )
})
