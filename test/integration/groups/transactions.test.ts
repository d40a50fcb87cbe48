// Transactions of the SDK that commit a group's offsets.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuardError } from '../../../src/base/errors.ts'
import { prng } from '../../../src/base/prng.ts'
import { sleep } from '../../../src/base/timing.ts'
import type { Client, ConsumerRecord, Producer } from '../../../src/client/api.ts'
import type { GroupConsumer } from '../../../src/client/group/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import type { SimProcess } from '../../../src/sim/process.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { seedCount } from '../../support/seed-count.ts'
import { simulate } from '../../support/simulate.ts'
import {
  crashBroker,
  createFilled,
  ONE_BROKER,
  uncommittedOf,
  values,
  withTopic,
  writeEach,
} from './support.ts'

const INPUT = { group: 'g', topic: 't', autoCommit: false }
const ABORTED = { code: 'TRANSACTION_ABORTED' }

function copy(
  producer: Producer,
  consumer: GroupConsumer,
  records: readonly ConsumerRecord[],
  afterSends?: () => unknown,
): Promise<void> {
  const output = records.map(({ partition, offset }) => ({
    topic: 'out',
    key: `${partition}`,
    value: `${partition}:${offset}`,
  }))
  return producer.transaction(
    async (tx) => {
      await tx.sendBatch(output)
      await afterSends?.()
    },
    { consumer, records },
  )
}

/** Copies the rest of the input. Then each record must have been output once, in order. */
async function assertCopiedOnce(c: Cluster, partitions: number, records: number): Promise<void> {
  const producer = c.client.producer({ transactionalId: 'last' })
  const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
  for await (const batch of consumer.batches()) await copy(producer, consumer, batch.records)
  await c.until(async () => (await c.admin.listTransactions()).length === 0, 300_000)
  const copied = await values(c, 'out')
  for (const partition of numbers(partitions))
    assert.deepEqual(
      copied.filter((value) => value.startsWith(`${partition}:`)),
      numbers(records).map((offset) => `${partition}:${offset}`),
    )
}

async function setUp(c: Cluster, client: Client = c.client) {
  await createFilled(c, 't', 1, 6)
  await createFilled(c, 'out', 2)
  const producer = client.producer({
    transactionalId: 'id',
    deliveryTimeoutMs: 2000,
    transactionTimeoutMs: 5000,
  })
  const consumer = client.consumer(INPUT)
  const iterator = consumer[Symbol.asyncIterator]()
  const take = async (count: number): Promise<ConsumerRecord[]> => {
    const records: ConsumerRecord[] = []
    while (records.length < count) records.push((await iterator.next()).value)
    return records
  }
  return { producer, consumer, take }
}

function isExpected(error: unknown): boolean {
  if (!(error instanceof EastGuardError)) return String(error) === 'Error: failed'
  return ['TRANSACTION_ABORTED', 'TIMEOUT', 'CONNECTION_FAILED'].includes(error.code)
}

function fail(): never {
  throw new Error('failed')
}

test('the records of an aborted transaction are delivered again', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    await copy(producer, consumer, await take(2))
    await assert.rejects(copy(producer, consumer, await take(2), fail), { message: 'failed' })
    const again = await take(3)
    assert.equal(again[0]?.offset, 2)
    await copy(producer, consumer, again)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

test('an aborted transaction can be repeated with the same records, but a committed one cannot', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    const records = await take(2)
    await assert.rejects(copy(producer, consumer, records, fail))
    await copy(producer, consumer, records)
    for (const _ of [1, 2]) await assert.rejects(copy(producer, consumer, records), ABORTED)
    assert.equal((await take(1))[0]?.offset, 2)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

test('a transaction that is queued behind an aborted one does not commit past its records', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    const [first, second] = [await take(2), await take(2)]
    const failed = copy(producer, consumer, first, fail)
    const queued = copy(producer, consumer, second)
    await assert.rejects(failed)
    await assert.rejects(queued, ABORTED)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

test('records that were delivered twice are refused', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    const before = await take(2)
    consumer.seek({ topic: 't', partition: 0, offset: 0 })
    await assert.rejects(copy(producer, consumer, [...before, ...(await take(3))]), ABORTED)
    assert.equal((await take(1))[0]?.offset, 0)
  }))

test("a transaction after the application's seek moves the committed offset back", () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    await copy(producer, consumer, await take(5))
    consumer.seek({ topic: 't', partition: 0, offset: 1 })
    await copy(producer, consumer, await take(2))
    await consumer.close()
    assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4', 't:0:5'])
  }))

test('a transaction is refused while an earlier record of its partition is unfinished', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    await take(1)
    consumer.defer()
    await assert.rejects(copy(producer, consumer, await take(1)), {
      code: 'INVALID_ARGUMENT',
      message: /earlier records/,
    })
  }))

test('a paused worker commits nothing after another member has taken its partition', () =>
  simulate(ONE_BROKER, async (c) => {
    const process = c.world.process('worker')
    const { producer, consumer, take } = await setUp(c, c.connect({}, process.ports))
    const paused = copy(producer, consumer, await take(3), () => process.pause())
    await c.until(() => process.paused, 500)
    const other = c.client.consumer({ ...INPUT, stopAtEnd: true })
    const successor = c.client.producer({ transactionalId: 'successor' })
    for await (const { records } of other.batches()) await copy(successor, other, records)
    process.resume()
    await assert.rejects(paused, ABORTED)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

test('run retries a failed transaction, and dead-letters only the record that keeps failing', () =>
  withTopic({ records: 8 }, async (c) => {
    for (const topic of ['out', 'dead']) await createFilled(c, topic, 1)
    const producer = c.client.producer({ transactionalId: 'id' })
    const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
    await consumer.run({
      deadLetterTopic: 'dead',
      retry: { attempts: 2 },
      eachBatch: ({ records }) =>
        copy(
          producer,
          consumer,
          records,
          () => records.some(({ offset }) => offset === 5) && fail(),
        ),
    })
    const output = await values(c, 'out')
    assert.deepEqual(
      output,
      [0, 1, 2, 3, 4, 6, 7].map((offset) => `0:${offset}`),
    )
    assert.deepEqual(await values(c, 'dead'), ['v5'])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

for (const how of [
  'times out in the queue',
  'runs on another producer',
  'is requested after an abort',
])
  test(`no record is skipped when the next transaction ${how}`, () =>
    simulate(ONE_BROKER, async (c) => {
      const { producer, consumer, take } = await setUp(c)
      const first = copy(producer, consumer, await take(2), () => c.sleep(3000).then(fail)).catch(
        String,
      )
      const records = await take(2)
      if (how === 'is requested after an abort') {
        await first
        void producer.transaction(() => c.sleep(500))
      }
      const next =
        how === 'runs on another producer'
          ? c.client.producer({ transactionalId: 'other' })
          : producer
      const second = assert.rejects(copy(next, consumer, records))
      if (how === 'is requested after an abort') await take(3)
      await Promise.all([first, second])
      assert.equal((await take(1))[0]?.offset, 0)
      await consumer.close()
      await assertCopiedOnce(c, 1, 6)
    }))

test('a batch can be split over several transactions', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer } = await setUp(c)
    for await (const { records } of consumer.batches()) {
      for (const record of records.slice(0, 4)) await copy(producer, consumer, [record])
      break
    }
    await assertCopiedOnce(c, 1, 6)
  }))

test('a consumer that is caught up commits past the markers of its input', () =>
  simulate(ONE_BROKER, async (c) => {
    for (const topic of ['t', 'out']) await createFilled(c, topic, 1)
    const producer = c.client.producer({ transactionalId: 'id' })
    for (const expected of [0, 2]) {
      await producer.transaction((tx) => tx.send({ topic: 't', value: 'v' }))
      const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
      for await (const record of consumer) await copy(producer, consumer, [record])
      assert.equal((await readText(c.client, 'out')).at(-1)?.value, `0:${expected}`)
      await c.admin.deleteRecords('t', 'latest')
    }
  }))

test('records that are held for a later transaction are not committed as a gap', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    await copy(producer, consumer, await take(2))
    await take(3)
    await c.sleep(3000)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

test('records of a deleted topic abort their transaction, and do not count for its successor', () =>
  simulate(ONE_BROKER, async (c) => {
    const { producer, consumer, take } = await setUp(c)
    const records = await take(4)
    await assert.rejects(
      copy(producer, consumer, records, () => c.admin.deleteTopic('t')),
      ABORTED,
    )
    await createFilled(c, 't', 1, 6)
    await c.sleep(80_000)
    await assert.rejects(copy(producer, consumer, records), ABORTED)
    await consumer.close()
    await assertCopiedOnce(c, 1, 6)
  }))

for (const code of ['PRODUCER_FENCED', 'INVALID_ARGUMENT'])
  test(`run ends with ${code} instead of dead-lettering records that are not at fault`, () =>
    simulate(ONE_BROKER, async (c) => {
      for (const topic of ['t', 'out', 'dead']) await createFilled(c, topic, 1)
      await c.client
        .producer()
        .sendBatch(numbers(4).map((i) => ({ topic: 't', key: `${i}`, value: 'v' })))
      const [fenced, current] = numbers(2).map(() =>
        c.client.producer({ transactionalId: 'id' }),
      ) as [Producer, Producer]
      for (const producer of [fenced, current]) await producer.transaction(() => {})
      const consumer = c.client.consumer({ ...INPUT, stopAtEnd: true })
      const running = consumer.run({
        deadLetterTopic: 'dead',
        concurrency: code === 'PRODUCER_FENCED' ? 1 : 4,
        async eachRecord(record) {
          await c.sleep(record.offset === 0 ? 50 : 0)
          await copy(code === 'PRODUCER_FENCED' ? fenced : current, consumer, [record])
        },
      })
      await assert.rejects(running, { code })
      assert.deepEqual(await readText(c.client, 'dead'), [])
      await assertCopiedOnce(c, 1, 4)
    }))

for (const seed of numbers(seedCount(60, 4)))
  test(`workers copy each record once through crashes, pauses, lost links and splits (seed ${seed}) [long]`, () =>
    simulate(ONE_BROKER, async (c) => {
      const random = prng(seed)
      const pick = (count: number): number => Math.floor(random.float() * count)
      const { network } = c.world
      await createFilled(c, 't', 4)
      await c.admin.createTopic('out', { policy: { partitions: 4, segmentEntries: 20 } })
      const unexpected: unknown[] = []
      const hosts: string[] = []
      let [started, commits] = [0, 0]
      const start = (slot: number): SimProcess => {
        hosts[slot] = `worker${started++}`
        const process = c.world.process(hosts[slot])
        const client = c.connect({}, process.ports)
        const producer = client.producer({
          transactionalId: `w${slot}`,
          deliveryTimeoutMs: 1500,
          transactionTimeoutMs: 3000,
        })
        const consumer = client.consumer(INPUT)
        const afterSends = (): unknown =>
          pick(8) === 0 ? fail() : sleep(process.ports.clock, pick(100))
        const handle = (records: readonly ConsumerRecord[]): Promise<unknown> =>
          copy(producer, consumer, records, afterSends).then(() => commits++)
        const loop = async (): Promise<void> => {
          let records: ConsumerRecord[] = []
          for await (const record of consumer) {
            if (records.push(record) < 1 + pick(6)) continue
            await handle(records).catch((error: unknown) => {
              if (!isExpected(error)) throw error
            })
            records = []
          }
        }
        loop().catch((error: unknown) => unexpected.push(error))
        return process
      }
      const workers = numbers(2).map(start)
      for (const round of numbers(12)) {
        await writeEach(c, 't', 4, 10)
        await c.sleep(pick(600))
        const slot = pick(2)
        const worker = workers[slot] ?? assert.fail()
        const host = hosts[slot] ?? assert.fail()
        const fault = pick(5)
        if (fault === 0) {
          worker.kill()
          workers[slot] = start(slot)
        } else if (fault === 1) await crashBroker(c)
        else if (fault === 2) worker.pause()
        else if (fault === 3) network.cut('broker', host)
        else network.cut(host, 'broker')
        if (round === 5) await c.admin.splitRange('out', 0)
        await c.sleep(pick(5000))
        if (fault === 2) worker.resume()
        network.heal('broker', host)
        network.heal(host, 'broker')
      }
      await c.sleep(5000)
      for (const worker of workers) worker.kill()
      assert.deepEqual(unexpected, [])
      assert.ok(commits > 20, `${commits} commits`)
      await assertCopiedOnce(c, 4, 120)
    }))
