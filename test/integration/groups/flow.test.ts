// How much a handler gets, and when: merged batches, pauses, streams and the status.

import assert from 'node:assert/strict'
import { Writable } from 'node:stream'
import { test } from 'node:test'
import { promisify } from 'node:util'
import type { ProducerOptions } from '../../../src/client/api.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { openTransaction } from '../../support/client/open-transactions.ts'
import { numbers } from '../../support/groups/records.ts'
import { uncommittedOf, withTopic, writeEach, writeUndecodable } from './support.ts'

const GROUP = { group: 'g', topic: 't' }

async function sendSingly(c: Cluster, options: ProducerOptions, count: number, partitions = 1) {
  await using producer = c.client.producer(options)
  for (const i of numbers(count)) {
    const record = { topic: 't', partition: i % partitions, value: `${i} `.repeat(100) }
    if (options.transactionalId === undefined) await producer.send(record)
    else await producer.transaction((tx) => tx.send(record))
  }
}

for (const [kind, options] of Object.entries({
  plain: {},
  compressed: { codec: 'gzip' },
  transactional: { transactionalId: 'id' },
} as const))
  test(`a backlog of 200 singly sent ${kind} records comes in a few batches`, () =>
    withTopic({ partitions: 2 }, async (c) => {
      await sendSingly(c, options, 200, 2)
      for (const [limit, callsMax] of [
        [undefined, 6],
        [10, 24],
        [1, 200],
      ] as const) {
        const batches: number[][] = []
        const group = `g${limit}`
        await c.client
          .consumer({
            group,
            topic: 't',
            stopAtEnd: true,
            ...(limit && { maxBatchRecords: limit }),
          })
          .run({
            async eachBatch({ records }) {
              batches.push(records.map(({ value }) => Number.parseInt(String(value), 10)))
              await c.sleep(20)
            },
          })
        assert.ok(batches.length <= callsMax, `${batches.length} calls with the limit ${limit}`)
        assert.ok(batches.every(({ length }) => length <= (limit ?? 500)))
        for (const odd of [0, 1])
          assert.deepEqual(
            batches.flat().filter((i) => i % 2 === odd),
            numbers(200).filter((i) => i % 2 === odd),
          )
        assert.equal((await c.admin.describeGroup(group)).lag, 0)
      }
    }))

test('maxBatchRecords splits a large batch, and only its finished parts are committed', () =>
  withTopic({ records: 5 }, async (c) => {
    for await (const batch of c.client.consumer({ ...GROUP, maxBatchRecords: 2 }).batches()) {
      assert.equal(batch.records.length, 2)
      if (batch.nextOffset === 4) break
    }
    assert.deepEqual(await uncommittedOf(c), ['t:0:2', 't:0:3', 't:0:4'])
  }))

test('merging stops before an undecodable batch, which is still reported', () =>
  withTopic({}, async (c) => {
    await sendSingly(c, {}, 3)
    await writeUndecodable(c, 't')
    await sendSingly(c, {}, 2)
    const events: unknown[] = []
    const onUnreadable = ({ offset }: { offset: number }) => events.push(`unreadable ${offset}`)
    for await (const { records } of c.client
      .consumer({ ...GROUP, stopAtEnd: true, onUnreadable })
      .batches())
      events.push(...records.map(({ offset }) => offset))
    assert.deepEqual(events, [0, 1, 2, 'unreadable 3', 5, 6])
  }))

for (const concurrency of [1, 4])
  test(`with a concurrency of ${concurrency}, no handler of a paused partition starts, and the others go on [long]`, () =>
    withTopic({ partitions: 2 }, async (c) => {
      const producer = c.client.producer()
      const send = (partition: number, count: number) =>
        producer.sendBatch(numbers(count).map(() => ({ topic: 't', partition, value: 'v' })))
      // More than the queue of run() holds.
      await send(0, 21_000)
      const consumer = c.client.consumer(GROUP)
      const first = [{ topic: 't', partition: 0 }]
      const seen: number[][] = [[], []]
      let [active, mostActive] = [0, 0]
      const running = consumer.run({
        concurrency,
        async eachRecord({ partition, offset }) {
          seen[partition]?.push(offset)
          mostActive = Math.max(mostActive, ++active)
          if (offset === 0) await c.sleep(1000)
          if (offset === 0 && partition === 0) consumer.pause(first)
          active--
        },
      })
      await c.sleep(5000)
      await send(1, 3)
      await c.until(() => seen[1]?.length === 1, 500)
      assert.deepEqual(seen, [[0], [0]])
      consumer.resume(first)
      await c.until(() => seen.flat().length === 21_003, 5000)
      assert.deepEqual(seen, [numbers(21_000), numbers(3)])
      assert.ok(mostActive <= concurrency)
      await consumer.close()
      await running
    }))

test('records that a pause has held back are not committed by close', () =>
  withTopic({ records: 3 }, async (c) => {
    const consumer = c.client.consumer(GROUP)
    const running = consumer.run({
      concurrency: 4,
      eachRecord: () => c.sleep(100).then(() => consumer.pause()),
    })
    await c.sleep(3000)
    await consumer.close()
    await running
    assert.deepEqual(await uncommittedOf(c), ['t:0:1', 't:0:2'])
  }))

test("the manual's way to feed a stream commits only what the sink has finished", () =>
  withTopic({ records: 20 }, async (c) => {
    let written = 0
    const sink = new Writable({
      write: (_chunk, _encoding, done) =>
        c.world.clock.after(700, () => done(++written === 3 ? new Error('disk full') : null)),
    }).on('error', () => {})
    const write = promisify<string, void>(sink.write.bind(sink))
    const running = c.client
      .consumer(GROUP)
      .run({ eachRecord: ({ value }) => write(`${String(value)}\n`) })
    await assert.rejects(running, { message: 'disk full' })
    assert.equal((await uncommittedOf(c)).length, 18)
  }))

test('the status tells an idle consumer from a stuck, a held-back and a cut-off one', () =>
  withTopic({ records: 2 }, async (c) => {
    const consumer = c.connect({}, c.clientPorts('app')).consumer(GROUP)
    const summary = async (): Promise<unknown[]> => {
      const { state, connected, member, lag, stalledMs } = await consumer.status()
      return [state, connected, member, lag, stalledMs > 5000 ? 'stalled' : 'live']
    }
    assert.deepEqual(await summary(), ['new', false, false, null, 'live'])
    let work = (): unknown => undefined
    const failed = consumer.run({ eachRecord: () => work() }).catch(String)
    await c.sleep(30_000)
    assert.deepEqual(await summary(), ['running', true, true, 0, 'live'])
    const agoMs = c.world.clock.wall() - Number((await consumer.status()).lastProgressAt)
    assert.ok(agoMs > 27_000 && agoMs < 31_000, `the last progress was ${agoMs} ms ago`)

    await c.client.producer({ transactionalId: 'id' }).transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'v' })
      await writeEach(c, 't', 1, 3)
      await c.sleep(10_000)
      assert.deepEqual(await summary(), ['running', true, true, 0, 'live'])
      assert.equal((await consumer.status()).heldBack, 4)
      work = () => c.sleep(20_000)
    })
    await c.sleep(10_000)
    assert.deepEqual(await summary(), ['running', true, true, 4, 'stalled'])
    work = () => {}
    await c.sleep(11_000)
    assert.deepEqual(await summary(), ['running', true, true, 0, 'live'])

    c.world.network.cut('app', 'broker')
    await c.sleep(10_000)
    const startMs = c.now
    assert.deepEqual(await summary(), ['running', false, false, null, 'stalled'])
    assert.ok(c.now - startMs < 1000)
    c.world.network.heal('app', 'broker')
    work = () => assert.fail('bug')
    await writeEach(c, 't', 1, 1)
    assert.match(String(await failed), /bug/)
    assert.deepEqual((await summary()).slice(0, 3), ['failed', false, false])
  }))

test('a stuck read-uncommitted consumer is stalled behind an open transaction too', () =>
  withTopic({}, async (c) => {
    await openTransaction(c.client, [{ topic: 't', value: 'open' }])
    const consumer = c.client.consumer({ ...GROUP, isolation: 'read-uncommitted' })
    await consumer[Symbol.asyncIterator]().next()
    await c.sleep(20_000)
    const { lag, heldBack, stalledMs } = await consumer.status()
    assert.deepEqual([lag, heldBack, stalledMs >= 20_000], [1, 0, true])
  }))
