// Offloaded records on every protocol, where they meet other features.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { CODECS } from '../../../src/base/compression/codecs.ts'
import type { ApiDescribedTopic } from '../../../src/model/http-api.ts'
import { memoryLimits } from '../../../src/model/memory-limits.ts'
import { outcomeOf, REQUIRED, topicGrant } from '../../support/access.ts'
import { first } from '../../support/kafka/partition.ts'
import { errorName } from '../../support/kafka/raw-transaction.ts'
import { loggedIn } from '../auth/kafka-support.ts'
import { HttpClient } from '../listeners/http/client.ts'
import { type ReadCluster, type Stored, withListeners } from './read-support.ts'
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
  c: ReadCluster,
  partitions: readonly number[],
  meanwhile: () => Promise<void> = async () => {},
): Promise<void> {
  await using producer = c.admin.producer({ transactionalId: 'aborting' })
  const aborted = producer.transaction(async (tx) => {
    c.aborted.push(...(await c.send(tx, partitions)))
    await meanwhile()
    c.aborted.push(...(await c.send(tx, partitions)))
    throw new Error('aborted')
  })
  await assert.rejects(aborted, /^Error: aborted$/)
  await c.pause(50)
}

async function commit(c: ReadCluster, partitions: readonly number[]): Promise<void> {
  await using producer = c.admin.producer({ transactionalId: 'committing' })
  c.written.push(...(await producer.transaction((tx) => c.send(tx, partitions))))
  await c.pause(50)
}

test('a broker that never held the topic serves its offloaded records of every codec', () =>
  withListeners(3, async (c) => {
    await c.create({ partitions: 1 })
    for (const codec of CODECS) {
      await c.append([0], { codec })
      if (codec === 'snappy') await c.offload()
    }
    await abort(c, [0])
    await c.offload()
    await c.append([0])
    await c.startWithListeners(3)
    await assertReadable(c)
    assert.deepEqual(await viaWalrus(await walrusOf(c, 3)), valuesIn(c.written))
    assert.ok(!c.disks[3]?.paths().some((path) => path.startsWith('topics/t-')))
  }))

test('ListOffsets finds the earliest offset, each timestamp and the greatest one', () =>
  withListeners(1, async (c) => {
    await c.create({ partitions: 1 })
    await c.append([0])
    await c.offload()
    await using producer = c.admin.producer()
    const timestamp = c.world.clock.wall() + 600_000
    const place = await producer.send({ topic: 't', timestamp, value: 'greatest' })
    c.written.push({ ...place, value: 'greatest' })
    await c.append([0])
    await c.offload()
    const offloaded = c.written.length
    await c.append([0])
    const reader = first(await KafkaReader.ofLeaders(c))
    const list = async (at: number): Promise<unknown> => {
      const found = await reader.list(0, at)
      return [errorName(found.errorCode), found.offset, found.timestamp]
    }
    assert.deepEqual(await list(EARLIEST), ['NONE', 0, -1])
    assert.deepEqual(await list(MAX_TIMESTAMP), ['NONE', place.offset, timestamp])
    for (const at of c.written.flatMap((record) => [record.timestamp, record.timestamp + 1])) {
      const [expected] = c.expected(at)
      assert.deepEqual(await list(at), ['NONE', expected?.offset ?? -1, expected?.timestamp ?? -1])
    }
    assert.deepEqual(await list(-4), ['NONE', offloaded, -1], 'the earliest local offset')
    // As in Kafka, the latest tiered offset needs version 9.
    assert.deepEqual(await list(-5), ['UNSUPPORTED_VERSION', -1, -1])
  }))

test('aborted records stay hidden, also if the transaction ends in a local segment', () =>
  withListeners(3, async (c) => {
    await c.create()
    await commit(c, BOTH)
    await abort(c, BOTH)
    await commit(c, BOTH)
    await c.offload()
    await abort(c, BOTH, async () => {
      const stable = c.expected()
      await c.append(BOTH)
      await c.offload()
      assert.deepEqual(await viaKafka(c, EARLIEST), stable)
      assert.deepEqual(await collect(c.admin.consumer({ topic: 't', stopAtEnd: true })), stable)
    })
    await commit(c, BOTH)
    assert.deepEqual(await viaKafka(c, EARLIEST, 0), c.expected(0, true))
    await assertReadable(c)
    await c.offload()
    for (const index of [0, 1, 2]) await c.startWithListeners(index)
    await c.pause(5000)
    await assertReadable(c)
  }))

test('a list of aborted transactions is read from the object store', () =>
  withListeners(1, async (c) => {
    await c.create({ partitions: 1 })
    // More than the range state keeps.
    for (let round = 0; round < 260; round++) {
      await abort(c, [0])
      if (round % 100 === 0) await commit(c, [0])
    }
    await commit(c, [0])
    await c.offload()
    await c.startWithListeners(0)
    assert.deepEqual(await viaKafka(c, EARLIEST), c.written)
    assert.deepEqual(await collect(c.admin.consumer({ topic: 't', stopAtEnd: true })), c.written)
  }))

test('offloaded records are read across a split, a merge and added partitions', () =>
  withListeners(3, async (c) => {
    const admin = c.admin.admin()
    await c.create({ rangeMode: 'auto' })
    await c.append(BOTH)
    await abort(c, BOTH)
    const [left, right] = await admin.splitRange('t', 0)
    await c.append(BOTH)
    await c.offload()
    await c.append([1])
    await admin.mergeRanges('t', left.range, right.range)
    await c.append([0])
    await admin.addPartitions('t', 3)
    await c.append([0, 1, 2])
    await c.offload()
    await c.append([0, 2])
    await assertReadable(c)
  }))

test('records that were deleted from an offloaded segment are not served', () =>
  withListeners(1, async (c) => {
    await c.create({ partitions: 1 })
    for (let round = 0; round < 4; round++) await c.append([0])
    await c.offload()
    await c.admin.admin().deleteRecords('t', 4)
    c.written = c.written.slice(4)
    await assertReadable(c)
    assert.deepEqual(await viaKafka(c, 0), c.written)
    assert.deepEqual(await viaWalrus(await walrusOf(c, 0)), valuesIn(c.written))
    const fetched = await first(await KafkaReader.ofLeaders(c)).fetch({ 0: 3 })
    assert.equal(errorName(first(fetched).errorCode), 'OFFSET_OUT_OF_RANGE')
    const consumer = c.admin.consumer({ topic: 't', from: { offset: 3 } })
    assert.equal(await outcomeOf(collect(consumer)), 'OFFSET_OUT_OF_RANGE')
  }))

test('a search by time does not download the deleted records of a segment', () =>
  withListeners(1, async (c) => {
    await c.create({ partitions: 1 })
    await using producer = c.admin.producer()
    for (let round = 0; round < 8; round++)
      await producer.send({ topic: 't', value: new Uint8Array(200_000) })
    await c.append([0])
    await c.offload()
    const admin = c.admin.admin()
    await admin.deleteRecords('t', 8)
    const before = c.store.counts.bytesGot
    assert.equal(first(await admin.listOffsets('t', { timestampMs: 0 })).offset, 8)
    assert.ok(c.store.counts.bytesGot - before < 500_000)
  }))

test('a pipeline reads offloaded input', () =>
  withListeners(1, async (c) => {
    await c.create()
    await c.append(BOTH)
    await abort(c, BOTH)
    await c.append(BOTH)
    await c.offload()
    await c.admin.admin().createTopic('out', { policy: { partitions: 1 } })
    await using pipeline = c.admin.pipeline({
      input: { topic: 't', group: 'copy', from: 'earliest', stopAtEnd: true },
      output: { topic: 'out' },
      transform: ({ value }) => ({ value }),
    })
    await pipeline.run()
    const copied = await collect(c.admin.consumer({ topic: 'out', stopAtEnd: true }))
    assert.deepEqual(valuesIn(copied).sort(), valuesIn(c.written).sort())
  }))

test('offloaded records need the same grant as local ones', () => {
  const run = async (c: ReadCluster): Promise<void> => {
    await c.create({ partitions: 1 })
    await c.append([0])
    await c.offload()
    const stranger = await c.user('stranger', topicGrant('consume', 'other'))
    const writer = await c.user('writer', topicGrant('produce', 't'))
    const reader = await c.user('reader', topicGrant('consume', 't'))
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
    assert.deepEqual(await collect(reader.consumer(options)), c.written)
    assert.deepEqual(await (await kafkaAs('reader')).read(0, EARLIEST), c.written)
  }
  return withListeners(1, run, {}, REQUIRED)
})

test('a fetch of many offloaded partitions does not wait for them one by one', () =>
  withListeners(1, async (c) => {
    const partitions = Array.from({ length: 100 }, (_, partition) => partition)
    await c.create({ partitions: partitions.length })
    await c.append(partitions)
    await c.offload()
    c.store.faults.latencyMs = [200, 200]
    const reader = new KafkaReader(c, await c.kafka())
    const records: Stored[] = []
    const tookMs = await c.timed(async () => {
      const offsets = Object.fromEntries(partitions.map((partition) => [partition, 0]))
      for (const each of await reader.fetch(offsets))
        records.push(...(await reader.recordsIn(each)))
    })
    assert.deepEqual(records, c.expected())
    assert.ok(tookMs < 3000, `the fetch took ${tookMs} ms`)
  }))

test('offloaded segments have a size, and do not count as under-replicated', () =>
  withListeners(3, async (c) => {
    await c.create()
    await c.append(BOTH)
    await c.offload()
    const admin = c.admin.admin()
    const { offloadedBytes } = await admin.describeRemoteStorage('t')
    const { held, replicas } = first(first((await admin.describeTopic('t')).ranges).segments)
    assert.deepEqual([held, replicas], [{ entries: 2, bytes: offloadedBytes }, []])
    await c.pause(5000)
    const { underReplicated, unavailable, issues } = await admin.describeCluster()
    assert.deepEqual([underReplicated, unavailable, issues], [0, 0, []])
    const alerts = await admin.listAlerts()
    assert.doesNotMatch(JSON.stringify(alerts), /replica|unavailable/i)
    const { usage } = await new HttpClient(c).ok<ApiDescribedTopic>('GET /v1/topics/t')
    assert.deepEqual([usage.records, usage.bytes], [c.written.length, offloadedBytes])
  }))

test('concurrent readers get all records through a cache that holds few of them', () => {
  const run = async (c: ReadCluster): Promise<void> => {
    await c.create({ partitions: 20 })
    await using producer = c.admin.producer()
    for (let round = 0; round < 3; round++) {
      for (let partition = 0; partition < 20; partition++) {
        const value = `${round}-${partition}`.padEnd(140_000)
        c.written.push({ ...(await producer.send({ topic: 't', partition, value })), value })
      }
    }
    await c.offload()
    const reads = await Promise.all([
      viaKafka(c, EARLIEST),
      viaHttp(new HttpClient(c), 'from=earliest'),
      collect(c.admin.consumer({ topic: 't', stopAtEnd: true })),
    ])
    for (const records of reads) assert.ok(isDeepStrictEqual(records, c.expected()))
  }
  return withListeners(1, run, { memory: { ...memoryLimits(2 ** 31), fileReadBytes: 2 ** 20 } })
})
