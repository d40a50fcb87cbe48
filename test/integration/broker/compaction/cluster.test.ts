// Compaction on whole brokers in virtual time.

import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { fromUtf8 } from '../../../../src/base/bytes.ts'
import { LogConsumer } from '../../../../src/client/consumer/consumer.ts'
import { emptyState, putTopic } from '../../../../src/core/metadata/machine.ts'
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/metadata/snapshot.ts'
import { GENERATION_BASE, parseKeyText } from '../../../../src/model/segment/key.ts'
import { type Copy, currentCopies } from '../../../../src/sim/checkers/segment-files.ts'
import type { Machine } from '../../../../src/sim/machine.ts'
import { connectClient } from '../../../../src/sim/workloads/client.ts'
import { cutOff } from '../../links.ts'
import {
  compactNow,
  isAlertFiring,
  lastReplica,
  listRecords,
  scanText,
  TOPIC,
  topicOf,
  withChangelog,
  writePairs,
} from './support.ts'

function outputOf({ disk }: Machine): Copy {
  const found = [...currentCopies(disk)].find(
    ([key]) => parseKeyText(key).segment >= GENERATION_BASE,
  )
  return found?.[1] ?? assert.fail('no compacted segment')
}

test('compaction combines the segments of split and merged ranges, and seeks skip the gaps [long]', () =>
  withChangelog({}, async (c) => {
    const admin = c.admin
    await writePairs(c, 'a=1 b=2 c=3')
    const [left, right] = await admin.splitRange(TOPIC, 0)
    await writePairs(c, 'b=4 c')
    await admin.mergeRanges(TOPIC, left.range, right.range)
    await writePairs(c, 'b=6')
    assert.equal(await compactNow(c), 'done')
    assert.equal(await listRecords(c.client), '0:a=1 4:c=null 5:b=6')
    assert.equal(await listRecords(c.client, { from: { offsets: { 0: 2 } } }), '4:c=null 5:b=6')
    assert.equal(await listRecords(c.client, { from: { timestampMs: 2 } }), '5:b=6')
    const topic = topicOf(c) ?? assert.fail()
    assert.deepEqual(
      topic.ranges.map(({ segments }) => segments.length),
      [2],
    )
    const state = emptyState()
    putTopic(state, topic)
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state)
  }))

test('a compacted topic refuses a record without a key, compressed or not', () =>
  withChangelog({}, async (c) => {
    const value = 'v'.repeat(2000)
    for (const codec of ['none', 'gzip'] as const) {
      const producer = c.client.producer({ codec })
      await assert.rejects(producer.send({ topic: TOPIC, partition: 0, value }), {
        code: 'KEY_REQUIRED',
      })
      await producer.send({ topic: TOPIC, partition: 0, key: codec, value })
    }
    assert.deepEqual(
      (await scanText(c.client)).map(({ key }) => key),
      ['none', 'gzip'],
    )
  }))

test('background compaction waits for min_compaction_lag_ms and delete_retention_ms [long]', () =>
  withChangelog(
    { minCompactionLagMs: 3000, deleteRetentionMs: 4000, retentionMs: 1000 },
    async (c) => {
      await writePairs(c, 'b=2 b a=1')
      assert.equal(await compactNow(c), 'deferred')
      assert.equal(await listRecords(c.client), '0:b=2 1:b=null 2:a=1')
      await c.sleep(6000)
      assert.equal(await listRecords(c.client), '1:b=null 2:a=1')
      await c.sleep(4000)
      assert.equal(await listRecords(c.client), '2:a=1')
      await c.admin.alterTopic(TOPIC, { cleanupPolicy: 'delete' })
      await assert.rejects(compactNow(c), { code: 'INVALID_POLICY' })
      await c.sleep(2000)
      assert.equal(await listRecords(c.client), '')
    },
  ))

test('a broker that is cut off does not serve records that compaction has since removed [long]', () =>
  withChangelog({ deleteRetentionMs: 0 }, async (c) => {
    await writePairs(c, 'a=1 b=2')
    await compactNow(c)
    const away = lastReplica(c)
    const near = connectClient({ cluster: c }, 'near', undefined, c.machines.indexOf(away))
    // This consumer learns its route while the broker is still a replica.
    const consumer = near.consumer({ topic: TOPIC, partitions: [0] })
    const records = consumer[Symbol.asyncIterator]()
    await records.next()
    consumer.pause()
    cutOff(c, away.host)
    await writePairs(c, 'a c=3')
    await compactNow(c)
    await c.sleep(3000)
    consumer.seek(0, 0)
    consumer.resume()
    for await (const { offset } of consumer) {
      assert.equal(offset, 1)
      break
    }
    c.world.network.calm()
  }))

test('a compacted segment is scrubbed, repaired and moved off a lost broker [long]', () =>
  withChangelog({}, async (c) => {
    await writePairs(c, 'a=1 a=2')
    await compactNow(c)
    const replica = lastReplica(c)
    const { path, at } = outputOf(replica)
    replica.disk.flipBit(path, at + 204, 1)
    const { damaged, repaired } = await c.admin.scrub(TOPIC)
    assert.deepEqual([damaged, repaired], [1, 1])
    replica.kill({ keepUnsynced: false }, 15_000, 'crashes')
    await c.sleep(14_000)
    assert.notEqual(lastReplica(c), replica)
    assert.equal(await listRecords(c.client), '1:a=2')
  }))

test('a full disk stops a compaction job, raises an alert and loses no records [long]', () =>
  withChangelog(
    { replicationFactor: 1, segmentEntries: 1, minCompactionLagMs: 4000 },
    async (c) => {
      await writePairs(c, 'a=1 a=2')
      await c.sleep(1000)
      for (const machine of c.machines) machine.fill(200_000)
      await c.sleep(4000)
      await assert.rejects(compactNow(c), {
        message: /compaction of topic changelog failed: the disk of a replica is full/,
      })
      assert.equal(await listRecords(c.client), '0:a=1 1:a=2')
      assert.equal(await isAlertFiring(c), true)
      for (const machine of c.machines) machine.clearFaults()
      await c.sleep(2000)
      await compactNow(c)
      assert.equal(await isAlertFiring(c), false)
      assert.equal(await listRecords(c.client), '1:a=2')
    },
  ))

test('a disk that fills during compaction loses no records, and other topics are still compacted [long]', () =>
  withChangelog({ minCompactionLagMs: 1000 }, async (c) => {
    const admin = c.admin
    const producer = c.client.producer()
    const value = 'v'.repeat(100_000)
    for (const key of 'aabcdefgh') await producer.send({ topic: TOPIC, partition: 0, key, value })
    const before = await scanText(c.client)
    assert.equal(await compactNow(c), 'deferred')
    // The output goes to the replicas of the open segment.
    const replica = lastReplica(c, -1)
    // The job reads for 35 s and writes in the second half.
    await c.sleep(26_000)
    replica.fill(0)
    await assert.rejects(compactNow(c), { message: /full/ })
    assert.equal(await isAlertFiring(c), true)
    assert.deepEqual(await scanText(c.client), before)

    const topic = 'other'
    await admin.createTopic(topic, { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await producer.sendBatch(['1', '2'].map((text) => ({ topic, key: 'a', value: text })))
    await admin.compactTopic(topic)
    assert.equal(await listRecords(c.client, { topic }), '1:a=2')

    replica.clearFaults()
    await c.sleep(2000)
    await compactNow(c)
    assert.deepEqual(await scanText(c.client), before.slice(1))
    assert.equal(await isAlertFiring(c), false)
  }))

test('an SDK table loads the live keys of a compacted topic and follows changes', () =>
  withChangelog({ deleteRetentionMs: 0 }, async (c) => {
    await writePairs(c, 'a=1 é=2 a=3 c=4 c')
    await compactNow(c)
    const table = c.client.table(TOPIC)
    const contents = (): string =>
      [...table].map((pair) => pair.map((bytes) => fromUtf8(bytes)).join('=')).join(' ')
    await table.ready
    assert.equal(contents(), 'é=2 a=3')
    await writePairs(c, 'a d=5')
    await c.sleep(1000)
    assert.deepEqual([contents(), table.has('é'), table.size], ['é=2 d=5', true, 2])
    await table.close()
    assert.throws(() => table.get('d'), { code: 'CLOSED' })
    await assert.rejects(c.client.table('absent').ready, { code: 'UNKNOWN_TOPIC' })
  }))

test('an SDK table fails when its onChange callback rejects', () =>
  withChangelog({}, async (c) => {
    const table = c.client.table(TOPIC, { onChange: () => Promise.reject(new Error('declined')) })
    await table.ready
    await writePairs(c, 'a=1')
    await c.sleep(1000)
    assert.throws(() => table.get('a'), { message: 'declined' })
  }))

test('an SDK table is not ready while compaction has hidden a live key from it', () =>
  withChangelog({}, async (c) => {
    await writePairs(c, 'a=1')
    const overwrites = ['a=2', 'a=3', 'a=4']
    // Each read fixes its end offsets, and then loses its only record to compaction.
    async function overtake(consumer: LogConsumer, pair: string): Promise<void> {
      consumer.pause()
      await c.sleep(1000)
      await writePairs(c, pair)
      await compactNow(c)
      consumer.resume()
    }
    const batches: LogConsumer['batches'] = Reflect.get(LogConsumer.prototype, 'batches')
    const spy = mock.method(LogConsumer.prototype, 'batches', function (this: LogConsumer) {
      const pair = overwrites.shift()
      if (pair !== undefined) void overtake(this, pair)
      return batches.call(this)
    })
    try {
      await using table = c.client.table(TOPIC)
      await table.ready
      assert.equal(fromUtf8(table.get('a') ?? assert.fail('the key is missing')), '4')
    } finally {
      spy.mock.restore()
    }
  }))

test('a consumer group reads across compaction gaps and commits the end offset [long]', () =>
  withChangelog({ partitions: 1, deleteRetentionMs: 0 }, async (c) => {
    await writePairs(c, 'a=1 a=2 b=3 b')
    await compactNow(c)
    await c.sleep(2000)
    const consumer = c.client.consumer({ topic: TOPIC, group: 'g' })
    const offsets: number[] = []
    void c.sleep(15_000).then(() => consumer.close())
    for await (const { offset } of consumer) offsets.push(offset)
    assert.deepEqual(offsets, [1, 3])
    const { partitions } = await c.admin.describeGroup('g')
    assert.deepEqual(
      partitions.map(({ lag }) => lag),
      [0],
    )
  }))

test('compaction stops starting jobs when several partitions end in expired tombstones [long]', () =>
  withChangelog({ deleteRetentionMs: 2000 }, async (c, generations) => {
    const producer = c.client.producer()
    for (const partition of [0, 1]) {
      await producer.send({ topic: TOPIC, partition, key: 'a', value: null })
      await compactNow(c)
      await c.sleep(1000)
    }
    await c.sleep(10_000)
    const { size } = generations
    await c.sleep(10_000)
    assert.equal(generations.size, size)
  }))
