import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as z from 'zod'
import { defineTopic, jsonSerde, stringSerde } from '../../../src/index.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { unsecured } from '../../support/setups.ts'
import { simulate } from '../../support/simulate.ts'

const Payment = z.object({
  cents: z.int().positive(),
  tags: z.string().transform((text) => text.split(',')),
})
const payments = defineTopic('payments', { key: z.string().min(2), value: Payment })
const totals = defineTopic('totals', {
  key: z.int(),
  value: z.number().refine(async (total) => total < 100),
})
const REFUSED = {
  code: 'INVALID_ARGUMENT',
  message: /could not serialize.*schema: cents: Too small/,
}

function withTopics(body: (c: Cluster) => Promise<void>): Promise<void> {
  return simulate(unsecured(1), async (c) => {
    for (const { name } of [payments, totals])
      await c.admin.createTopic(name, { policy: { partitions: 1 } })
    await body(c)
  })
}

async function stored(c: Cluster, topic: string): Promise<string[]> {
  const texts: string[] = []
  for await (const { key, value } of c.client.consumer({ topic, stopAtEnd: true }))
    texts.push(`${String(key)} ${String(value)}`)
  return texts
}

test('sends, schedules and transactions store valid records of a defined topic, and no others', () =>
  withTopics(async (c) => {
    const of = (cents: number) => ({ topic: payments, key: 'ab', value: { cents, tags: 'x' } })
    const producer = c.client.producer({ valueSerializer: stringSerde() })
    const transactional = c.client.producer({ transactionalId: 'tx' })
    await producer.send(of(1))
    await producer.sendBatch([of(2), { topic: totals, key: 7, value: 3 }])
    await transactional.transaction((tx) => tx.send(of(3)))
    await producer.schedule({ ...of(4), delayMs: 1000 })
    await producer.schedule({ ...of(5), delayMs: 1000, scheduleId: 'late' })
    assert.equal(await producer.cancel(payments, 'late'), 'cancelled')

    await assert.rejects(producer.send(of(0)), REFUSED)
    await assert.rejects(producer.schedule({ ...of(0), delayMs: 1 }), REFUSED)
    await assert.rejects(
      transactional.transaction((tx) => tx.sendBatch([of(6), of(0)])),
      REFUSED,
    )
    await assert.rejects(producer.send({ ...of(1), key: 'a' }), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(producer.send({ topic: totals, value: 100 }), { code: 'INVALID_ARGUMENT' })
    await c.sleep(5000)
    assert.deepEqual(
      await stored(c, 'payments'),
      [1, 2, 3, 4].map((cents) => `ab {"cents":${cents},"tags":"x"}`),
    )
    assert.deepEqual(await stored(c, 'totals'), ['7 3'])
  }))

test("consumers, pipelines, workers and tables read a defined topic's output type", () =>
  withTopics(async (c) => {
    await c.client.producer().send({ topic: payments, key: 'ab', value: { cents: 5, tags: 'x,y' } })
    const read = { cents: 5, tags: ['x', 'y'] }
    const seen = new Map<unknown, unknown>()
    for await (const { key, value } of c.client.consumer({ topic: payments, stopAtEnd: true }))
      seen.set(key, value)
    assert.deepEqual([...seen], [['ab', read]])

    await c.client
      .pipeline({
        input: { group: 'sums', topic: payments, stopAtEnd: true },
        output: { topic: totals },
        transform: ({ value }) => value && { key: value.tags.length, value: value.cents },
      })
      .run()
    seen.clear()
    await c.client
      .consumer({ group: 'both', topics: [payments, totals], stopAtEnd: true })
      .run({ eachRecord: ({ key, value }) => seen.set(key, value) })
    assert.deepEqual(
      seen,
      new Map<unknown, unknown>([
        ['ab', read],
        [2, 5],
      ]),
    )

    await using table = c.client.table(payments)
    await table.ready
    assert.deepEqual([...table], [['ab', read]])
    assert.deepEqual(table.get('ab'), read)
    assert.equal(table.get('a'), undefined, 'a key that the schema forbids is only absent')
  }))

test('a definition is refused beside deserializers, names, or another definition of its topic', () =>
  withTopics(async ({ client }) => {
    const twin = defineTopic('payments', { value: z.null() })
    const cases: [object, RegExp][] = [
      [{ topic: payments, valueDeserializer: jsonSerde() }, /definition sets valueDeserializer/],
      [{ group: 'g', topics: [payments, 'totals'] }, /mixes names and definitions/],
      [{ group: 'g', topics: [payments, twin] }, /two definitions/],
    ]
    for (const [options, message] of cases)
      assert.throws(() => client.consumer(options as never), { code: 'INVALID_ARGUMENT', message })
  }))

test('false can be a key and a value, and a refused batch says how many records it has stored', () =>
  simulate(unsecured(1), async (c) => {
    await c.admin.createTopic('t')
    const topic = defineTopic('t', { key: z.boolean(), value: z.boolean() })
    const records = [false, 'no' as never].map((value) => ({ topic, key: false, value }))
    await assert.rejects(c.client.producer().sendBatch(records), /1 of the 2 records were stored/)
    const read = []
    for await (const { key, value } of c.client.search({ topic, key: false }))
      read.push([key, value])
    assert.deepEqual(read, [[false, false]])
  }))
