import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { TopicId } from '../../../src/model/ids.ts'
import {
  type ConsumeResponse,
  consume,
  consumeClose,
  consumeCredit,
  type KeySpan,
} from '../../../src/wire/native/consume.ts'
import type { ConsumeData } from '../../../src/wire/native/consume-data.ts'
import { readResponse, requestFrame } from '../../../src/wire/native/header.ts'
import { deleteTopic } from '../../../src/wire/native/topics.ts'
import { valuesIn } from '../../support/batches.ts'
import { holdAppends, holdWal } from '../../support/broker/faults.ts'
import { LONE, rawClient, segmentLogs, withTopic } from '../../support/broker/lone-broker.ts'
import { batchOf, RawClient, slotOf } from '../../support/broker/raw-client.ts'
import { simulate } from '../../support/simulate.ts'

interface Place {
  readonly partition: number
  readonly offset: number
}

async function open(
  client: RawClient,
  topicId: TopicId,
  places: readonly Place[],
  creditBytes: number,
  keySpan?: KeySpan,
): Promise<{ id: number; response: ConsumeResponse }> {
  const id = client.id()
  const answer = client.answer(id)
  const partitions = places.map((place) => ({ topicId, ...place }))
  client.write(requestFrame(consume, 1, id, { creditBytes, keySpan, partitions }))
  return { id, response: readResponse(consume, await answer) }
}

function grant(client: RawClient, id: number, bytes: number): void {
  client.write(requestFrame(consumeCredit, 1, id, { bytes }))
}

function values(pushes: readonly ConsumeData[], index = 0): string[] {
  return pushes.filter((push) => push.index === index).flatMap((push) => valuesIn(push.batches))
}

function bytesOf(pushes: readonly ConsumeData[]): number {
  return pushes.reduce((sum, push) => sum + push.batches.length, 0)
}

/** Answered after everything that the broker had to send before. */
async function settled(client: RawClient, topicId: TopicId): Promise<void> {
  await client.fetch(topicId, 0, 0)
}

test('a stream pushes existing records and then each new one as it commits', () =>
  withTopic({ partitions: 2, segmentEntries: 3 }, async (_cluster, client, topic) => {
    for (let i = 0; i < 8; i++) await client.send(topic, 0, `${i}`)
    const places = [
      { partition: 0, offset: 2 },
      { partition: 1, offset: 0 },
    ]
    const { response } = await open(client, topic, places, 1 << 20)
    assert.deepEqual(response.partitions, [
      { error: undefined, highWatermark: 8, logStart: 0 },
      { error: undefined, highWatermark: 0, logStart: 0 },
    ])
    await client.pushed((p) => values(p).length === 6)
    const sent = Array.from({ length: 20 }, (_, i) => client.send(topic, i % 2, `${8 + i}`))
    await Promise.all(sent)
    await client.pushed((p) => values(p).length === 16 && values(p, 1).length === 10)
    const later = Array.from({ length: 10 }, (_, i) => `${8 + 2 * i}`)
    assert.deepEqual(values(client.pushes), ['2', '3', '4', '5', '6', '7', ...later])
  }))

test('a consume stream exceeds its byte credit by at most one batch', () =>
  withTopic({}, async (_cluster, client, topic) => {
    for (let i = 0; i < 10; i++) await client.send(topic, 0, `${i}`)
    const size = batchOf(['0']).length
    const { id } = await open(client, topic, [{ partition: 0, offset: 0 }], 2 * size + 1)
    await client.pushed((p) => bytesOf(p) >= 3 * size)
    await settled(client, topic)
    assert.equal(bytesOf(client.pushes), 3 * size)
    // The debt of the overdrawn batch is paid first.
    grant(client, id, size - 1)
    await settled(client, topic)
    assert.equal(bytesOf(client.pushes), 3 * size)
    grant(client, id, 1)
    await client.pushed((p) => bytesOf(p) === 4 * size)
    grant(client, id, 1 << 20)
    await client.pushed((p) => values(p).length === 10)
  }))

test('a large partition does not starve a small one on the same consume stream', () =>
  withTopic({ maxMessageBytes: 1 << 20 }, async (_cluster, client, topic) => {
    const large = 'x'.repeat(900_000)
    for (let i = 0; i < 6; i++) await client.send(topic, 0, large)
    await client.send(topic, 1, 'small')
    const places = [
      { partition: 0, offset: 0 },
      { partition: 1, offset: 0 },
    ]
    await open(client, topic, places, 1 << 30)
    await client.pushed((p) => values(p, 1).length === 1 && values(p).length === 6)
    const small = client.pushes.findIndex((push) => push.index === 1)
    assert.ok(small <= 1, `the small partition came after ${small} pushes`)
  }))

test('a stream with a key span skips batches outside the span and still reports its next offset', () =>
  withTopic({}, async (_cluster, client, topic) => {
    const send = (least: number, greatest: number, text: string): Promise<unknown> =>
      client.produce([
        { ...slotOf(topic, 0, batchOf([text])), leastKeyHash: least, greatestKeyHash: greatest },
      ])
    await send(0, 10, 'low')
    await send(20, 30, 'high')
    await send(8, 25, 'both')
    await send(40, 50, 'beyond')
    const span = { least: 20, greatest: 30 }
    await open(client, topic, [{ partition: 0, offset: 0 }], 1 << 20, span)
    await client.pushed((p) => p.some((push) => push.nextOffset === 4))
    assert.deepEqual(values(client.pushes), ['high', 'both'])
    await send(60, 70, 'later')
    await client.pushed((p) => p.some((push) => push.nextOffset === 5))
    assert.deepEqual(values(client.pushes), ['high', 'both'])
  }))

test('a stream reports an error for each unreadable partition and delivers the others', () =>
  withTopic({ partitions: 2 }, async (_cluster, client, topic) => {
    await client.send(topic, 1, 'a')
    const places = [
      { partition: 0, offset: 9 },
      { partition: 7, offset: 0 },
      { partition: 1, offset: 0 },
    ]
    const { response } = await open(client, topic, places, 1 << 20)
    assert.deepEqual(
      response.partitions.map((p) => p.error),
      ['OFFSET_OUT_OF_RANGE', 'UNKNOWN_PARTITION', undefined],
    )
    await client.pushed((p) => values(p, 2).length === 1)
  }))

test('tail reads touch no file, and a reader behind the cache gets all records in order', () =>
  withTopic({ segmentEntries: 10 }, async (cluster, writer, topic) => {
    for (let i = 0; i < 30; i++) await writer.send(topic, 0, `${i}`)
    // A restart empties the cache.
    await cluster.start(0)
    const client = await rawClient(cluster)
    for (let i = 30; i < 35; i++) await client.send(topic, 0, `${i}`)
    await cluster.sleep(1000)
    let reads = 0
    cluster.machine().disk.before = ({ kind }) => {
      if (kind === 'read') reads++
    }
    await open(client, topic, [{ partition: 0, offset: 31 }], 1 << 20)
    await client.pushed((p) => values(p).length === 4)
    assert.equal(reads, 0)
    client.pushes.length = 0
    await open(client, topic, [{ partition: 0, offset: 0 }], 1 << 20)
    await client.pushed((p) => values(p).length === 35)
    assert.ok(reads > 0)
    assert.deepEqual(
      values(client.pushes),
      Array.from({ length: 35 }, (_, i) => `${i}`),
    )
  }))

test('a closed stream pushes no records and ignores further credit, and its id can be used again', () =>
  withTopic({}, async (_cluster, client, topic) => {
    const { id } = await open(client, topic, [{ partition: 0, offset: 0 }], 1 << 20)
    client.write(requestFrame(consumeClose, 1, id, {}))
    await client.send(topic, 0, 'a')
    await settled(client, topic)
    assert.deepEqual(client.pushes, [])
    // A grant for a stream that is not there any more is ignored.
    grant(client, id, 10)
    await settled(client, topic)
    const answer = client.answer(id)
    const partitions = [{ topicId: topic, partition: 0, offset: 0 }]
    client.write(
      requestFrame(consume, 1, id, { creditBytes: 1000, keySpan: undefined, partitions }),
    )
    readResponse(consume, await answer)
    await settled(client, topic)
    assert.deepEqual(values(client.pushes), ['a'])
  }))

test('deleting a topic ends its streams, polls and producers with UNKNOWN_TOPIC', () =>
  simulate(LONE, async (cluster) => {
    const client = await rawClient(cluster)
    const admin = await rawClient(cluster)
    const topic = await client.createTopic('t', { partitions: 2 })
    await client.send(topic, 0, 'a')
    const places = [
      { partition: 0, offset: 1 },
      { partition: 1, offset: 0 },
    ]
    await open(client, topic, places, 0)
    const polled = client.fetch(topic, 0, 1, { maxWaitMs: 10_000 })
    const release = holdWal(cluster.machine())
    const inFlight = client.produce([slotOf(topic, 0, batchOf(['in flight']))])
    await settled(client, topic)
    assert.equal(segmentLogs(cluster)[0]?.end, 2)
    const resumeAppends = holdAppends(cluster.machine())
    const held = client.produce([slotOf(topic, 0, batchOf(['held']))])
    await settled(client, topic)
    const deleted = admin.ask(deleteTopic, { name: 't' })
    assert.equal((await inFlight)[0]?.error, 'UNKNOWN_TOPIC')
    assert.equal((await held)[0]?.error, 'UNKNOWN_TOPIC')
    assert.equal((await polled).error, 'UNKNOWN_TOPIC')
    release()
    await deleted
    assert.deepEqual(segmentLogs(cluster), [])
    resumeAppends()
    const again = await client.createTopic('t')
    assert.notEqual(again, topic)
    assert.equal(await client.send(again, 0, 'new life'), 0)
    assert.equal((await client.fetch(topic, 0, 0)).error, 'UNKNOWN_TOPIC')
  }))

test('an idle stream with credit is pushed UNKNOWN_TOPIC when its topic is deleted', () =>
  withTopic({}, async (_cluster, client, topic) => {
    await open(client, topic, [{ partition: 3, offset: 0 }], 100)
    await client.ask(deleteTopic, { name: 't' })
    await client.pushed((p) => p.some((push) => push.error === 'UNKNOWN_TOPIC'))
  }))

test('retention drops sealed segments, and a reader below the new start offset is notified', () =>
  withTopic({ segmentEntries: 2, retentionMs: 1000 }, async (cluster, client, topic) => {
    for (let i = 0; i < 5; i++) await client.send(topic, 0, `${i}`)
    const { id } = await open(client, topic, [{ partition: 0, offset: 0 }], 1)
    await client.pushed((p) => p.length === 1)
    await cluster.sleep(1000)
    await cluster.until(() => segmentLogs(cluster).length === 1)
    const refused = await client.fetch(topic, 0, 0)
    assert.deepEqual([refused.error, refused.logStart], ['OFFSET_OUT_OF_RANGE', 4])
    assert.equal((await client.fetch(topic, 0, 4)).error, undefined)
    grant(client, id, 1000)
    await client.pushed((p) => p.some((push) => push.error === 'OFFSET_OUT_OF_RANGE'))
  }))
