import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as z from 'zod'
import { jsonSerde, stringSerde } from '../../../src/client/serialization.ts'
import { numbers, readText } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import { createFilled, ONE_BROKER, uncommittedOf, withTopic } from './support.ts'

const GROUP = { group: 'g', topic: 't', stopAtEnd: true }

test('run() keeps the order of each key under concurrency and retries', () =>
  withTopic({}, async (c) => {
    await c.client
      .producer()
      .sendBatch(numbers(120).map((n) => ({ topic: 't', key: `k${n % 6}`, value: `${n}` })))
    const done: number[] = []
    let [running, most] = [0, 0]
    await c.client.consumer(GROUP).run({
      concurrency: 4,
      retry: { attempts: 2 },
      eachRecord: async ({ offset }, { attempt }) => {
        most = Math.max(most, ++running)
        await c.sleep((offset * 37) % 50)
        running--
        if (offset % 7 === 0 && attempt === 1) throw new Error('try again')
        done.push(offset)
      },
    })
    assert.equal(most, 4)
    for (const key of numbers(6))
      assert.deepEqual(
        done.filter((n) => n % 6 === key),
        numbers(20).map((n) => n * 6 + key),
      )
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a failed record ends run() before later records of its key, and is not committed', () =>
  withTopic({ records: 4 }, async (c) => {
    const calls: number[] = []
    const run = c.client.consumer(GROUP).run({
      concurrency: 4,
      retry: {},
      eachRecord: ({ offset }) => {
        calls.push(offset)
        if (offset === 2) throw new Error('broken')
      },
    })
    await assert.rejects(run, /broken/)
    assert.deepEqual(calls, [0, 1, 2, 2, 2])
    assert.deepEqual(await uncommittedOf(c), ['t:0:2', 't:0:3'])
  }))

test('a rebalance and a close wait for running handlers and repeat nothing', () =>
  withTopic({ partitions: 8, records: 40 }, async (c) => {
    const done: string[] = []
    const eachRecord = async (record: { partition: number; offset: number }): Promise<void> => {
      await c.sleep(100)
      done.push(`${record.partition}:${record.offset}`)
    }
    const first = c.client.consumer({ group: 'g', topic: 't' })
    const second = c.client.consumer({ group: 'g', topic: 't' })
    const runs = [first.run({ eachRecord, concurrency: 16 })]
    await c.sleep(1000)
    runs.push(second.run({ eachRecord, concurrency: 16 }))
    await c.until(() => second.assignment().length > 0, 500)
    await first.close()
    await c.until(() => new Set(done).size === 320, 10_000)
    await second.close()
    await Promise.all(runs)
    assert.equal(done.length, 320)
  }))

for (const handler of ['eachRecord', 'eachBatch']) {
  test(`${handler} dead-letters only the records that fail or cannot be deserialized`, () =>
    withTopic({}, async (c) => {
      await createFilled(c, 'dead', 1)
      await c.client
        .producer()
        .sendBatch(['1', '{oops', '2', '13', '3'].map((value) => ({ topic: 't', value })))
      const handled: (number | null)[] = []
      const handle = (records: readonly { value: number | null }[]): void => {
        if (records.some(({ value }) => value === 13)) throw new Error('unlucky')
        handled.push(...records.map(({ value }) => value))
      }
      const consumer = c.client.consumer({ ...GROUP, valueDeserializer: jsonSerde(z.number()) })
      const options = {
        deadLetterTopic: 'dead',
        retry: { attempts: Infinity, isRetriable: () => false },
      }
      if (handler === 'eachRecord')
        await consumer.run({ ...options, eachRecord: (record) => handle([record]) })
      else await consumer.run({ ...options, eachBatch: ({ records }) => handle(records) })
      assert.deepEqual(handled, [1, 2, 3])
      const dead = await readText(c.client, 'dead')
      assert.deepEqual(
        dead.map(({ value }) => value),
        ['{oops', '13'],
      )
      const headers = dead[1]?.headers.map(
        ({ key, value }) => `${key}=${Buffer.from(value ?? []).toString()}`,
      )
      assert.match(String(headers), /dead-letter.offset=3,.*dead-letter.error=Error: unlucky/)
      assert.deepEqual(await uncommittedOf(c), [])
    }))
}

test('run() refuses bad options before it joins the group', () =>
  simulate(ONE_BROKER, async (c) => {
    const consumer = c.client.consumer(GROUP)
    const eachRecord = (): void => assert.fail('no record is delivered')
    for (const options of [
      {},
      { eachRecord, eachBatch: eachRecord },
      { eachRecord, concurrency: 0 },
      { eachRecord, retry: { attempts: 0 } },
      { eachRecord, deadLetterTopic: 't' },
    ])
      await assert.rejects(consumer.run(options), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(consumer.run({ eachRecord, deadLetterTopic: 'missing' }), {
      code: 'UNKNOWN_TOPIC',
      message: /^cannot use the dead-letter topic: .*'missing'/,
    })
  }))

test('serializers infer types, keep null, and leave an undecodable record uncommitted', () =>
  withTopic({}, async (c) => {
    const json = jsonSerde(z.object({ cents: z.number() }))
    const producer = c.client.producer({ keySerializer: stringSerde(), valueSerializer: json })
    await producer.sendBatch([
      { topic: 't', key: 'é', value: { cents: 5 } },
      { topic: 't', value: null },
    ])
    // @ts-expect-error The type comes from the schema.
    const unserializable = producer.send({ topic: 't', value: { cents: 5n } })
    await assert.rejects(unserializable, { code: 'INVALID_ARGUMENT' })
    await c.client.producer().send({ topic: 't', value: '{"cents":"5"}' })
    const seen: [string | null, number | undefined][] = []
    const consumer = c.client.consumer({
      ...GROUP,
      keyDeserializer: stringSerde(),
      valueDeserializer: json,
    })
    await assert.rejects(
      async () => {
        for await (const { key, value } of consumer) seen.push([key, value?.cents])
      },
      { code: 'DECODE_FAILED', detail: { topic: 't', partition: 0, offset: 2 } },
    )
    assert.deepEqual(seen, [
      ['é', 5],
      [null, undefined],
    ])
    assert.deepEqual(await uncommittedOf(c), ['t:0:2'])
  }))

test('a custom partitioner places records, and a bad result fails only its record', () =>
  withTopic({ partitions: 4 }, async (c) => {
    await using producer = c.client.producer({
      partitioner: ({ key }, count) => count - (key ?? assert.fail('no key')).length,
    })
    const record = { topic: 't', value: 'v' }
    for (const key of ['', 'too long', null])
      await assert.rejects(producer.send({ ...record, key }), { code: 'INVALID_ARGUMENT' })
    const places = await producer.sendBatch([
      { ...record, key: 'a' },
      { ...record, key: 'abc' },
      { ...record, partition: 2 },
    ])
    assert.deepEqual(
      places.map(({ partition }) => partition),
      [3, 1, 2],
    )
  }))

test('a pipeline yields to the event loop between slow synchronous transform calls', () =>
  withTopic({ records: 10 }, async (c) => {
    await createFilled(c, 'out', 1)
    const { ports } = c.world.process('busy')
    let [busyMs, turns] = [0, 0]
    const clock: typeof ports.clock = Object.create(ports.clock, {
      monotonic: { value: () => ports.clock.monotonic() + busyMs },
    })
    const seen: number[] = []
    const transform = (): undefined => {
      seen.push(turns)
      busyMs += 30
      clock.nextTurn(() => turns++)
    }
    const client = c.connect({}, { ...ports, clock })
    await client.pipeline({ input: GROUP, output: { topic: 'out' }, transform }).run()
    assert.deepEqual(seen, numbers(10))
  }))

test('a system topic is refused as the dead-letter topic before any record fails', () =>
  withTopic({ records: 1 }, async (c) => {
    await uncommittedOf(c)
    const options = { eachRecord: () => undefined, deadLetterTopic: '__eastguard_offsets' }
    await assert.rejects(c.client.consumer(GROUP).run(options), { code: 'TOPIC_PROTECTED' })
  }))

test('a record is dead-lettered even if the thrown value cannot be converted to a string', () =>
  withTopic({ records: 1 }, async (c) => {
    await createFilled(c, 'dead', 1)
    const eachRecord = (): Promise<never> => Promise.reject(Object.create(null))
    await c.client.consumer(GROUP).run({ eachRecord, deadLetterTopic: 'dead' })
    assert.equal((await readText(c.client, 'dead')).length, 1)
  }))

test('with manual commits, a handler commits earlier records and onRevoked commits the rest', () =>
  withTopic({ records: 3 }, async (c) => {
    const manual = { ...GROUP, autoCommit: false }
    const first = c.client.consumer(manual)
    await first.run({ eachRecord: () => first.commit() })
    assert.deepEqual(await uncommittedOf(c), ['t:0:2'])
    const second = c.client.consumer({ ...manual, onRevoked: (): unknown => second.commit() })
    await second.run({ eachRecord: () => undefined })
    assert.deepEqual(await uncommittedOf(c), [])
  }))
