import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ACKS_LEADER } from '../../../src/broker/common/sinks.ts'
import { ifPresent } from '../../../src/broker/metadata/topic-lookup.ts'
import { batchesIn } from '../../../src/model/batch/decode.ts'
import { leaderEpoch, recordCount, setBatchCrc } from '../../../src/model/batch/header.ts'
import type { TopicId } from '../../../src/model/ids.ts'
import type { FetchedPartition } from '../../../src/wire/native/fetch.ts'
import { produceFrame } from '../../../src/wire/native/produce.ts'
import { listOffsets } from '../../../src/wire/native/records.ts'
import { addPartitions } from '../../../src/wire/native/topics.ts'
import { valuesIn } from '../../support/batches.ts'
import { holdAppends, holdWal } from '../../support/broker/faults.ts'
import { LONE, rawClient, segmentLogs, withTopic } from '../../support/broker/lone-broker.ts'
import { batchOf, RawClient, slotOf } from '../../support/broker/raw-client.ts'
import { numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { deferred } from '../../support/time.ts'

function valuesOf(fetched: FetchedPartition): string[] {
  return fetched.batches.flatMap(valuesIn)
}

/** Answered after all that was asked before has reached the broker. */
async function arrived(client: RawClient, topic: TopicId): Promise<void> {
  await client.fetch(topic, 0, 0)
}

test('records are read back at the offsets that were acknowledged', () =>
  withTopic({ partitions: 2 }, async (_cluster, client, topic) => {
    assert.equal(await client.send(topic, 0, 'a', 'b'), 0)
    assert.equal(await client.send(topic, 0, 'c'), 2)
    assert.equal(await client.send(topic, 1, 'x'), 0)
    const all = await client.fetch(topic, 0, 0)
    assert.deepEqual(valuesOf(all), ['a', 'b', 'c'])
    assert.equal(all.highWatermark, 3)
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 2)), ['c'])
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 3)), [])
    assert.equal((await client.fetch(topic, 0, 4)).error, 'OFFSET_OUT_OF_RANGE')
    assert.equal((await client.fetch(topic, 2, 0)).error, 'UNKNOWN_PARTITION')
  }))

test('a record is neither readable nor acknowledged before its disk sync completes', () =>
  withTopic({}, async (cluster, client, topic) => {
    const release = holdWal(cluster.machine())
    let answered = false
    const sent = client.send(topic, 0, 'a').then(() => {
      answered = true
    })
    await cluster.until(() => segmentLogs(cluster).length === 1)
    assert.equal((await client.fetch(topic, 0, 0)).highWatermark, 0)
    assert.equal(answered, false)
    release()
    await sent
    assert.equal((await client.fetch(topic, 0, 0)).highWatermark, 1)
  }))

test('concurrent produce requests share one group commit', () =>
  withTopic({}, async (cluster, client, topic) => {
    await client.send(topic, 0, 'first')
    await cluster.sleep(100)
    // The requests arrive while the WAL is busy with an earlier one.
    const release = holdWal(cluster.machine())
    const earlier = client.send(topic, 0, 'earlier')
    await cluster.sleep(10)
    const sent = Array.from({ length: 500 }, (_, i) => client.send(topic, i % 64, `${i}`))
    await cluster.until(() => segmentLogs(cluster)[0]?.end === 502)
    let writes = 0
    cluster.machine().disk.before = ({ kind, path }) => {
      if (kind === 'write' && path.startsWith('wal/')) writes++
    }
    release()
    await Promise.all([earlier, ...sent])
    assert.equal(writes, 1)
  }))

test('a produce with acks=0 is stored without a response, and acks=1 gets a response', () =>
  withTopic({}, async (_cluster, client, topic) => {
    const id = client.id()
    client.write(
      Buffer.concat(produceFrame(1, id, 0, 1000, [slotOf(topic, 0, batchOf(['silent']))])),
    )
    const [result] = await client.produce([slotOf(topic, 0, batchOf(['told']))], ACKS_LEADER)
    assert.equal(result?.baseOffset, 1)
    assert.deepEqual(client.strays, [])
  }))

test('a produce request with valid and invalid batches gets a separate result for each', () =>
  withTopic({ partitions: 3, maxMessageBytes: 1024 }, async (_cluster, client, topic) => {
    const corrupt = batchOf(['x'])
    corrupt[corrupt.length - 1] = (corrupt[corrupt.length - 1] as number) ^ 1
    const codec = batchOf(['x'])
    codec[22] = 7
    setBatchCrc(codec)
    const count = batchOf(['x', 'y'])
    count[60] = 5
    setBatchCrc(count)
    assert.equal(recordCount(count), 5)
    const control = batchOf(['x'])
    control[22] = 0x20
    setBatchCrc(control)
    const transactional = batchOf(['x'])
    transactional[22] = 0x10
    setBatchCrc(transactional)
    const magic = batchOf(['x'])
    magic[16] = 1
    const results = await client.produce([
      slotOf(topic, 0, batchOf(['good'])),
      slotOf(topic, 0, corrupt),
      slotOf(topic, 0, codec),
      slotOf(topic, 0, count),
      slotOf(topic, 0, control),
      slotOf(topic, 0, transactional),
      slotOf(topic, 0, magic),
      slotOf(topic, 0, batchOf(['x'.repeat(2000)])),
      slotOf(topic, 3, batchOf(['x'])),
      slotOf('00'.repeat(16) as never, 0, batchOf(['x'])),
      slotOf(topic, 0, batchOf(['good too'])),
    ])
    assert.deepEqual(
      results.map((r) => r.error ?? r.baseOffset),
      [
        0,
        'CORRUPT_BATCH',
        'UNSUPPORTED_BATCH',
        'CORRUPT_BATCH',
        'UNSUPPORTED_BATCH',
        'UNSUPPORTED_BATCH',
        'UNSUPPORTED_BATCH',
        'BATCH_TOO_LARGE',
        'UNKNOWN_PARTITION',
        'UNKNOWN_TOPIC',
        1,
      ],
    )
  }))

test('segments roll under load with contiguous offsets, and fetches read across them', () =>
  withTopic({ partitions: 4, segmentEntries: 10 }, async (cluster, client, topic) => {
    const sent = Array.from({ length: 200 }, (_, i) => client.send(topic, i % 4, `${i}`))
    const offsets = await Promise.all(sent)
    for (let p = 0; p < 4; p++) {
      const mine = offsets.filter((_, i) => i % 4 === p)
      assert.deepEqual(mine, numbers(50))
    }
    const segments =
      ifPresent(cluster.machine().internals.parts.metadata.topicNamed('t'))?.ranges[0]?.segments ??
      []
    assert.ok(segments.length >= 19, `${segments.length} segments`)
    let offset = 0
    const values: string[] = []
    while (offset < 50) {
      const fetched = await client.fetch(topic, 1, offset)
      for (const bytes of fetched.batches) {
        for (const batch of batchesIn(bytes)) {
          const place = segments.findIndex((s) => s.segment === leaderEpoch(batch))
          assert.ok(place >= 0, 'the epoch of a batch is its segment')
        }
      }
      const got = valuesOf(fetched)
      values.push(...got)
      offset += got.length
    }
    assert.deepEqual(
      values,
      Array.from({ length: 50 }, (_, i) => `${4 * i + 1}`),
    )
  }))

test('a failed roll is retried while producers wait', (t) =>
  withTopic({ segmentEntries: 2 }, async (cluster, client, topic) => {
    const segments = (): number =>
      ifPresent(cluster.machine().internals.parts.metadata.topicNamed('t'))?.ranges[0]?.segments
        .length ?? 0
    const stage = t.mock.method(cluster.machine().internals.parts.store, 'stageSnapshot')
    const [failing, fail] = deferred()
    stage.mock.mockImplementationOnce(async () => {
      await failing
      throw new Error('no room for a state')
    })
    for (let i = 0; i < 2; i++) assert.equal(await client.send(topic, 0, `${i}`), i)
    const waiting = client.send(topic, 0, '2')
    await arrived(client, topic)
    await cluster.until(() => stage.mock.callCount() > 0)
    assert.deepEqual([stage.mock.callCount(), segments()], [1, 1])
    fail()
    await cluster.until(() => segments() === 2)
    assert.equal(await waiting, 2)
  }))

test('after a restart the open segment is readable, and the first produce rolls it', () =>
  simulate(LONE, async (cluster) => {
    const before = await rawClient(cluster)
    const topic = await before.createTopic('t', { partitions: 2 })
    await before.send(topic, 0, 'a', 'b')
    await cluster.start(0)
    const client = await rawClient(cluster)
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 0)), ['a', 'b'])
    const segments = (): number =>
      ifPresent(cluster.machine().internals.parts.metadata.topicNamed('t'))?.ranges[0]?.segments
        .length ?? 0
    assert.equal(segments(), 1)
    assert.equal(await client.send(topic, 0, 'c'), 2)
    assert.equal(segments(), 2)
    assert.equal(await client.send(topic, 1, 'x'), 0)
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 0)), ['a', 'b'])
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 2)), ['c'])
    await cluster.start(0)
    const later = await rawClient(cluster)
    assert.equal(await later.send(topic, 0, 'd'), 3)
    assert.deepEqual(valuesOf(await later.fetch(topic, 0, 3)), ['d'])
  }))

test('a topic that was empty at a restart accepts produces afterwards', () =>
  simulate(LONE, async (cluster) => {
    const before = await rawClient(cluster)
    const topic = await before.createTopic('t')
    await cluster.start(0)
    const client = await rawClient(cluster)
    assert.equal((await client.fetch(topic, 5, 0)).highWatermark, 0)
    assert.equal(await client.send(topic, 5, 'a'), 0)
  }))

test('a retried batch is stored once: while pending, after commit, after a roll, after a restart', () =>
  simulate(LONE, async (cluster) => {
    const before = await rawClient(cluster)
    const topic = await before.createTopic('t', { segmentEntries: 3 })
    const batch = (sequence: number, text: string, producerEpoch = 0): Uint8Array =>
      batchOf([text], { producerId: 7, producerEpoch, baseSequence: sequence })
    const send = async (client: RawClient, bytes: Uint8Array): Promise<string | number> => {
      const [r] = await client.produce([slotOf(topic, 0, bytes)])
      return r?.error ?? (r?.baseOffset as number)
    }
    const release = holdWal(cluster.machine())
    const both = Promise.all([send(before, batch(0, 'a')), send(before, batch(0, 'a'))])
    await cluster.until(() => segmentLogs(cluster)[0]?.end === 1)
    await before.fetch(topic, 0, 0)
    assert.equal(segmentLogs(cluster)[0]?.end, 1)
    release()
    assert.deepEqual(await both, [0, 0])
    assert.equal(await send(before, batch(0, 'a')), 0)
    assert.equal(await send(before, batch(2, 'gap')), 'OUT_OF_ORDER_SEQUENCE')
    for (let i = 1; i < 7; i++) assert.equal(await send(before, batch(i, `${i}`)), i)
    assert.equal(await send(before, batch(6, '6')), 6)
    assert.equal(await send(before, batch(0, 'a')), 'DUPLICATE_SEQUENCE')
    await cluster.start(0)
    const client = await rawClient(cluster)
    assert.equal(await send(client, batch(6, '6')), 6)
    assert.equal(await send(client, batch(7, '7')), 7)
    assert.equal(await send(client, batch(0, 'new', 1)), 8)
    assert.equal(await send(client, batch(8, 'old')), 'PRODUCER_FENCED')
  }))

test('added partitions accept records, and old and new partitions survive a restart', () =>
  simulate(LONE, async (cluster) => {
    const before = await rawClient(cluster)
    const topic = await before.createTopic('t', { partitions: 2 })
    await before.send(topic, 1, 'old')
    assert.equal((await before.fetch(topic, 2, 0)).error, 'UNKNOWN_PARTITION')
    await before.ask(addPartitions, { name: 't', partitions: 5 })
    assert.equal(await before.send(topic, 4, 'new'), 0)
    assert.equal(await before.send(topic, 1, 'old too'), 1)
    await cluster.start(0)
    const client = await rawClient(cluster)
    assert.deepEqual(valuesOf(await client.fetch(topic, 4, 0)), ['new'])
    assert.deepEqual(valuesOf(await client.fetch(topic, 1, 0)), ['old', 'old too'])
    assert.equal(await client.send(topic, 4, 'newer'), 1)
  }))

test('a full disk refuses writes but serves reads, and storage backpressure makes producers wait', () =>
  withTopic({}, async (cluster, client, topic) => {
    await client.send(topic, 0, 'a')
    cluster.machine().setFull(true)
    await cluster.sleep(1100)
    await assert.rejects(client.send(topic, 0, 'b'), { code: 'STORAGE_FULL', retriable: true })
    assert.deepEqual(valuesOf(await client.fetch(topic, 0, 0)), ['a'])
    cluster.machine().setFull(false)
    await cluster.sleep(1100)
    const resumeAppends = holdAppends(cluster.machine())
    const order: number[] = []
    const waiting = ['c', 'd', 'e'].map(async (v) => order.push(await client.send(topic, 0, v)))
    const late = client.produce([slotOf(topic, 0, batchOf(['late']))], 255, 60)
    await arrived(client, topic)
    await cluster.sleep(60)
    assert.equal((await late)[0]?.error, 'TIMEOUT')
    resumeAppends()
    await Promise.all(waiting)
    assert.deepEqual(order, [1, 2, 3])
  }))

test('queued produces are bounded in bytes, and the excess is rejected at once', () =>
  withTopic({}, async (cluster, client, topic) => {
    holdAppends(cluster.machine())
    const value = 'x'.repeat(900_000)
    const produced = Array.from({ length: 6 }, () =>
      client.produce([slotOf(topic, 0, batchOf([value]))], 255, 300),
    )
    await arrived(client, topic)
    await cluster.sleep(300)
    const errors = (await Promise.all(produced)).map(([r]) => r?.error)
    assert.deepEqual(
      errors.map(String).toSorted((a, b) => a.localeCompare(b)),
      [
        ...Array.from({ length: 4 }, () => 'TIMEOUT'),
        ...Array.from({ length: 2 }, () => 'TOO_MANY_REQUESTS'),
      ],
    )
  }))

test('a long poll returns with the first record, or empty after its maximum wait', () =>
  simulate(LONE, async (cluster) => {
    const reader = await rawClient(cluster)
    const writer = await rawClient(cluster)
    const topic = await writer.createTopic('t')
    const polled = reader.fetch(topic, 0, 0, { maxWaitMs: 10_000 })
    const other = reader.fetch(topic, 1, 0, { maxWaitMs: 30 })
    await arrived(reader, topic)
    await cluster.sleep(30)
    assert.deepEqual(valuesOf(await other), [])
    await writer.send(topic, 0, 'now')
    assert.deepEqual(valuesOf(await polled), ['now'])
  }))

test('offsets are found by time inside a batch, across segments, and at both ends', () =>
  withTopic({ segmentEntries: 2 }, async (_cluster, client, topic) => {
    for (let i = 0; i < 6; i++) {
      const batch = batchOf(['a', 'b', 'c'], undefined, 1000 + 10 * i)
      assert.equal((await client.produce([slotOf(topic, 0, batch)]))[0]?.baseOffset, 3 * i)
    }
    const find = async (at: number): Promise<[number, number]> => {
      const found = await client.ask(listOffsets, {
        partitions: [{ topicId: topic, partition: 0, at }],
      })
      const [first] = found.partitions
      return [first?.offset ?? 0, first?.timestamp ?? 0]
    }
    assert.deepEqual(await find(-2), [0, -1])
    assert.deepEqual(await find(-1), [18, -1])
    assert.deepEqual(await find(0), [0, 1000])
    assert.deepEqual(await find(1021), [7, 1021])
    assert.deepEqual(await find(1023), [9, 1030])
    assert.deepEqual(await find(1053), [18, -1])
  }))
