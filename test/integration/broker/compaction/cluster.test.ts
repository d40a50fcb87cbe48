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
import { BROKERS, TOPIC } from '../../../../src/sim/scenarios/compaction/cluster.ts'
import { connect } from '../../../../src/sim/workloads/client-settings.ts'
import { onCluster } from './rig.ts'

function outputOf({ disk }: Machine): Copy {
  const found = [...currentCopies(disk)].find(
    ([key]) => parseKeyText(key).segment >= GENERATION_BASE,
  )
  return found?.[1] ?? assert.fail('no compacted segment')
}

onCluster(
  'compaction combines the segments of split and merged ranges, and seeks skip the gaps',
  {},
  async (rig) => {
    const admin = rig.client.admin()
    await rig.put('a=1 b=2 c=3')
    const [left, right] = await admin.splitRange(TOPIC, 0)
    await rig.put('b=4 c')
    await admin.mergeRanges(TOPIC, left.range, right.range)
    await rig.put('b=6')
    assert.equal(await rig.compact(), 'done')
    assert.equal(await rig.contents(), '0:a=1 4:c=null 5:b=6')
    assert.equal(await rig.contents({ from: { offsets: { 0: 2 } } }), '4:c=null 5:b=6')
    assert.equal(await rig.contents({ from: { timestampMs: 2 } }), '5:b=6')
    assert.ok(rig.topic)
    assert.deepEqual(
      rig.topic.ranges.map(({ segments }) => segments.length),
      [2],
    )
    const state = emptyState()
    putTopic(state, rig.topic)
    assert.deepEqual(decodeSnapshot(encodeSnapshot(state)), state)
  },
)

onCluster(
  'a compacted topic refuses a record without a key, compressed or not',
  {},
  async (rig) => {
    const value = 'v'.repeat(2000)
    for (const codec of ['none', 'gzip'] as const) {
      const producer = rig.client.producer({ codec })
      await assert.rejects(producer.send({ topic: TOPIC, partition: 0, value }), {
        code: 'KEY_REQUIRED',
      })
      await producer.send({ topic: TOPIC, partition: 0, key: codec, value })
    }
    assert.deepEqual(
      (await rig.scan()).map(({ key }) => key),
      ['none', 'gzip'],
    )
  },
)

onCluster(
  'background compaction waits for min_compaction_lag_ms and delete_retention_ms',
  { minCompactionLagMs: 3000, deleteRetentionMs: 4000, retentionMs: 1000 },
  async (rig) => {
    await rig.put('b=2 b a=1')
    assert.equal(await rig.compact(), 'deferred')
    assert.equal(await rig.contents(), '0:b=2 1:b=null 2:a=1')
    await rig.pause(6000)
    assert.equal(await rig.contents(), '1:b=null 2:a=1')
    await rig.pause(4000)
    assert.equal(await rig.contents(), '2:a=1')
    await rig.client.admin().alterTopic(TOPIC, { cleanupPolicy: 'delete' })
    await assert.rejects(rig.compact(), { code: 'INVALID_POLICY' })
    await rig.pause(2000)
    assert.equal(await rig.contents(), '')
  },
)

onCluster(
  'a broker that is cut off does not serve records that compaction has since removed',
  { deleteRetentionMs: 0 },
  async (rig) => {
    await rig.put('a=1 b=2')
    await rig.compact()
    const away = rig.replica
    const near = connect(
      'near',
      { ports: rig.world.process('near').ports, brokers: BROKERS },
      rig.machines.indexOf(away),
    )
    // This consumer learns its route while the broker is still a replica.
    const consumer = near.consumer({ topic: TOPIC, partitions: [0] })
    const records = consumer[Symbol.asyncIterator]()
    await records.next()
    consumer.pause()
    rig.isolate(away)
    await rig.put('a c=3')
    await rig.compact()
    await rig.pause(3000)
    consumer.seek(0, 0)
    consumer.resume()
    for await (const { offset } of consumer) {
      assert.equal(offset, 1)
      break
    }
    rig.world.network.calm()
  },
)

onCluster(
  'a compacted segment is scrubbed, repaired and moved off a lost broker',
  {},
  async (rig) => {
    await rig.put('a=1 a=2')
    await rig.compact()
    const { replica } = rig
    const { path, at } = outputOf(replica)
    replica.disk.flipBit(path, at + 204, 1)
    const { damaged, repaired } = await rig.client.admin().scrub(TOPIC)
    assert.deepEqual([damaged, repaired], [1, 1])
    replica.kill({ keepUnsynced: false }, 15_000, 'crashes')
    await rig.pause(14_000)
    assert.notEqual(rig.replica, replica)
    assert.equal(await rig.contents(), '1:a=2')
  },
)

onCluster(
  'a full disk stops a compaction job, raises an alert and loses no records',
  { replicationFactor: 1, segmentEntries: 1, minCompactionLagMs: 4000 },
  async (rig) => {
    await rig.put('a=1 a=2')
    await rig.pause(1000)
    for (const machine of rig.machines) machine.fill(200_000)
    await rig.pause(4000)
    await assert.rejects(rig.compact(), {
      message: /compaction of topic changelog failed: the disk of a replica is full/,
    })
    assert.equal(await rig.contents(), '0:a=1 1:a=2')
    assert.equal(await rig.isAlertFiring(), true)
    for (const machine of rig.machines) machine.clearFaults()
    await rig.pause(2000)
    await rig.compact()
    assert.equal(await rig.isAlertFiring(), false)
    assert.equal(await rig.contents(), '1:a=2')
  },
)

onCluster(
  'a disk that fills during compaction loses no records, and other topics are still compacted',
  { minCompactionLagMs: 1000 },
  async (rig) => {
    const admin = rig.client.admin()
    const producer = rig.client.producer()
    const value = 'v'.repeat(100_000)
    for (const key of 'aabcdefgh') await producer.send({ topic: TOPIC, partition: 0, key, value })
    const before = await rig.scan()
    assert.equal(await rig.compact(), 'deferred')
    // The output goes to the replicas of the open segment.
    const replica = rig.replicaOf(-1)
    // The job reads for 35 s and writes in the second half.
    await rig.pause(26_000)
    replica.fill(0)
    await assert.rejects(rig.compact(), { message: /full/ })
    assert.equal(await rig.isAlertFiring(), true)
    assert.deepEqual(await rig.scan(), before)

    const topic = 'other'
    await admin.createTopic(topic, { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    await producer.sendBatch(['1', '2'].map((text) => ({ topic, key: 'a', value: text })))
    await admin.compactTopic(topic)
    assert.equal(await rig.contents({ topic }), '1:a=2')

    replica.clearFaults()
    await rig.pause(2000)
    await rig.compact()
    assert.deepEqual(await rig.scan(), before.slice(1))
    assert.equal(await rig.isAlertFiring(), false)
  },
)

onCluster(
  'an SDK table loads the live keys of a compacted topic and follows changes',
  { deleteRetentionMs: 0 },
  async (rig) => {
    await rig.put('a=1 é=2 a=3 c=4 c')
    await rig.compact()
    const table = rig.client.table(TOPIC)
    const contents = (): string =>
      [...table].map((pair) => pair.map((bytes) => fromUtf8(bytes)).join('=')).join(' ')
    await table.ready
    assert.equal(contents(), 'é=2 a=3')
    await rig.put('a d=5')
    await rig.pause(1000)
    assert.deepEqual([contents(), table.has('é'), table.size], ['é=2 d=5', true, 2])
    await table.close()
    assert.throws(() => table.get('d'), { code: 'CLOSED' })
    await assert.rejects(rig.client.table('absent').ready, { code: 'UNKNOWN_TOPIC' })
  },
)

onCluster('an SDK table fails when its onChange callback rejects', {}, async (rig) => {
  const table = rig.client.table(TOPIC, { onChange: () => Promise.reject(new Error('declined')) })
  await table.ready
  await rig.put('a=1')
  await rig.pause(1000)
  assert.throws(() => table.get('a'), { message: 'declined' })
})

onCluster(
  'an SDK table is not ready while compaction has hidden a live key from it',
  {},
  async (rig) => {
    await rig.put('a=1')
    const overwrites = ['a=2', 'a=3', 'a=4']
    // Each read fixes its end offsets, and then loses its only record to compaction.
    async function overtake(consumer: LogConsumer, pair: string): Promise<void> {
      consumer.pause()
      await rig.pause(1000)
      await rig.put(pair)
      await rig.compact()
      consumer.resume()
    }
    const batches: LogConsumer['batches'] = Reflect.get(LogConsumer.prototype, 'batches')
    const spy = mock.method(LogConsumer.prototype, 'batches', function (this: LogConsumer) {
      const pair = overwrites.shift()
      if (pair !== undefined) void overtake(this, pair)
      return batches.call(this)
    })
    try {
      await using table = rig.client.table(TOPIC)
      await table.ready
      assert.equal(fromUtf8(table.get('a') ?? assert.fail('the key is missing')), '4')
    } finally {
      spy.mock.restore()
    }
  },
)

onCluster(
  'a consumer group reads across compaction gaps and commits the end offset',
  { partitions: 1, deleteRetentionMs: 0 },
  async (rig) => {
    await rig.put('a=1 a=2 b=3 b')
    await rig.compact()
    await rig.pause(2000)
    const consumer = rig.client.consumer({ topic: TOPIC, group: 'g' })
    const offsets: number[] = []
    void rig.pause(15_000).then(() => consumer.close())
    for await (const { offset } of consumer) offsets.push(offset)
    assert.deepEqual(offsets, [1, 3])
    const { partitions } = await rig.client.admin().describeGroup('g')
    assert.deepEqual(
      partitions.map(({ lag }) => lag),
      [0],
    )
  },
)

onCluster(
  'compaction stops starting jobs when several partitions end in expired tombstones',
  { deleteRetentionMs: 2000 },
  async (rig) => {
    const producer = rig.client.producer()
    for (const partition of [0, 1]) {
      await producer.send({ topic: TOPIC, partition, key: 'a', value: null })
      await rig.compact()
      await rig.pause(1000)
    }
    await rig.pause(10_000)
    const { size } = rig.generations
    await rig.pause(10_000)
    assert.equal(rig.generations.size, size)
  },
)
