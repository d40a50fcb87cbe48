// Closing producers and clients: order, time-outs, and calls from inside a transaction.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { EastGuardError } from '../../../src/base/errors.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, uncommittedOf, withTopic } from '../groups/support.ts'

const RECORD = { topic: 't', value: 'v' }

for (const closed of ['producer', 'client'])
  test(`awaiting the ${closed}'s close() inside a transaction fails and aborts it`, () =>
    withTopic({}, async (c) => {
      const client = c.connect({}, c.clientPorts('app'))
      const producer = client.producer({ transactionalId: 'id' })
      const target = closed === 'client' ? client : producer
      const transaction = producer.transaction(async (tx) => {
        await tx.send(RECORD)
        await target.close()
      })
      await assert.rejects(transaction, { code: 'INVALID_ARGUMENT', message: /inside a trans/ })
      await target.close()
      assert.deepEqual(await c.admin.listTransactions(), [])
      assert.deepEqual(await readText(c.client, 't'), [])
    }))

test('a close() from outside, or one that is not awaited, lets the running transaction commit', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer({ transactionalId: 'id' })
    const transaction = producer.transaction(async (tx) => {
      await c.sleep(1000)
      void producer.close()
      await tx.send(RECORD)
    })
    await c.sleep(500)
    await producer.close()
    assert.equal((await readText(c.client, 't')).length, 1)
    await transaction
  }))

test('client.close() lets running handlers finish their sends, and commits their records', () =>
  withTopic({ partitions: 8, records: 1 }, async (c) => {
    await createFilled(c, 'out', 1)
    const client = c.connect({}, c.clientPorts('app'))
    const producer = client.producer()
    let started = 0
    const running = client.consumer({ group: 'g', topic: 't' }).run({
      concurrency: 8,
      async eachRecord({ partition, value }) {
        started++
        await c.sleep(1000)
        await (partition === 0 ? client.producer() : producer).send({ topic: 'out', value })
      },
    })
    await c.until(() => started === 8, 3000)
    await client.close()
    await running
    assert.throws(() => client.producer(), { code: 'CLOSED' })
    assert.equal((await readText(c.client, 'out')).length, 8)
    assert.deepEqual(await uncommittedOf(c), [])
  }))

for (const closed of ['producer', 'client'])
  for (const code of ['TIMEOUT', 'ABORTED'])
    test(`with the broker down, the ${closed}'s close() ends with ${code} and counts what was not sent`, () =>
      withTopic({ partitions: 2 }, async (c) => {
        const client = c.connect({}, c.clientPorts('app'))
        const producer = client.producer({ bufferBytes: 1 << 20 })
        await producer.send(RECORD)
        c.kill(0)
        const records = [
          RECORD,
          { topic: 'not-looked-up', value: 'v' },
          ...numbers(4).map(() => ({ topic: 't', value: 'x'.repeat(400_000) })),
        ]
        const sends = records.map((record) =>
          producer.send(record).catch((error: EastGuardError) => error.code),
        )
        const controller = new AbortController()
        c.world.clock.after(2000, () => controller.abort())
        const options = code === 'TIMEOUT' ? { timeoutMs: 2000 } : { signal: controller.signal }
        const startMs = c.now
        await assert.rejects((closed === 'client' ? client : producer).close(options), {
          code,
          message: /6 records/,
          detail: { unacknowledged: 6 },
        })
        assert.deepEqual(await Promise.all(sends), Array(6).fill('CLOSED'))
        await client.close()
        assert.ok(c.now - startMs < 2100)
      }))

test('a close() that times out ends transactions, handlers and an earlier close() without a limit', () =>
  withTopic({ records: 1 }, async (c) => {
    const client = c.connect({}, c.clientPorts('app'))
    const producer = client.producer({ transactionalId: 'id' })
    const consumer = client.consumer({ group: 'g', topic: 't' })
    let isHandling = false
    const running = consumer.run({
      eachRecord: () => {
        isHandling = true
        return new Promise(() => {})
      },
    })
    await c.until(() => isHandling, 3000)
    const outcomes = [
      producer.transaction((tx) => tx.send(RECORD).then(() => c.kill(0))),
      producer.transaction((tx) => tx.send(RECORD)),
    ].map((each) => each.catch(({ detail }: EastGuardError) => detail['maybeCommitted'] === true))
    const earlier = client.close()
    const startMs = c.now
    await assert.rejects(client.close({ timeoutMs: 1000 }), { code: 'TIMEOUT' })
    assert.deepEqual(await Promise.all(outcomes), [true, false])
    await Promise.all([earlier, running])
    assert.ok(c.now - startMs < 2000)
  }))

test('a close() that finishes in time resolves, and a bad option closes nothing', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer()
    await assert.rejects(producer.close({ timeoutMs: 'soon' as never }), {
      code: 'INVALID_ARGUMENT',
    })
    const sent = producer.send(RECORD)
    await producer.close({ timeoutMs: 5000 })
    assert.equal((await sent).offset, 0)
  }))

test("a client's close lets running handlers read its tables and topics", () =>
  simulate(ONE_BROKER, async (c) => {
    for (const topic of ['t', 'out']) await createFilled(c, topic, 1, topic === 't' ? 1 : 0)
    await createFilled(c, 'lookup', 1, 10)
    const client = c.connect({}, c.clientPorts('app'))
    const table = client.table('lookup')
    await table.ready
    let read = 0
    const running = client.consumer({ group: 'g', topic: 't' }).run({
      async eachRecord() {
        for (const _pass of [1, 2])
          for await (const _ of client.consumer({ topic: 'lookup', stopAtEnd: true })) {
            read++
            await c.sleep(100)
          }
        await client.producer().send({ topic: 'out', value: `${read} ${table.has('other')}` })
      },
    })
    await c.until(() => read >= 3, 3000)
    await Promise.all([client.close(), running])
    assert.equal((await readText(c.client, 'out'))[0]?.value, '20 false')
    assert.deepEqual(await uncommittedOf(c), [])
  }))

for (const closed of ['producer', 'client'] as const)
  test(`a ${closed}'s close that times out aborts the open transaction`, () =>
    withTopic({}, async (c) => {
      const client = c.connect({}, c.clientPorts('app'))
      const producer = client.producer({ transactionalId: 'id' })
      const ended = producer
        .transaction((tx) => tx.send({ topic: 't', value: 'v' }).then(() => c.sleep(10_000)))
        .catch(({ code }) => code)
      await c.sleep(1000)
      await assert.rejects({ producer, client }[closed].close({ timeoutMs: 1000 }), {
        code: 'TIMEOUT',
      })
      await c.sleep(1000)
      assert.deepEqual(await c.admin.listTransactions(), [])
      assert.equal(await ended, 'TRANSACTION_ABORTED')
    }))

test("a producer's close ends the renewal of its id", () =>
  simulate(ONE_BROKER, async (c) => {
    const { ports } = c.world.process('app')
    let attempts = 0
    const connect: typeof ports.streams.connect = (...args) => {
      attempts++
      return ports.streams.connect(...args)
    }
    const streams = { listen: ports.streams.listen.bind(ports.streams), connect }
    const client = c.connect({}, { ...ports, streams })
    const producer = client.producer({ transactionalId: 'id' })
    await producer.init()
    c.kill(0)
    await c.sleep(22_000)
    await producer.close()
    await c.sleep(10_000)
    const before = attempts
    await c.sleep(30_000)
    assert.equal(attempts, before)
  }))

test("a group consumer's close gives up in time while the broker is down", () =>
  withTopic({ records: 1 }, async (c) => {
    const consumer = c.connect({}, c.clientPorts('app')).consumer({ group: 'g', topic: 't' })
    const running = consumer.run({ eachRecord: () => c.kill(0) })
    await c.until(() => !c.ready, 3000)
    const startMs = c.now
    await assert.rejects(consumer.close({ timeoutMs: 1000 }), { code: 'TIMEOUT' })
    assert.equal(Math.round(c.now - startMs), 1000)
    // The member still tries to leave its group, for three seconds and at most one more retry.
    await running
    assert.ok(c.now - startMs < 5000)
  }))
