// Offloaded records on every protocol, where they meet other features.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { CODECS } from '../../../src/base/compression/codecs.ts'
import type { ApiDescribedTopic } from '../../../src/model/http-api.ts'
import { memoryLimits } from '../../../src/model/memory-limits.ts'
import { addUser, outcomeOf, REQUIRED, topicGrant } from '../../support/access.ts'
import { numbers } from '../../support/groups/records.ts'
import { first } from '../../support/kafka/partition.ts'
import { connectKafka } from '../../support/kafka/raw-client.ts'
import { errorName } from '../../support/kafka/raw-transaction.ts'
import { simulate, timed } from '../../support/simulate.ts'
import { loggedIn } from '../auth/kafka-support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { createTiered, type Stored, type TieredTopic, withListeners } from './read-support.ts'
import {
  assertReadable,
  collect,
  EARLIEST,
  KafkaReader,
  MAX_TIMESTAMP,
  viaHttp,
  viaKafka,
  viaWalrus,
  walrusOf,
} from './readers.ts'

const BOTH = [0, 1]
const valuesIn = (records: readonly Stored[]): string[] => records.map(({ value }) => value)

async function abort(
  topic: TieredTopic,
  partitions: readonly number[],
  meanwhile: () => Promise<void> = async () => {},
): Promise<void> {
  await using producer = topic.cluster.client.producer({ transactionalId: 'aborting' })
  const aborted = producer.transaction(async (tx) => {
    topic.aborted.push(...(await topic.send(tx, partitions)))
    await meanwhile()
    topic.aborted.push(...(await topic.send(tx, partitions)))
    throw new Error('aborted')
  })
  await assert.rejects(aborted, /^Error: aborted$/)
  await topic.cluster.sleep(50)
}

async function commit(topic: TieredTopic, partitions: readonly number[]): Promise<void> {
  await using producer = topic.cluster.client.producer({ transactionalId: 'committing' })
  topic.written.push(...(await producer.transaction((tx) => topic.send(tx, partitions))))
  await topic.cluster.sleep(50)
}

test('a broker that never held the topic serves its offloaded records of every codec', () =>
  simulate(withListeners(3), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    for (const codec of CODECS) {
      await topic.append([0], { codec })
      if (codec === 'snappy') await topic.offload()
    }
    await abort(topic, [0])
    await topic.offload()
    await topic.append([0])
    await c.start(3)
    await assertReadable(topic)
    assert.deepEqual(await viaWalrus(await walrusOf(c, 3)), valuesIn(topic.written))
    const paths = c.machine(3).disk.paths()
    assert.ok(!paths.some((path) => path.startsWith('topics/t-')))
  }))

test('ListOffsets finds the earliest offset, each timestamp and the greatest one', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    await topic.append([0])
    await topic.offload()
    await using producer = c.client.producer()
    const timestamp = c.world.clock.wall() + 600_000
    const place = await producer.send({ topic: 't', timestamp, value: 'greatest' })
    topic.written.push({ ...place, value: 'greatest' })
    await topic.append([0])
    await topic.offload()
    const offloaded = topic.written.length
    await topic.append([0])
    const reader = first(await KafkaReader.ofLeaders(c))
    const list = async (at: number): Promise<unknown> => {
      const found = await reader.list(0, at)
      return [errorName(found.errorCode), found.offset, found.timestamp]
    }
    assert.deepEqual(await list(EARLIEST), ['NONE', 0, -1])
    assert.deepEqual(await list(MAX_TIMESTAMP), ['NONE', place.offset, timestamp])
    for (const at of topic.written.flatMap((record) => [record.timestamp, record.timestamp + 1])) {
      const [expected] = topic.expected(at)
      assert.deepEqual(await list(at), ['NONE', expected?.offset ?? -1, expected?.timestamp ?? -1])
    }
    assert.deepEqual(await list(-4), ['NONE', offloaded, -1], 'the earliest local offset')
    // As in Kafka, the latest tiered offset needs version 9.
    assert.deepEqual(await list(-5), ['UNSUPPORTED_VERSION', -1, -1])
  }))

test('aborted records stay hidden, also if the transaction ends in a local segment [long]', () =>
  simulate(withListeners(3), async (c) => {
    const topic = await createTiered(c)
    await commit(topic, BOTH)
    await abort(topic, BOTH)
    await commit(topic, BOTH)
    await topic.offload()
    await abort(topic, BOTH, async () => {
      const stable = topic.expected()
      await topic.append(BOTH)
      await topic.offload()
      assert.deepEqual(await viaKafka(c, EARLIEST), stable)
      const reader = c.client.consumer({ topic: 't', stopAtEnd: true, onOpenTransaction: 'stop' })
      assert.deepEqual(await collect(reader), stable)
    })
    await commit(topic, BOTH)
    assert.deepEqual(await viaKafka(c, EARLIEST, 0), topic.expected(0, true))
    await assertReadable(topic)
    await topic.offload()
    for (const index of [0, 1, 2]) await c.start(index)
    await c.sleep(5000)
    await assertReadable(topic)
  }))

test('a list of aborted transactions is read from the object store [long]', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    // More than the range state keeps.
    for (let round = 0; round < 260; round++) {
      await abort(topic, [0])
      if (round % 100 === 0) await commit(topic, [0])
    }
    await commit(topic, [0])
    await topic.offload()
    await c.start(0)
    assert.deepEqual(await viaKafka(c, EARLIEST), topic.written)
    assert.deepEqual(
      await collect(c.client.consumer({ topic: 't', stopAtEnd: true })),
      topic.written,
    )
  }))

test('offloaded records are read across a split, a merge and added partitions', () =>
  simulate(withListeners(3), async (c) => {
    const topic = await createTiered(c, { rangeMode: 'auto' })
    await topic.append(BOTH)
    await abort(topic, BOTH)
    const [left, right] = await c.admin.splitRange('t', 0)
    await topic.append(BOTH)
    await topic.offload()
    await topic.append([1])
    await c.admin.mergeRanges('t', left.range, right.range)
    await topic.append([0])
    await c.admin.addPartitions('t', 3)
    await topic.append([0, 1, 2])
    await topic.offload()
    await topic.append([0, 2])
    await assertReadable(topic)
  }))

test('records that were deleted from an offloaded segment are not served', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    for (let round = 0; round < 4; round++) await topic.append([0])
    await topic.offload()
    await c.admin.deleteRecords('t', 4)
    topic.written = topic.written.slice(4)
    await assertReadable(topic)
    assert.deepEqual(await viaKafka(c, 0), topic.written)
    assert.deepEqual(await viaWalrus(await walrusOf(c, 0)), valuesIn(topic.written))
    const fetched = await first(await KafkaReader.ofLeaders(c)).fetch({ 0: 3 })
    assert.equal(errorName(first(fetched).errorCode), 'OFFSET_OUT_OF_RANGE')
    const consumer = c.client.consumer({ topic: 't', from: { offset: 3 } })
    assert.equal(await outcomeOf(collect(consumer)), 'OFFSET_OUT_OF_RANGE')
  }))

test('a search by time does not download the deleted records of a segment', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    await using producer = c.client.producer()
    for (let round = 0; round < 8; round++)
      await producer.send({ topic: 't', value: new Uint8Array(200_000) })
    await topic.append([0])
    await topic.offload()
    await c.admin.deleteRecords('t', 8)
    const before = c.store.counts.bytesGot
    assert.equal(first(await c.admin.listOffsets('t', { timestampMs: 0 })).offset, 8)
    assert.ok(c.store.counts.bytesGot - before < 500_000)
  }))

test('a pipeline reads offloaded input', () =>
  simulate(withListeners(1), async (c) => {
    const topic = await createTiered(c)
    await topic.append(BOTH)
    await abort(topic, BOTH)
    await topic.append(BOTH)
    await topic.offload()
    await c.admin.createTopic('out', { policy: { partitions: 1 } })
    await using pipeline = c.client.pipeline({
      input: { topic: 't', group: 'copy', from: 'earliest', stopAtEnd: true },
      output: { topic: 'out' },
      transform: ({ value }) => ({ value }),
    })
    await pipeline.run()
    const copied = await collect(c.client.consumer({ topic: 'out', stopAtEnd: true }))
    assert.deepEqual(valuesIn(copied).sort(), valuesIn(topic.written).sort())
  }))

test('offloaded records need the same grant as local ones', () =>
  simulate(withListeners(1, {}, REQUIRED), async (c) => {
    const topic = await createTiered(c, { partitions: 1 })
    await topic.append([0])
    await topic.offload()
    const stranger = await addUser(c, 'stranger', topicGrant('consume', 'other'))
    const writer = await addUser(c, 'writer', topicGrant('produce', 't'))
    const reader = await addUser(c, 'reader', topicGrant('consume', 't'))
    const before = c.store.counts.bytesGot
    const options = { topic: 't', stopAtEnd: true }
    for (const client of [stranger, writer])
      assert.equal(await outcomeOf(collect(client.consumer(options))), 'NOT_AUTHORIZED')
    assert.equal(await outcomeOf(stranger.admin().describeRemoteStorage('t')), 'NOT_AUTHORIZED')
    assert.equal((await new HttpClient(c).send('GET /v1/topics/t/records')).status, 401)
    assert.match(await (await walrusOf(c, 0)).request('GET t'), /^ERR /)
    const kafkaAs = async (user: string): Promise<KafkaReader> =>
      new KafkaReader(c, await loggedIn(c, user))
    // As in Kafka, a producer may look up offsets.
    for (const { errorCode } of [
      await (await kafkaAs('stranger')).list(0, 0),
      ...(await (await kafkaAs('stranger')).fetch({ 0: 0 })),
      ...(await (await kafkaAs('writer')).fetch({ 0: 0 })),
    ])
      assert.equal(errorName(errorCode), 'TOPIC_AUTHORIZATION_FAILED')
    assert.equal(c.store.counts.bytesGot, before)
    assert.deepEqual(await collect(reader.consumer(options)), topic.written)
    assert.deepEqual(await (await kafkaAs('reader')).read(0, EARLIEST), topic.written)
  }))

test('a fetch of many offloaded partitions does not wait for them one by one', () =>
  simulate(withListeners(1), async (c) => {
    const partitions = numbers(100)
    const topic = await createTiered(c, { partitions: partitions.length })
    await topic.append(partitions)
    await topic.offload()
    c.store.faults.latencyMs = [200, 200]
    const reader = new KafkaReader(c, await connectKafka(c))
    const records: Stored[] = []
    const tookMs = await timed(c, async () => {
      const offsets = Object.fromEntries(partitions.map((partition) => [partition, 0]))
      for (const each of await reader.fetch(offsets))
        records.push(...(await reader.recordsIn(each)))
    })
    assert.deepEqual(records, topic.expected())
    assert.ok(tookMs < 3000, `the fetch took ${tookMs} ms`)
  }))

test('offloaded segments have a size, and do not count as under-replicated', () =>
  simulate(withListeners(3), async (c) => {
    const topic = await createTiered(c)
    await topic.append(BOTH)
    await topic.offload()
    const { offloadedBytes } = await c.admin.describeRemoteStorage('t')
    const { held, replicas } = first(first((await c.admin.describeTopic('t')).ranges).segments)
    assert.deepEqual([held, replicas], [{ entries: 2, bytes: offloadedBytes }, []])
    await c.sleep(5000)
    const { underReplicated, unavailable, issues } = await c.admin.describeCluster()
    assert.deepEqual([underReplicated, unavailable, issues], [0, 0, []])
    const alerts = await c.admin.listAlerts()
    assert.doesNotMatch(JSON.stringify(alerts), /replica|unavailable/i)
    const { usage } = await new HttpClient(c).ok<ApiDescribedTopic>('GET /v1/topics/t')
    assert.deepEqual([usage.records, usage.bytes], [topic.written.length, offloadedBytes])
  }))

test('concurrent readers get all records through a cache that holds few of them [long]', () => {
  const memory = { ...memoryLimits(2 ** 31), fileReadBytes: 2 ** 20 }
  return simulate(withListeners(1, { memory }), async (c) => {
    const topic = await createTiered(c, { partitions: 20 })
    await using producer = c.client.producer()
    for (let round = 0; round < 3; round++) {
      for (let partition = 0; partition < 20; partition++) {
        const value = `${round}-${partition}`.padEnd(140_000)
        topic.written.push({ ...(await producer.send({ topic: 't', partition, value })), value })
      }
    }
    await topic.offload()
    const reads = await Promise.all([
      viaKafka(c, EARLIEST),
      viaHttp(new HttpClient(c), 'from=earliest'),
      collect(c.client.consumer({ topic: 't', stopAtEnd: true })),
    ])
    for (const records of reads) assert.ok(isDeepStrictEqual(records, topic.expected()))
  })
})
