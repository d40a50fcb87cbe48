// What each protocol returns while the object store is down, and for a damaged object.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ApiRecordPage } from '../../../src/model/http-api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { outcomeOf } from '../../support/access.ts'
import { first } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { errorName } from '../../support/kafka/raw-transaction.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { assertError } from '../listeners/kafka/support.ts'
import {
  byPartition,
  createTiered,
  type Stored,
  type TieredTopic,
  withListeners,
} from './read-support.ts'
import {
  assertReadable,
  collect,
  KafkaReader,
  pageRecords,
  storedOf,
  viaWalrus,
  walrusOf,
} from './readers.ts'
import { segmentFilesOf } from './support.ts'

const RECORDS = 'GET /v1/topics/t/records'

/** Offloads partition 0. Returns the local records of partition 1. */
async function withMixedTopic(c: Cluster): Promise<{ topic: TieredTopic; local: Stored[] }> {
  const topic = await createTiered(c)
  await topic.append([0])
  await topic.offload()
  await topic.append([1])
  return { topic, local: topic.written.filter(({ partition }) => partition === 1) }
}

for (const outage of ['refuse', 'hang'] as const) {
  const state = outage === 'refuse' ? 'refuses requests' : 'hangs'

  test(`while the store ${state}, SDK consumers read local partitions and keep their place [long]`, () =>
    simulate(withListeners(1), async (c) => {
      const { topic, local } = await withMixedTopic(c)
      c.store.faults.outage = outage
      const options = { topic: 't', from: 'earliest', stopAtEnd: true } as const
      const resetting = { ...options, onOffsetOutOfRange: 'latest' } as const
      const consumers = [
        c.client.consumer(resetting),
        c.client.consumer({ ...resetting, group: 'g' }),
      ]
      const seen: Stored[][] = [[], []]
      const reading = consumers.map(async (consumer, i) => {
        for await (const record of consumer) seen[i]?.push(storedOf(record))
      })
      await c.sleep(35_000)
      const byTime = collect(c.client.consumer({ ...options, from: { timestampMs: 1 } }))
      await c.sleep(10_000)
      assert.deepEqual(seen, [local, local])
      c.store.faults.outage = 'none'
      await Promise.all(reading)
      const expected = topic.expected()
      assert.deepEqual([...seen.map(byPartition), await byTime], [expected, expected, expected])
    }))

  test(`while the store ${state}, Kafka's error is retriable and spares other partitions`, () =>
    simulate(withListeners(1), async (c) => {
      const { topic, local } = await withMixedTopic(c)
      c.store.faults.outage = outage
      const reader = new KafkaReader(c, await connectKafka(c))
      const fetch = async (offsets: Record<number, number>): Promise<unknown[]> =>
        await Promise.all(
          (await reader.fetch(offsets, 5000)).map(async (each) =>
            each.errorCode === 0 ? await reader.recordsIn(each) : errorName(each.errorCode),
          ),
        )
      assert.deepEqual(await fetch({ 0: 0 }), ['NOT_LEADER_OR_FOLLOWER'])
      assertError(await reader.list(0, 1), 'NOT_LEADER_OR_FOLLOWER')
      // At any partition's error, kafkajs drops the whole response and rebalances its group.
      assert.deepEqual(await fetch({ 0: 0, 1: 0 }), [[], local])
      const idle = async (): Promise<void> =>
        assert.deepEqual(await fetch({ 0: 0, 1: 3 }), [[], []])
      assert.ok((await timed(c, idle)) >= 5000, 'the client does not poll in a loop')
      const waiting = fetch({ 0: 0, 1: 3 })
      assert.ok((await timed(c, () => topic.append([1]).then(() => waiting))) < 500)
      assert.deepEqual(await waiting, [[], topic.written.slice(-3)])
      c.store.faults.outage = 'none'
      await c.sleep(c.store.faults.timeoutMs)
      assert.deepEqual(await fetch({ 0: 0 }), [topic.written.slice(0, 3)])
    }))

  test(`while the store ${state}, HTTP returns the local records and then 503`, () =>
    simulate(withListeners(1), async (c) => {
      const { topic, local } = await withMixedTopic(c)
      c.store.faults.outage = outage
      const http = new HttpClient(c)
      const page = await http.ok<ApiRecordPage>(RECORDS)
      assert.deepEqual([pageRecords(page), page.atEnd], [local, false])
      for (const query of [`cursor=${page.cursor}`, 'timestamp=1']) {
        const { status, outcome } = await http.send(`${RECORDS}?${query}`)
        assert.deepEqual([status, outcome], [503, 'NOT_READY'])
      }
      c.store.faults.outage = 'none'
      const rest = await http.ok<ApiRecordPage>(`${RECORDS}?cursor=${page.cursor}&waitMs=30000`)
      assert.deepEqual([pageRecords(rest), rest.atEnd], [topic.written.slice(0, 3), true])
    }))

  test(`while the store ${state}, a Walrus GET fails and consumes nothing`, () =>
    simulate(withListeners(1), async (c) => {
      const topic = await createTiered(c, { partitions: 1 })
      await topic.append([0])
      await topic.offload()
      c.store.faults.outage = outage
      const walrus = await walrusOf(c, 0)
      assert.match(await walrus.request('GET t'), /^ERR .*object store/)
      assert.equal(await walrus.request('PUT t new'), 'OK')
      c.store.faults.outage = 'none'
      await c.sleep(c.store.faults.timeoutMs)
      assert.deepEqual(await viaWalrus(walrus), [...topic.written.map(({ value }) => value), 'new'])
    }))
}

test('a store that is slow to refuse does not delay each fetch of local records', () =>
  simulate(withListeners(1), async (c) => {
    await withMixedTopic(c)
    Object.assign(c.store.faults, { outage: 'refuse', latencyMs: [2000, 2000] })
    const reader = new KafkaReader(c, await connectKafka(c))
    await reader.fetch({ 0: 0, 1: 0 })
    assert.ok((await timed(c, () => reader.fetch({ 0: 0, 1: 0 }))) < 100)
  }))

for (const [fault, object] of [
  ['corrupt', '000000'],
  ['corrupt', 'index'],
  ['delete', '000000'],
  ['delete', 'index'],
] as const) {
  const state = fault === 'corrupt' ? 'corrupt' : 'missing'

  test(`a ${state} object ${object} is neither served nor skipped, until it is put back`, () =>
    simulate(withListeners(1), async (c) => {
      const topic = await createTiered(c, { partitions: 1 })
      await topic.append([0])
      await topic.offload()
      const earlier = c.store.keys()
      await topic.append([0])
      await topic.offload()
      const key = first(c.store.keys().filter((k) => !earlier.includes(k) && k.endsWith(object)))
      const intact = c.store.peek(key) ?? assert.fail()
      await topic.append([0])
      c.store[fault](key)

      const seen: Stored[] = []
      const consume = async (): Promise<void> => {
        for await (const record of c.client.consumer({ topic: 't', onUnreadable: 'skip' }))
          seen.push(storedOf(record))
      }
      assert.equal(await outcomeOf(consume()), 'DAMAGED')
      assert.deepEqual(seen, topic.written.slice(0, 3))
      const timestamp = topic.written[3]?.timestamp ?? assert.fail()
      const kafka = new KafkaReader(c, await connectKafka(c))
      for (const { errorCode } of [
        ...(await kafka.fetch({ 0: 3 })),
        await kafka.list(0, timestamp),
      ])
        assert.equal(errorName(errorCode), 'KAFKA_STORAGE_ERROR')
      for (const query of ['offset=3', `timestamp=${timestamp}`]) {
        const { status, outcome } = await new HttpClient(c).send(`${RECORDS}?${query}`)
        assert.deepEqual([status, outcome], [500, 'DAMAGED'])
      }
      const walrus = await walrusOf(c, 0)
      for (const { value } of seen) assert.equal(await walrus.request('GET t'), `OK ${value}`)
      assert.match(await walrus.request('GET t'), /^ERR .*is damaged/)
      assert.ok(c.logs.some(({ message }) => message.includes(key)))

      await c.store.connect().put(key, intact)
      await assertReadable(topic)
      assert.deepEqual(
        await viaWalrus(walrus),
        topic.written.slice(3).map(({ value }) => value),
      )
    }))
}

test('an object that went missing during an outage is reported as damage afterwards', () =>
  simulate(withListeners(1), async (c) => {
    await withMixedTopic(c)
    c.store.faults.outage = 'hang'
    const http = new HttpClient(c)
    assert.equal((await http.send(`${RECORDS}?partition=0`)).outcome, 'NOT_READY')
    for (const key of c.store.keys('segments/')) c.store.delete(key)
    c.store.faults.outage = 'none'
    const outcome = async (): Promise<string> => (await http.send(`${RECORDS}?partition=0`)).outcome
    await c.until('the outage is over', async () => (await outcome()) !== 'NOT_READY')
    assert.equal(await outcome(), 'DAMAGED')
  }))

test('an uploaded segment whose only local copy is corrupt is read from the store', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 1, segmentEntries: 1, localRetentionMs: -1 })
    await topic.append([0])
    const status = () => c.admin.describeRemoteStorage('t')
    await c.until('uploaded', async () => (await status()).uploadedSegments === 1)
    await c.start(0)
    await c.stop(0)
    const disk = c.machine().disk
    const path = first(segmentFilesOf(c, 't'))
    disk.flipBit(path, Buffer.from(disk.bytesOf(path)).indexOf('record-1'), 0)
    await c.start(0)
    await c.sleep(1000)
    const before = c.store.counts.bytesGot
    await assertReadable(topic)
    assert.ok(c.store.counts.bytesGot - before > 200)
  }))
