// Fetch sessions while their partitions are trimmed, compacted, resized or moved, in virtual time.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EMPTY } from '../../../../src/base/bytes.ts'
import { batchEndOffset, batchesIn } from '../../../../src/model/batch/decode.ts'
import { MIB } from '../../../../src/model/topic/policy.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { limitsWith, poolsInUse } from '../../../support/broker/memory.ts'
import {
  batchAt,
  first,
  locate,
  send,
  splitOrMerge,
  timestampsIn,
  withTopic,
} from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { allVia, errorName, RawTransaction } from '../../../support/kafka/raw-transaction.ts'
import {
  KAFKA_CLUSTER,
  kafkaListener,
  setDiskFull,
  unsecured,
  WITH_RESERVE,
} from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { Consumer, connectWithTopic, type Options, write } from './session-consumer.ts'
import { assertError } from './support.ts'

const SETTINGS = { kafka: kafkaListener(0), metadataShards: 1 }
const ONE_BROKER = unsecured(1, SETTINGS)
const LONG_POLL = { maxWaitMs: 25_000 }

/** Returns the timestamps or the error of each partition that has any, and moves past the records. */
async function take(consumer: Consumer, options?: Options) {
  const { error, listed } = await consumer.call(options)
  assert.equal(error, 'NONE')
  const taken: Record<number, number[] | string> = {}
  for (const each of listed) {
    const last = batchesIn(each.records ?? EMPTY).at(-1)
    if (each.errorCode !== 0) taken[each.partitionIndex] = errorName(each.errorCode)
    if (last === undefined) continue
    taken[each.partitionIndex] = timestampsIn(each)
    consumer.offsets.set(each.partitionIndex, batchEndOffset(last))
  }
  return taken
}

/** Runs `events` during a long poll, which must end soon after them. */
async function takeAfter(
  cluster: Cluster,
  consumer: Consumer,
  events: () => Promise<unknown>,
  options?: Options,
) {
  const taken = take(consumer, { ...LONG_POLL, ...options })
  await cluster.sleep(100)
  await events()
  const doneMs = cluster.now
  await taken
  assert.ok(cluster.now - doneMs < 1000, `the fetch ended ${cluster.now - doneMs} ms late`)
  return await taken
}

for (const cause of ['DeleteRecords', 'retention'] as const) {
  /** Deletes all records. */
  const trim = async (cluster: Cluster, end: number): Promise<void> => {
    const { admin } = cluster
    if (cause === 'DeleteRecords') await admin.deleteRecords('t', 'latest')
    else await admin.alterTopic('t', { retentionMs: 1000, segmentMs: 1000 })
    const isTrimmed = async () => first(await admin.listOffsets('t', 'earliest')).offset === end
    await cluster.until('the deletion', isTrimmed)
    await admin.alterTopic('t', { retentionMs: -1 })
  }

  test(`after ${cause}, an idle partition reports its start, and one that was behind is out of range`, () =>
    simulate(ONE_BROKER, async (cluster) => {
      const producer = await connectWithTopic(cluster)
      const consumer = new Consumer(await connectKafka(cluster), 3)
      await write(producer, 0, 1)
      assert.deepEqual(await take(consumer), { 0: [1] })
      assert.deepEqual(await take(consumer), {})
      await write(producer, 1, 2)
      await trim(cluster, 1)
      const { listed } = await consumer.call(LONG_POLL)
      assert.deepEqual(
        listed
          .toSorted((a, b) => a.partitionIndex - b.partitionIndex)
          .map((each) => [each.partitionIndex, errorName(each.errorCode), each.logStartOffset]),
        [
          [0, 'NONE', 1],
          [1, 'OFFSET_OUT_OF_RANGE', -1],
        ],
      )
      assert.deepEqual(await take(consumer), { 1: 'OFFSET_OUT_OF_RANGE' })
      consumer.offsets.set(1, 1)
      for (const partition of [0, 1, 2]) {
        const taken = await takeAfter(cluster, consumer, () => write(producer, partition, 3))
        assert.deepEqual(taken, { [partition]: [3] })
      }
    }))

  test(`a fetch that waits at the end during ${cause} gets the next record`, () =>
    simulate(ONE_BROKER, async (cluster) => {
      const producer = await connectWithTopic(cluster)
      const consumer = new Consumer(await connectKafka(cluster), 3)
      await write(producer, 0, 1)
      await take(consumer)
      await take(consumer)
      const events = () => trim(cluster, 1).then(() => write(producer, 0, 2))
      assert.deepEqual(await takeAfter(cluster, consumer, events), { 0: [2] })
    }))

  test(`a fetch that waits for more bytes does not return records that ${cause} has deleted`, () =>
    simulate(ONE_BROKER, async (cluster) => {
      const producer = await connectWithTopic(cluster)
      const consumer = new Consumer(await connectKafka(cluster), 3)
      await take(consumer)
      const taken = take(consumer, { ...LONG_POLL, minBytes: MIB })
      await write(producer, 0, 1)
      await trim(cluster, 1)
      assert.deepEqual(await taken, { 0: 'OFFSET_OUT_OF_RANGE' })
    }))
}

test('a session reads on through a compaction, from the end and from a removed offset', () =>
  simulate(ONE_BROKER, async (cluster) => {
    await connectWithTopic(cluster, { cleanupPolicy: 'compact' })
    await using producer = cluster.client.producer()
    const put = (partition: number, key: string, timestamp: number) =>
      producer.send({ topic: 't', partition, key, value: 'v', timestamp })
    const consumer = new Consumer(await connectKafka(cluster), 3)
    for (const timestamp of [1, 2]) await put(0, 'a', timestamp)
    await put(1, 'a', 3)
    assert.deepEqual(await take(consumer), { 0: [1, 2], 1: [3] })
    assert.deepEqual(await take(consumer), {})
    for (const timestamp of [4, 5, 6]) await put(1, 'a', timestamp)
    await cluster.admin.compactTopic('t')
    assert.deepEqual(await take(consumer), { 1: [6] })
    const events = async () => {
      await cluster.admin.compactTopic('t')
      await put(0, 'a', 7)
    }
    assert.deepEqual(await takeAfter(cluster, consumer, events), { 0: [7] })
    await cluster.admin.compactTopic('t')
    consumer.offsets.set(0, 0)
    assert.deepEqual(await take(consumer), { 0: [7] })
  }))

test('a read_committed session waits behind an open transaction, and is told of its abort', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const producer = await connectWithTopic(cluster)
    const consumer = new Consumer(await connectKafka(cluster), 3)
    const committed = { isolationLevel: 1 }
    await take(consumer, committed)
    for (const ending of ['abort', 'time-out']) {
      const start = consumer.offsets.get(0) ?? assert.fail()
      const via = allVia(producer, 't', cluster.sleep)
      const transaction = await RawTransaction.start(via, ending, 5000)
      assert.equal(await transaction.produce(12, 1), 'NONE')
      await write(producer, 0, 2)
      assert.deepEqual(await take(consumer, committed), {})
      const other = await takeAfter(cluster, consumer, () => write(producer, 1, 3), committed)
      assert.deepEqual(other, { 1: [3] })
      const startMs = cluster.now
      const waiting = consumer.call({ ...committed, ...LONG_POLL })
      if (ending === 'abort') assert.equal(await transaction.end('abort', 5), 'NONE')
      const response = first((await waiting).listed.filter((each) => each.partitionIndex === 0))
      assert.ok(cluster.now - startMs < (ending === 'abort' ? 1000 : 20_000))
      const { producerId } = transaction.identity
      assert.deepEqual(response.abortedTransactions, [{ producerId, firstOffset: start }])
      assert.deepEqual(timestampsIn(response).slice(0, 2), [1, 2])
      assert.equal(response.lastStableOffset, start + 3)
      consumer.offsets.set(0, start + 3)
    }
  }))

test('a fetch that waits during a split or a merge gets the next record of each partition', () =>
  simulate(ONE_BROKER, async (cluster) => {
    const producer = await connectWithTopic(cluster, { partitions: 4 })
    const consumer = new Consumer(await connectKafka(cluster), 4)
    await take(consumer)
    for (const [step, partition] of [0, 0, 3, 3, 1, 2].entries()) {
      const events = () => splitOrMerge(cluster).then(() => write(producer, partition, step))
      assert.deepEqual(await takeAfter(cluster, consumer, events), { [partition]: [step] })
    }
  }))

test("a waiting session learns of a split's new leader when that stores a record", () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, node, epoch } = await withTopic(cluster)
    const consumer = new Consumer(await (await connectKafka(cluster, node)).identifyAs('kgo'), 2)
    consumer.leaderEpoch = epoch
    await take(consumer)
    await using producer = cluster.client.producer()
    const taken = await takeAfter(cluster, consumer, async () => {
      await splitOrMerge(cluster)
      await producer.send({ topic: 't', partition: 1, value: 'v' })
    })
    assert.match(String(taken[1]), /FENCED_LEADER_EPOCH|NOT_LEADER_OR_FOLLOWER/)
    consumer.offsets.delete(1)
    consumer.leaderEpoch = (await locate(cluster)).epoch
    consumer.epoch = 0
    assert.deepEqual(await takeAfter(cluster, consumer, () => write(leader, 0, 1)), { 0: [1] })
  }))

test('a session is sent to the follower in its rack, which wakes it for each record', () =>
  simulate(KAFKA_CLUSTER, async (cluster) => {
    const { leader, node, other } = await withTopic(cluster)
    const inRack = { rackId: other.rack ?? '' }
    const atLeader = new Consumer(await connectKafka(cluster, node), 2)
    const redirects = async () => {
      const startMs = cluster.now
      const { listed } = await atLeader.call({ ...inRack, ...LONG_POLL })
      assert.ok(cluster.now - startMs < 1000, 'the redirect is late')
      return listed.map((each) => [each.preferredReadReplica, ...timestampsIn(each)])
    }
    const expected = [[other.nodeId], [other.nodeId]]
    assert.deepEqual([await redirects(), await redirects()], [expected, expected])
    const consumer = new Consumer(await connectKafka(cluster, other), 2)
    await take(consumer, inRack)
    for (const [step, partition] of [0, 1, 1, 0].entries()) {
      const taken = await takeAfter(cluster, consumer, () => write(leader, partition, step), inRack)
      assert.deepEqual(taken, { [partition]: [step] })
    }
  }))

for (const victim of ['leader', 'other follower'] as const) {
  test(`a session on a follower gets each record once when the ${victim} crashes`, () =>
    simulate(KAFKA_CLUSTER, async (cluster) => {
      const { node, other } = await withTopic(cluster)
      const consumer = new Consumer(await connectKafka(cluster, other), 2)
      const written: number[][] = [[], []]
      const got: number[][] = [[], []]
      const reading = (async () => {
        while (got.flat().length < 8) {
          const taken = await take(consumer, { ...LONG_POLL, rackId: other.rack ?? '' })
          for (const [partition, each] of Object.entries(taken))
            if (typeof each === 'string') await cluster.sleep(100)
            else got[Number(partition)]?.push(...each)
        }
      })()
      await using producer = cluster.client.producer()
      const isVictim = ({ host }: { host: string }) =>
        victim === 'leader' ? host === node.host : host !== node.host && host !== other.host
      for (let timestamp = 0; timestamp < 8; timestamp++) {
        if (timestamp === 4) cluster.kill(cluster.machines.findIndex(isVictim))
        const partition = timestamp % 2
        await producer.send({ topic: 't', partition, value: 'v', timestamp })
        written[partition]?.push(timestamp)
        await cluster.sleep(500)
        assert.deepEqual(got, written)
      }
      await reading
    }))
}

test('a session on a full disk gets the stored records, none that was refused, and the next', () =>
  simulate(unsecured(1, { ...SETTINGS, ...WITH_RESERVE }), async (cluster) => {
    const producer = await connectWithTopic(cluster)
    const consumer = new Consumer(await connectKafka(cluster), 3)
    const setFull = async (isFull: boolean) => {
      setDiskFull(cluster, cluster.machine().host, isFull)
      await cluster.sleep(5000)
    }
    await take(consumer)
    await write(producer, 0, 1)
    await setFull(true)
    assert.deepEqual(await take(consumer), { 0: [1] })
    const events = async () => {
      assertError(await send(producer, batchAt([2])), 'KAFKA_STORAGE_ERROR')
      await setFull(false)
      await write(producer, 0, 3)
    }
    assert.deepEqual(await takeAfter(cluster, consumer, events), { 0: [3] })
  }))

for (const fits of [true, false]) {
  const memory = limitsWith(fits ? {} : { streams: 40 * MIB })
  test(`a consumer of 25,000 partitions gets each record ${fits ? 'within' : 'beyond'} the budget for sessions [long]`, () =>
    simulate(unsecured(1, { ...SETTINGS, memory }), async (cluster) => {
      const producer = await connectWithTopic(cluster, { partitions: 25_000 })
      const client = await connectKafka(cluster)
      const consumer = new Consumer(client, 25_000)
      assert.deepEqual(await take(consumer), {})
      for (const partition of [0, 24_999, 12_500]) {
        const events = async () => {
          if (partition === 12_500) await splitOrMerge(cluster)
          await write(producer, partition, 1)
        }
        assert.deepEqual(await takeAfter(cluster, consumer, events), { [partition]: [1] })
      }
      assert.equal((await consumer.call()).listed.length, fits ? 0 : 25_000)
      assert.equal(consumer.id > 0, fits)
      client.socket.destroy()
      await cluster.sleep(100)
      assert.deepEqual(poolsInUse(cluster.broker().memory), [])
    }))
}

test('a session that outgrows the budget ends, and its client reads on without one', () =>
  simulate(unsecured(1, { ...SETTINGS, memory: limitsWith({ streams: MIB }) }), async (cluster) => {
    const producer = await connectWithTopic(cluster, { partitions: 600 })
    const consumer = new Consumer(await connectKafka(cluster), 500)
    await take(consumer)
    for (let partition = 500; partition < 600; partition++) consumer.offsets.set(partition, 0)
    await write(producer, 599, 1)
    assert.equal(await consumer.fetch(), 'FETCH_SESSION_ID_NOT_FOUND')
    assert.deepEqual(await take(consumer), { 599: [1] })
    assert.deepEqual([consumer.id, poolsInUse(cluster.broker().memory)], [0, []])
  }))
