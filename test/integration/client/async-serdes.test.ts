// Serializers and deserializers that return promises, as schema registry clients have.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { readAll } from '../../support/client/read.ts'
import { joinedValues, numbers } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, uncommittedOf, withTopic } from '../groups/support.ts'

/** Earlier values take longer. The value 'bad' fails. */
function slowSerde(c: Cluster) {
  const convert = async (text: string): Promise<string> => {
    await c.sleep(text === 'bad' ? 5 : 100 - 10 * Number(text))
    if (text === 'bad') throw new Error('unknown schema')
    return text
  }
  return {
    serialize: (value: number | 'bad') => convert(String(value)),
    deserialize: async (bytes: Uint8Array) => Number(await convert(Buffer.from(bytes).toString())),
  }
}

async function fill(c: Cluster, texts: string): Promise<void> {
  for (const topic of ['t', 'out', 'dead']) await createFilled(c, topic, 1)
  await c.client.producer().sendBatch(texts.split(',').map((value) => ({ topic: 't', value })))
}

test('records are stored in call order, and close waits for their serializers', () =>
  withTopic({}, async (c) => {
    const serde = slowSerde(c)
    const producer = c.client.producer({ keySerializer: serde, valueSerializer: serde })
    const header = Buffer.from('h')
    const sends = ([0, 1, 'bad', null, 4] as const).map((value) =>
      producer.send({ topic: 't', key: value, value, headers: { header } }).catch(String),
    )
    header.fill(0)
    await producer.close()
    const stored: string[] = []
    for (const { key, value, headers } of await readAll(c.client, 't'))
      stored.push([key, value, headers[0]?.value].map((each) => each?.toString('utf8')).join(':'))
    assert.deepEqual(stored, ['0:0:h', '1:1:h', '::h', '4:4:h'])
    assert.match((await sends[2]) as string, /could not serialize a record: .*unknown schema/)
  }))

test('a serializer that hangs or returns too much fails only its record', () =>
  withTopic({}, async (c) => {
    const serialize = (value: string): Promise<string> =>
      value === 'hangs' ? new Promise(() => {}) : Promise.resolve(value)
    const producer = c.client.producer({
      valueSerializer: { serialize },
      deliveryTimeoutMs: 2000,
    })
    const hanging = producer.send({ topic: 't', value: 'hangs' })
    await c.sleep(1000)
    const later = producer.send({ topic: 't', value: 'later' })
    await assert.rejects(hanging, { code: 'TIMEOUT', message: /a serializer did not finish/ })
    await later
    await assert.rejects(producer.send({ topic: 't', value: 'x'.repeat(2 << 20) }), {
      code: 'RECORD_TOO_LARGE',
    })
    assert.equal(await joinedValues(c, 't'), 'later')
  }))

test('a transaction waits for the serializers of sends that it did not await', () =>
  withTopic({}, async (c) => {
    const producer = c.client.producer({ transactionalId: 'id', valueSerializer: slowSerde(c) })
    const sending = (all: readonly (number | 'bad')[]): Promise<void> =>
      producer.transaction((tx) => {
        for (const value of all) void tx.send({ topic: 't', value })
      })
    await assert.rejects(sending([7, 'bad']), { code: 'INVALID_ARGUMENT' })
    await sending(numbers(3))
    assert.equal(await joinedValues(c, 't'), '0,1,2')
  }))

for (const group of [undefined, 'g'])
  for (const unit of ['record', 'batch'])
    test(`a ${group ? 'group' : 'stand-alone'} consumer delivers each ${unit} deserialized, up to a failure`, () =>
      simulate(ONE_BROKER, async (c) => {
        await fill(c, '0,1,2,bad,4')
        const options = { topic: 't', valueDeserializer: slowSerde(c) }
        const consumer = group
          ? c.client.consumer({ ...options, group })
          : c.client.consumer(options)
        const seen: (number | null)[] = []
        const read = async (): Promise<void> => {
          if (unit === 'record') for await (const { value } of consumer) seen.push(value)
          else
            for await (const { records } of consumer.batches())
              seen.push(...records.map(({ value }) => value))
        }
        await assert.rejects(read(), { code: 'DECODE_FAILED', message: /offset 3/ })
        assert.deepEqual(seen, [0, 1, 2])
        if (group) assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4'])
      }))

for (const handler of ['eachRecord', 'eachBatch'])
  test(`${handler} gets deserialized records in order, and a failure is dead-lettered`, () =>
    simulate(ONE_BROKER, async (c) => {
      await fill(c, '0,1,bad,3')
      const seen: (number | null)[] = []
      await c.client
        .consumer({ group: 'g', topic: 't', stopAtEnd: true, valueDeserializer: slowSerde(c) })
        .run({
          concurrency: 4,
          deadLetterTopic: 'dead',
          ...(handler === 'eachRecord'
            ? { eachRecord: ({ value }) => seen.push(value) }
            : { eachBatch: ({ records }) => seen.push(...records.map(({ value }) => value)) }),
        })
      assert.deepEqual(seen, [0, 1, 3])
      assert.equal(await joinedValues(c, 'dead'), 'bad')
    }))

test('a pipeline awaits its deserializer and its serializer', () =>
  simulate(ONE_BROKER, async (c) => {
    await fill(c, '0,1,bad,3,4')
    const serde = slowSerde(c)
    await c.client
      .pipeline({
        input: { group: 'g', topic: 't', stopAtEnd: true, valueDeserializer: serde },
        output: { topic: 'out', valueSerializer: serde },
        deadLetterTopic: 'dead',
        transform: ({ value }) =>
          value === 3 ? { value: 'bad' as const } : [{ value }, { value: (value ?? 0) + 5 }],
      })
      .run()
    assert.equal(await joinedValues(c, 'out'), '0,5,1,6,4,9')
    assert.equal(await joinedValues(c, 'dead'), 'bad,3')
  }))

test("a table returns its deserializer's promises, and refuses an asynchronous key serializer", () =>
  withTopic({}, async (c) => {
    await c.client
      .producer()
      .sendBatch(['1', 'bad'].map((key) => ({ topic: 't', key, value: key })))
    await using table = c.client.table('t', { valueDeserializer: slowSerde(c), onChange() {} })
    await table.ready
    assert.equal(await table.get('1'), 1)
    await assert.rejects(async () => table.get('bad'), { code: 'DECODE_FAILED' })
    await using keyed = c.client.table('t', { keySerializer: slowSerde(c) as never })
    await keyed.ready
    assert.throws(() => keyed.get('bad'), { message: /must be synchronous/ })
  }))

function slowText(c: Cluster) {
  return { deserialize: (bytes: Uint8Array) => c.sleep(3000).then(() => String(bytes)) }
}

test('a commit leaves out the records that are still being deserialized', () =>
  withTopic({ records: 3 }, async (c) => {
    const options = { group: 'g', topic: 't', autoCommit: false }
    const consumer = c.client.consumer({ ...options, valueDeserializer: slowText(c) })
    const next = consumer.batches()[Symbol.asyncIterator]().next()
    await c.sleep(2000)
    await consumer.commit()
    await consumer.close()
    assert.equal((await next).done, true)
    assert.equal((await uncommittedOf(c)).length, 3)
  }))

for (const group of [false, true])
  test(`a seek drops the record that is being deserialized, ${group ? 'in' : 'without'} a group`, () =>
    withTopic({ records: 10 }, async (c) => {
      const options = { topic: 't', valueDeserializer: slowText(c) }
      const member = c.client.consumer({ ...options, group: 'g' })
      const single = c.client.consumer(options)
      const next = (group ? member : single)[Symbol.asyncIterator]().next()
      await c.sleep(2000)
      if (group) member.seek({ topic: 't', partition: 0, offset: 7 })
      else single.seek(0, 7)
      assert.equal((await next).value.offset, 7)
    }))

test('a record that is paused while it is deserialized comes after the resume', () =>
  withTopic({ records: 2 }, async (c) => {
    const valueDeserializer = slowText(c)
    const consumer = c.client.consumer({ group: 'g', topic: 't', valueDeserializer })
    const offsets: number[] = []
    void (async () => {
      for await (const { offset } of consumer) offsets.push(offset)
    })()
    await c.sleep(2000)
    consumer.pause()
    await c.sleep(10_000)
    assert.deepEqual([offsets.length, (await uncommittedOf(c)).length], [0, 2])
    consumer.resume()
    await c.sleep(10_000)
    assert.deepEqual(offsets, [0, 1])
  }))

for (const kind of ['eachRecord', 'eachBatch', 'pipeline'])
  test(`with ${kind}, an outage of a schema registry is retried and makes no dead letters`, () =>
    simulate(ONE_BROKER, async (c) => {
      await fill(c, '1,bad,2')
      class Unavailable extends Error {}
      const failingOften = () => {
        let calls = 0
        return async (input: unknown): Promise<string> => {
          if (++calls % 3 !== 0) throw new Unavailable()
          if (String(input) === 'bad') throw new Error('unknown schema')
          return String(input)
        }
      }
      const valueDeserializer = { deserialize: failingOften() }
      const input = { group: 'g', topic: 't', stopAtEnd: true, valueDeserializer }
      const failures = {
        deadLetterTopic: 'dead',
        retry: {
          attempts: Infinity,
          isRetriable: (error: unknown) => error instanceof Unavailable,
        },
      }
      const output = { topic: 'out', valueSerializer: { serialize: failingOften() } }
      if (kind === 'pipeline')
        await c.client
          .pipeline({ input, output, ...failures, transform: ({ value }) => ({ value }) })
          .run()
      else await c.client.consumer(input).run({ ...failures, [kind]: () => {} })
      assert.equal(await joinedValues(c, 'dead'), 'bad')
      assert.equal(await joinedValues(c, 'out'), kind === 'pipeline' ? '1,2' : '')
    }))
