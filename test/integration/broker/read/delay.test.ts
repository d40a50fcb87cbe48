// The read delay, on brokers whose event loops report a given load.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RangeWorkMeter } from '../../../../src/broker/range/range-work-meter.ts'
import { ReadPacer } from '../../../../src/broker/read/read-delay.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/topic/system-topics.ts'
import type { Cluster } from '../../../../src/sim/cluster.ts'
import { METADATA } from '../../../../src/wire/kafka/messages/metadata.ts'
import { numbers } from '../../../support/groups/records.ts'
import {
  batchOfSize,
  locate,
  poll,
  send,
  splitOrMerge,
  timestampsIn,
} from '../../../support/kafka/partition.ts'
import { connectKafka } from '../../../support/kafka/raw-client.ts'
import { KAFKA_CLUSTER } from '../../../support/setups.ts'
import { simulate } from '../../../support/simulate.ts'
import { SPLIT, withLoad } from '../elastic/work-support.ts'

const LIMIT_MS = 250
/** More than a round trip. */
const AT_ONCE_MS = 20

function delayMsOf(cluster: Cluster, broker: number = 0): number {
  return (
    1000 *
    (cluster.machine(broker).metrics.readGauge('eastguard_read_delay_seconds') ?? assert.fail())
  )
}

/** Another topic is written throughout, unless `writes.areOn` is cleared. */
function withBusyLoop(
  { load = 0.95, readDelayMsMax = LIMIT_MS, brokers = 1, busyUntilMs = Infinity },
  body: (cluster: Cluster, writes: { areOn: boolean }) => Promise<void>,
): Promise<void> {
  return simulate(
    KAFKA_CLUSTER,
    {
      brokers,
      settings: () => ({ readDelayMsMax, defaultReplicationFactor: brokers }),
      ports: ({ metrics, clock }) => ({
        metrics: {
          ...metrics,
          eventLoopBusyMs: () => load * Math.min(busyUntilMs, clock.monotonic()),
        },
      }),
    },
    async (cluster) => {
      for (const topic of ['t', 'other'])
        await cluster.admin.createTopic(topic, {
          policy: { partitions: 2, replicationFactor: brokers },
        })
      const producer = cluster.client.producer()
      const writes = { areOn: true }
      const writing = (async () => {
        for (; writes.areOn; await cluster.sleep(50))
          await producer.send({ topic: 'other', value: 'v' })
      })()
      await cluster.sleep(3000)
      await body(cluster, writes)
      writes.areOn = false
      await writing
    },
  )
}

/** Fetches one batch of `bytes`, and returns how long the fetch of the next one takes. */
async function nextFetchMs(
  cluster: Cluster,
  { bytes = 200, isBehind = false, maxWaitMs = 500, minBytes = 1, sendsAnother = false } = {},
): Promise<number> {
  const client = await (await connectKafka(cluster)).identifyAs('apache-kafka-java')
  const { baseOffset } = await send(client, batchOfSize(bytes, 1))
  if (isBehind) await send(client, batchOfSize(200, 2))
  assert.deepEqual(timestampsIn(await poll(client, baseOffset, { maxBytes: bytes })), [1])
  if (!isBehind) await send(client, batchOfSize(200, 2))
  const startMs = cluster.now
  const fetched = poll(client, baseOffset + 1, { maxWaitMs, minBytes })
  if (sendsAnother) await cluster.sleep(5).then(() => client.call(METADATA, { topics: [] }))
  assert.deepEqual(timestampsIn(await fetched), [2])
  return cluster.now - startMs
}

function assertBetween(value: number, least: number, most: number): void {
  assert.ok(value >= least && value <= most, `${value} is not between ${least} and ${most}`)
}

test('a busy broker delays a fetch only after a small response that reached the end', () =>
  withBusyLoop({}, async (cluster) => {
    assert.equal(delayMsOf(cluster), LIMIT_MS)
    assertBetween(await nextFetchMs(cluster), LIMIT_MS / 2, LIMIT_MS)
    for (const unlike of [{ bytes: 65_536 }, { isBehind: true }, { minBytes: 0 }, { maxWaitMs: 0 }])
      assertBetween(await nextFetchMs(cluster, unlike), 0, AT_ONCE_MS)
  }))

test("the delay counts towards a fetch's wait, and ends with the next request", () =>
  withBusyLoop({}, async (cluster) => {
    assertBetween(await nextFetchMs(cluster, { maxWaitMs: 60 }), 60, 60 + AT_ONCE_MS)
    assertBetween(await nextFetchMs(cluster, { minBytes: 10_000 }), 500, 500 + AT_ONCE_MS)
    assertBetween(await nextFetchMs(cluster, { sendsAnother: true }), 0, AT_ONCE_MS)
  }))

test('a busy broker without writes has no delay', () =>
  withBusyLoop({}, async (cluster, writes) => {
    writes.areOn = false
    await cluster.until('the delay has ended', () => delayMsOf(cluster) === 0)
  }))

test('a saturation without readers leaves no delay for later ones', () =>
  withBusyLoop({ load: 1, busyUntilMs: 50_000 }, async (cluster) => {
    await cluster.sleep(58_000 - cluster.now)
    assertBetween(await nextFetchMs(cluster), 0, AT_ONCE_MS)
  }))

test('a stream is not delayed after a large response', () =>
  withBusyLoop({}, async (cluster) => {
    const producer = cluster.client.producer({ codec: 'none' })
    const write = () => producer.send({ topic: 't', partition: 0, value: new Uint8Array(65_536) })
    const waits: number[] = []
    await write()
    let ackedAtMs = cluster.now
    for await (const _ of cluster.client.consumer({ topic: 't', from: 'earliest' })) {
      if (waits.push(cluster.now - ackedAtMs) === 5) break
      await write()
      ackedAtMs = cluster.now
    }
    assertBetween(Math.max(...waits.slice(1)), 0, AT_ONCE_MS)
  }))

test('the batches of one request count as one response that the delay has saved', (t) =>
  withBusyLoop({}, async (cluster) => {
    const { mock } = t.mock.method(RangeWorkMeter.prototype, 'onResponsesSaved')
    const producer = cluster.client.producer()
    const write = () =>
      producer.sendBatch([0, 1].map((partition) => ({ topic: 't', partition, value: 'v' })))
    await write()
    let read = 0
    for await (const _ of cluster.client.consumer({ topic: 't', from: 'earliest' })) {
      if (++read === 2) await write().then(write).then(write)
      if (read === 8) break
    }
    assert.deepEqual(
      mock.calls.map((call) => call.arguments),
      [[2]],
    )
  }))

test('delayed fetches get each record once through a split, a merge and a fail-over [long]', (t) =>
  withBusyLoop({ brokers: 3 }, async (cluster) => {
    const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
    const producer = cluster.client.producer()
    let sent = 0
    const write = () => producer.send({ topic: 't', partition: 0, value: 'v', timestamp: sent++ })
    const read: number[] = []
    let found = await locate(cluster)
    const fetch = () =>
      poll(found.leader, read.length, { maxWaitMs: 500 }).then((fetched) =>
        read.push(...timestampsIn(fetched)),
      )
    for (const event of ['split', 'merge', 'kill']) {
      await write().then(fetch)
      mock.resetCalls()
      const delayed = event === 'kill' ? assert.rejects(fetch(), /closed the connection/) : fetch()
      await write()
      assert.equal(mock.callCount(), 1)
      if (event === 'kill') cluster.machineAt(found.node.host).kill()
      else await splitOrMerge(cluster)
      await Promise.all([delayed, write(), cluster.sleep(10_000)])
      found = await locate(cluster, found.other)
      while (read.length < sent) await fetch()
    }
    assert.deepEqual(read, numbers(9))
  }))

/** The longest time from an acknowledgement to the delivery, while a record is sent every 20 ms. */
async function longestDeliveryMs(cluster: Cluster): Promise<number> {
  const producer = cluster.client.producer()
  await cluster.admin.createTopic('stream', { policy: { partitions: 2 } })
  const ackedAtMs: number[] = []
  const sending = (async () => {
    await cluster.sleep(1000)
    for (const timestamp of numbers(50)) {
      await producer.send({ topic: 'stream', partition: timestamp % 2, value: 'v', timestamp })
      ackedAtMs.push(cluster.now)
      await cluster.sleep(20)
    }
  })()
  const delays: number[] = []
  for await (const { timestamp } of cluster.client.consumer({ topic: 'stream', from: 'earliest' }))
    if (delays.push(cluster.now - (ackedAtMs[timestamp] ?? cluster.now)) === 50) break
  await sending
  return Math.max(...delays)
}

test('a busy broker delays a stream by at most the limit', () =>
  withBusyLoop({}, async (cluster) =>
    assertBetween(await longestDeliveryMs(cluster), LIMIT_MS / 2, LIMIT_MS),
  ))

test('a quiet stream gets all partitions of one commit at once', () =>
  withBusyLoop({}, async (cluster) => {
    const records = [0, 1].map((partition) => ({ topic: 't', partition, value: 'v' }))
    const sent = cluster.sleep(1000).then(() => cluster.client.producer().sendBatch(records))
    const times: number[] = []
    for await (const _ of cluster.client.consumer({ topic: 't', from: 'earliest' }))
      if (times.push(cluster.now) === 2) break
    await sent
    assertBetween(Math.max(...times) - Math.min(...times), 0, AT_ONCE_MS)
  }))

for (const [title, setup] of [
  ['a broker below saturation', { load: 0.7 }],
  ['a limit of 0', { readDelayMsMax: 0 }],
] as const) {
  test(`${title} delays neither fetches nor streams`, () =>
    withBusyLoop(setup, async (cluster) => {
      assertBetween(await nextFetchMs(cluster), 0, AT_ONCE_MS)
      assertBetween(await longestDeliveryMs(cluster), 0, AT_ONCE_MS)
    }))
}

test('the readers of a system topic are not delayed', (t) =>
  withBusyLoop({}, async (cluster) => {
    const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
    const commit = () => cluster.admin.resetOffsets('g', 'latest', { topic: 'other' })
    await commit()
    const stream = cluster.client.consumer({ topic: OFFSETS_TOPIC, from: 'earliest' })
    const kafka = await connectKafka(cluster)
    let left = 10
    for await (const { partition } of stream) {
      const ends = await cluster.admin.listOffsets(OFFSETS_TOPIC, 'latest')
      await commit()
      const partitions = [
        { partition, fetchOffset: ends[partition]?.offset, partitionMaxBytes: 2 ** 20 },
      ]
      const fetched = await poll(kafka, 0, {
        maxWaitMs: 500,
        topics: [{ topic: OFFSETS_TOPIC, partitions }],
      })
      assert.notDeepEqual(timestampsIn(fetched), [])
      if (--left === 0) break
    }
    assert.equal(mock.callCount(), 0)
  }))

test('a delayed group gets each committed record once through a split, a merge and a fail-over [long]', (t) =>
  withBusyLoop({ brokers: 3 }, async (cluster) => {
    const { mock } = t.mock.method(ReadPacer.prototype, 'wait')
    const producer = cluster.client.producer()
    const teller = cluster.client.producer({ transactionalId: 'teller' })
    const record = (timestamp: number) => ({ topic: 't', partition: 0, value: 'v', timestamp })
    let sent = 0
    const sendSome = async (): Promise<void> => {
      for (const _ of numbers(20)) await producer.send(record(sent++)).then(() => cluster.sleep(30))
    }
    const read: number[] = []
    const reading = (async () => {
      for await (const { timestamp } of cluster.client.consumer({
        group: 'g',
        topics: ['t'],
        from: 'earliest',
      }))
        if (read.push(timestamp) === 100) break
    })()
    await sendSome()
    await cluster.until(() => read.length > 0)
    const aborted = teller.transaction(async (tx) => {
      await tx.send(record(1000))
      await sendSome()
      throw new Error('cancelled')
    })
    await assert.rejects(aborted, /cancelled/)
    for (const _ of ['split', 'merge']) await Promise.all([splitOrMerge(cluster), sendSome()])
    const { node } = await locate(cluster)
    cluster.kill(cluster.machines.findIndex(({ host }) => host === node.host))
    await sendSome()
    await reading
    assert.deepEqual(read, numbers(100))
    assert.ok(mock.callCount() > 5)
  }))

test('a leader whose saturation the delay hides is still relieved [long]', () =>
  withLoad({ settings: () => ({ readDelayMsMax: LIMIT_MS }) }, async (load, cluster) => {
    await load.create('t')
    load.produce({ topic: 't', rate: 100 })
    load.consume('t', 3, 100)
    await cluster.sleep(12_000)
    const [leader = 0] = await load.leaders('t')
    assert.ok(delayMsOf(cluster, leader) > 0 && Math.max(...load.loads) < 0.75, load.loads.join())
    await cluster.sleep(40_000)
    assert.ok(load.count(SPLIT) > 0)
  }))

test('a range whose work the delay hides does not merge [long]', () =>
  withLoad(
    { brokers: 1, settings: () => ({ readDelayMsMax: LIMIT_MS }) },
    async (load, cluster) => {
      await load.create('t', { replicationFactor: 1 })
      await cluster.admin.splitRange('t', 0)
      load.background.set(0, 0.3)
      load.produce({ topic: 't', rate: 40 })
      load.consume('t', 8, 100)
      await cluster.sleep(12_000)
      await cluster.admin.alterTopic('t', { mergeWindowMs: 5000 })
      await cluster.sleep(12_000)
      assert.ok(delayMsOf(cluster) > 0 && Math.max(...load.loads) < 0.75, load.loads.join())
      assert.equal((await load.active('t')).length, 2)
    },
  ))
