// How a consumer selects replicas: one test per rule, then a randomised test with a producer.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { prng } from '../../../src/base/prng.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/api.ts'
import { DEFAULT_CONNECT_TIMEOUT_MS } from '../../../src/client/network/timings.ts'
import { code } from '../../support/client/error-code.ts'
import { type ClusterWorld, clusterWorld } from '../../support/client/world.ts'
import { fc } from '../../support/fast-check.ts'
import { seedCount } from '../../support/seed-count.ts'

const SHAPE = { brokers: 3, partitions: 1, replicationFactor: 3 }

/** Sends values to partition 0, and tells everybody. */
async function fill(w: ClusterWorld, ...values: string[]): Promise<void> {
  const producer = w.client.producer({ lingerMs: 0, maxBatchRecords: 1 })
  await w.until(producer.sendBatch(values.map((value) => ({ topic: 't', partition: 0, value }))))
  await w.until(producer.close())
  w.cluster.spread()
}

interface Reader {
  readonly values: string[]
  /** Of what ended it. */
  error: unknown
}

/** Reads on in the background; offsets must follow one another in each partition. */
function reader(w: ClusterWorld, options: Partial<ConsumerOptions> = {}): Reader {
  const consumer = w.client.consumer({ topic: 't', ...options })
  const found: Reader = { values: [], error: undefined }
  const next = new Map<number, number>()
  const run = async (): Promise<void> => {
    for await (const { partition, offset, value } of consumer) {
      const expected = next.get(partition)
      assert.ok(expected === undefined || expected === offset, `${offset} behind ${expected}`)
      next.set(partition, offset + 1)
      found.values.push(Buffer.from(value ?? []).toString())
    }
  }
  run().catch((error: unknown) => {
    found.error = error
  })
  return found
}

/** The brokers that partition 0 is read from. */
function readFrom(w: ClusterWorld, partition: number = 0): number[] {
  return w.cluster.members.flatMap(({ index, broker }) =>
    broker.streams.readersOf(partition) > 0 ? [index] : [],
  )
}

test('a consumer prefers a replica on its host, then in its rack, and spreads partitions over ties', async () => {
  const shape = { brokers: 4, partitions: 8, replicationFactor: 4 }
  for (const [options, expected] of [
    [{ hostLabel: 'host 2', rackLabel: 'rack 1' }, [2]],
    [{ hostLabel: 'elsewhere', rackLabel: 'rack 1' }, [1, 3]],
    [{}, [0, 1, 2, 3]],
  ] as const) {
    await using w = await clusterWorld(shape, 1, options)
    const { values } = reader(w)
    await w.pass(100)
    const counts = new Map<number, number>()
    for (let partition = 0; partition < 8; partition++) {
      const [index = -1, ...more] = readFrom(w, partition)
      assert.deepEqual(more, [], 'each partition is read once')
      counts.set(index, (counts.get(index) ?? 0) + 1)
    }
    assert.deepEqual(
      [...counts.keys()].toSorted((a, b) => a - b),
      expected,
    )
    for (const count of counts.values()) assert.equal(count, 8 / expected.length)
    await fill(w, 'a')
    await w.pass(100)
    assert.deepEqual(values, ['a'])
  }
})

test('readers of one partition spread over equally near replicas', async () => {
  await using w = await clusterWorld(SHAPE)
  for (let i = 0; i < 30; i++) reader(w)
  await w.pass(100)
  const counts = w.cluster.members.map(({ broker }) => broker.streams.readersOf(0))
  assert.ok(
    counts.every((count) => count >= 5),
    counts.join(),
  )
})

test('a partition whose broker dies resumes at the same offset on another replica, without affecting others', async () => {
  await using w = await clusterWorld({ brokers: 3, partitions: 3, replicationFactor: 3 })
  const { values } = reader(w)
  await fill(w, '0', '1')
  await w.pass(100)
  const [index = -1] = readFrom(w)
  const accepted = w.cluster.members.map(({ broker }) => broker.accepted)
  await w.cluster.down(index)
  await w.pass(100)
  assert.notDeepEqual(readFrom(w), [index])
  assert.equal(readFrom(w).length, 1)
  w.cluster.moveAndSpread(
    0,
    [0, 1, 2].filter((other) => other !== index),
  )
  await fill(w, '2')
  await w.pass(100)
  assert.deepEqual(values, ['0', '1', '2'])
  for (const { broker, index: other } of w.cluster.members) {
    if (other !== index)
      assert.equal(broker.accepted, accepted[other], 'no connection was made anew')
  }
})

test('each historical segment is read from its own replicas', async () => {
  await using w = await clusterWorld({ ...SHAPE, replicationFactor: 1, brokers: 4 })
  await fill(w, '0', '1')
  for (const [index, value] of [
    [1, '2'],
    [2, '3'],
    [3, '4'],
  ] as const) {
    w.cluster.moveAndSpread(0, [index])
    await fill(w, value)
  }
  const all = reader(w)
  const some = reader(w, { from: { offset: 1 } })
  await w.pass(1000)
  assert.deepEqual(all.values, ['0', '1', '2', '3', '4'])
  assert.deepEqual(some.values, ['1', '2', '3', '4'])
})

test('a consumer trusts OFFSET_OUT_OF_RANGE only from the leader, not from a lagging replica', async () => {
  await using w = await clusterWorld(SHAPE, 1, { hostLabel: 'host 1' })
  await fill(w, '0')
  Object.assign(w.cluster.member(1), { lags: true, lies: true })
  await fill(w, '1', '2')
  const read = reader(w, { from: { offset: 2 }, onOffsetOutOfRange: 'earliest' })
  await w.pass(1000)
  assert.deepEqual(read.values, ['2'])
  const beyond = reader(w, { from: { offset: 4 } })
  await w.pass(1000)
  assert.ok(code('OFFSET_OUT_OF_RANGE')(beyond.error as never))
  assert.deepEqual(read.error, undefined)
})

test('a reader backs off in a redirect loop and continues once a replica is up to date', async () => {
  await using w = await clusterWorld({ ...SHAPE, replicationFactor: 1 })
  await fill(w, '0')
  // 1 believes that 0 has it, 0 knows that 1 does.
  w.cluster.member(1).lags = true
  w.cluster.moveAndSpread(0, [1])
  const read = reader(w, { from: { offset: 1 } })
  await w.pass(10_000)
  assert.deepEqual(read.error, undefined)
  const bytes = w.cluster.members.reduce((sum, { broker }) => sum + broker.receivedBytes, 0)
  assert.ok(bytes < 20_000, `${bytes} bytes in 10 s`)
  w.cluster.member(1).lags = false
  w.cluster.spread()
  await fill(w, '1')
  await w.pass(2000)
  assert.deepEqual(read.values, ['1'])
})

test('a consumer that was redirected to silent brokers follows a fail-over after one time-out', async () => {
  await using w = await clusterWorld({ ...SHAPE, brokers: 4, replicationFactor: 1 })
  w.cluster.moveAndSpread(0, [0])
  const { values } = reader(w)
  await w.pass(1000)
  for (const index of [1, 2, 3]) w.cluster.member(index).broker.setDeaf(true)
  w.cluster.moveAndSpread(0, [1, 2, 3])
  await w.pass(1000)
  assert.deepEqual(readFrom(w), [])
  w.cluster.moveAndSpread(0, [0])
  await fill(w, '0')
  await w.pass(DEFAULT_CONNECT_TIMEOUT_MS)
  assert.deepEqual(values, ['0'])
})

test('after a fail-over, a consumer asks a replica that had refused it before it tries a dead one', async () => {
  const shape = { ...SHAPE, brokers: 5, replicationFactor: 1 }
  await using w = await clusterWorld(shape, 1, { hostLabel: 'host 1' })
  w.cluster.member(1).lags = true
  w.cluster.moveAndSpread(0, [4, 1, 2, 3])
  await fill(w, '0')
  await w.cluster.down(4)
  for (const index of [2, 3]) {
    w.cluster.member(index).broker.setDeaf(true)
    w.cluster.member(index).up = false
  }
  const { values } = reader(w, { from: { offset: 0 } })
  await w.pass(1000)
  assert.deepEqual(values, [])
  w.cluster.member(1).lags = false
  w.cluster.moveAndSpread(0, [0])
  await w.pass(DEFAULT_CONNECT_TIMEOUT_MS)
  assert.deepEqual(values, ['0'])
})

test('a consumer switches replicas when its replica goes silent without closing the connection', async () => {
  await using w = await clusterWorld(SHAPE, 1, { hostLabel: 'host 1' })
  const { values } = reader(w)
  await fill(w, '0')
  await w.pass(20_000)
  assert.deepEqual(readFrom(w), [1])
  const { broker } = w.cluster.member(1)
  assert.equal(
    broker.accepted,
    1,
    'a broker that answers keeps its connection, however quiet the log is',
  )
  broker.setDeaf(true)
  w.cluster.member(1).lags = true
  await fill(w, '1')
  await w.pass(10_000)
  assert.deepEqual(values, ['0', '1'])
})

test('a consumer returns to the nearest replica after that replica recovers', async () => {
  await using w = await clusterWorld(SHAPE, 1, { hostLabel: 'host 1' })
  const { values } = reader(w)
  await fill(w, '0')
  await w.pass(100)
  assert.deepEqual(readFrom(w), [1])
  await w.cluster.down(1)
  await w.pass(1000)
  assert.notDeepEqual(readFrom(w), [1])
  await w.cluster.up(1)
  await fill(w, '1')
  await w.pass(60_000)
  assert.deepEqual(readFrom(w), [1])
  await fill(w, '2')
  await w.pass(1000)
  assert.deepEqual(values, ['0', '1', '2'])
})

test('property: each record is stored and consumed once, in order, while leaders move and brokers fail [long]', async () => {
  await fc.assert(
    fc.asyncProperty(fc.integer({ min: 0, max: 2 ** 31 }), (seed) => underFaults(seed)),
    { numRuns: seedCount(25, 10), includeErrorInReport: true },
  )
})

const BROKERS = 4
const PARTITIONS = 3
const RECORDS = 150

async function underFaults(seed: number): Promise<void> {
  const chance = prng(seed)
  const shape = { brokers: BROKERS, partitions: PARTITIONS, replicationFactor: 2 }
  await using w = await clusterWorld(
    seed % 2 === 0 ? shape : { ...shape, replicationFactor: 3 },
    seed,
  )
  const { cluster } = w
  const producer = w.client.producer({ maxBatchRecords: 3, lingerMs: 0 })
  const consumer = w.client.consumer({ topic: 't', prefetchBytes: 400 })
  const sent: string[][] = Array.from({ length: PARTITIONS }, () => [])
  const read: string[][] = Array.from({ length: PARTITIONS }, () => [])
  const reading = (async () => {
    let count = 0
    for await (const { partition, offset, value } of consumer) {
      const mine = read[partition] as string[]
      assert.equal(offset, mine.length, `partition ${partition}`)
      mine.push(Buffer.from(value ?? []).toString())
      if (++count === RECORDS) return
      if (chance.below(30) === 0) consumer.seek(partition, offset + 1)
    }
  })()
  // Not awaited until the check below.
  reading.catch(() => {})
  const sends: Promise<unknown>[] = []
  for (let i = 0; i < RECORDS; i++) {
    const partition = chance.below(PARTITIONS)
    sent[partition]?.push(`${i}`)
    sends.push(producer.send({ topic: 't', partition, value: `${i}` }))
    if (chance.below(2) === 0) await w.pass(chance.below(200))
    if (chance.below(4) === 0) await trouble(w, chance)
    if (chance.below(3) === 0) cluster.spread()
  }
  await w.pass(chance.below(3000))
  for (const member of cluster.members) {
    Object.assign(member, { lags: false, lies: false })
    member.broker.setDeaf(false)
    member.broker.fate = () => ({ kind: 'answer' })
    if (!member.up) await cluster.up(member.index)
  }
  cluster.spread()
  const settled = w.until(Promise.all(sends))
  await settled
  cluster.spread()
  assert.deepEqual(
    Array.from({ length: PARTITIONS }, (_, partition) => cluster.values(partition)),
    sent,
  )
  await w.until(reading)
  assert.deepEqual(read, sent)
}

/** One thing goes wrong, or right again. */
async function trouble({ cluster }: ClusterWorld, chance: ReturnType<typeof prng>): Promise<void> {
  const member = cluster.member(chance.below(BROKERS))
  const partition = chance.below(PARTITIONS)
  const dice = chance.below(10)
  if (dice < 4) {
    const first = chance.below(BROKERS)
    const count = cluster.topic.policy.replicationFactor
    cluster.move(
      partition,
      Array.from({ length: count }, (_, i) => (first + i) % BROKERS),
    )
  } else if (dice < 6) {
    if (member.up) await cluster.down(member.index)
    else await cluster.up(member.index)
  } else if (dice === 6) member.lags = !member.lags
  else if (dice === 7) member.lies = !member.lies
  else if (dice === 8) member.broker.setDeaf(chance.below(2) === 0)
  else {
    const fate = { kind: 'reset', stored: chance.below(2) === 0 } as const
    let left = 2
    member.broker.fate = () => (left-- > 0 ? fate : { kind: 'answer' })
  }
}

test('data from lost streams counts towards the buffer limit of a reader that switches brokers', async () => {
  await using w = await clusterWorld(SHAPE)
  await fill(w, ...Array.from({ length: 40 }, () => 'x'.repeat(1000)))
  const consumer = w.client.consumer({ topic: 't', prefetchBytes: 5000 })
  await w.until(consumer[Symbol.asyncIterator]().next())
  for (let moves = 0; moves < 3; moves++) {
    await w.pass(100)
    for (const { broker } of w.cluster.members) broker.breakConnections()
  }
  await w.pass(1000)
  const pushed = w.cluster.members.reduce((sum, { broker }) => sum + broker.pushedBytes, 0)
  // The credit, what one batch may go beyond it, and one more for each new stream.
  assert.ok(pushed <= 5000 + 6 * 1100, `${pushed} bytes`)
})

test('a partition that leaves a stream does not take its credit from the others', async () => {
  await using w = await clusterWorld({ brokers: 2, partitions: 2, replicationFactor: 1 })
  w.cluster.moveAndSpread(0, [0])
  w.cluster.moveAndSpread(1, [0])
  const consumer = w.client.consumer({ topic: 't', prefetchBytes: 5000 })
  const partitions: number[] = []
  void (async () => {
    for await (const { partition } of consumer) {
      partitions.push(partition)
      await w.sleep(1000)
    }
  })()
  await w.pass(100)
  await fill(w, ...Array.from({ length: 5 }, () => 'x'.repeat(1000)))
  w.cluster.moveAndSpread(0, [1])
  await w.until(w.client.producer().send({ topic: 't', partition: 1, value: 'other' }))
  await w.pass(10_000)
  assert.deepEqual(partitions, [0, 0, 0, 0, 0, 1])
})
