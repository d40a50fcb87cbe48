// Records that cannot be deserialized, processed, stored or dead-lettered.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ConsumerRecord } from '../../../src/client/api.ts'
import type { PipelineOptions } from '../../../src/client/pipeline/api.ts'
import { jsonSerde } from '../../../src/client/serialization.ts'
import type { Cluster } from '../../../src/sim/cluster.ts'
import { joinedValues, numbers, readText } from '../../support/groups/records.ts'
import { simulate } from '../../support/simulate.ts'
import {
  createFilled,
  ONE_BROKER,
  uncommittedOf,
  values,
  withTopic,
  writeUndecodable,
} from './support.ts'

const GROUP = { group: 'g', topic: 't', stopAtEnd: true }
const JSON_GROUP = { ...GROUP, valueDeserializer: jsonSerde<number>() }
const AT_OOPS = { code: 'DECODE_FAILED', detail: { topic: 't', partition: 0, offset: 3 } }
const FAIL = { deadLetterTopic: 'dead', eachRecord: () => assert.fail('é'.repeat(900)) }

/** Writes one batch. */
async function setUp(c: Cluster, texts = ['1', '2', '3', 'oops', '5']): Promise<void> {
  for (const topic of ['t', 'out', 'dead']) await createFilled(c, topic, 1)
  await c.client.producer().sendBatch(texts.map((value) => ({ topic: 't', key: value, value })))
}

function runPipeline(
  c: Cluster,
  options: Partial<PipelineOptions<Uint8Array, number>> = {},
): Promise<void> {
  return c.client
    .pipeline({
      input: JSON_GROUP,
      output: { topic: 'out' },
      transform: ({ value }) => ({ value: String(value) }),
      ...options,
    })
    .run()
}

function added({ headers }: ConsumerRecord<unknown, unknown>): Record<string, string> {
  return Object.fromEntries(
    headers.map(({ key, value }) => [
      key.replace('eastguard.dead-letter.', ''),
      Buffer.from(value ?? []).toString(),
    ]),
  )
}

test('a pipeline stores and commits the records before one that cannot be deserialized', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c)
    await assert.rejects(runPipeline(c), { ...AT_OOPS, hint: /onFailure: 'skip'/ })
    assert.equal(await joinedValues(c, 'out'), '1,2,3')
    assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4'])
    await runPipeline(c, { onFailure: 'skip' })
    assert.equal(await joinedValues(c, 'out'), '1,2,3,5')
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a pipeline commits up to a failed transform, and onFailure can refuse to skip it', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c, ['1', '2', '3'])
    const error = new Error('declined')
    await assert.rejects(
      runPipeline(c, {
        transform: ({ value }) => (value === 2 ? assert.fail() : { value: String(value) }),
        onFailure: ({ offset }) => (offset === 1 ? Promise.reject(error) : undefined),
      }),
      error,
    )
    assert.equal(await joinedValues(c, 'out'), '1')
    assert.deepEqual(await uncommittedOf(c), ['t:0:1', 't:0:2'])
  }))

test('a pipeline dead-letters every kind of failed record and outputs the others once', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c, ['1', 'oops', '3', '4', '5', '6', '7', '8', '9'])
    const policy = { partitions: 3, maxMessageBytes: 1024, cleanupPolicy: 'compact' } as const
    await c.admin.createTopic('keyed', { policy })
    const options: Partial<PipelineOptions<Uint8Array, number>> = {
      output: { topic: 'keyed' },
      transform: ({ key, value }) => {
        if (value === 3) throw new Error('declined')
        if (value === 5) return { key, value: 'x'.repeat(2000) }
        if (value === 7) return { value: 'no key' }
        if (value === 8)
          return [
            { key, value: 'first' },
            { key, value: 'v', partition: 3 },
          ]
        return { key, value: String(value) }
      },
    }
    await runPipeline(c, { ...options, deadLetterTopic: 'dead' })
    assert.deepEqual((await values(c, 'keyed')).sort(), ['1', '4', '6', '9'])
    assert.deepEqual((await values(c, 'dead')).sort(), ['3', '5', '7', '8', 'oops'])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test("a pipeline dead-letters only the outputs that are outside the topic's timestamp bounds", () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c, ['1', '2', '3', '4', '5'])
    await c.admin.alterTopic('out', { timestampBeforeMaxMs: 600_000 })
    await runPipeline(c, {
      deadLetterTopic: 'dead',
      transform: ({ value }) => ({ value: String(value), ...(value === 3 && { timestamp: 1 }) }),
    })
    assert.deepEqual(
      [await joinedValues(c, 'out'), await joinedValues(c, 'dead')],
      ['1,2,4,5', '3'],
    )
  }))

test('a pipeline commits up to an oversized output, and continues once the limit is raised', () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    await setUp(c, numbers(20).map(String))
    await admin.createTopic('small', { policy: { partitions: 4, maxMessageBytes: 1024 } })
    const run = (onRecord?: () => unknown): Promise<void> =>
      runPipeline(c, {
        output: { topic: 'small' },
        transform: async ({ key, value }) => {
          await onRecord?.()
          return { key, value: 'x'.repeat(value === 17 ? 2000 : 500) }
        },
      })
    await assert.rejects(run(), { code: 'RECORD_TOO_LARGE', message: /offset 17 of t\/0/ })
    assert.deepEqual(await uncommittedOf(c), ['t:0:17', 't:0:18', 't:0:19'])
    await run(() => admin.alterTopic('small', { maxMessageBytes: 4096 }))
    assert.equal((await readText(c.client, 'small')).length, 20)
  }))

test('a pipeline stores and commits the records before an unreadable batch', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c, ['1', '2'])
    await writeUndecodable(c, 't')
    await assert.rejects(
      runPipeline(c, { transform: ({ key }) => c.sleep(100).then(() => ({ value: key })) }),
      { code: 'DECODE_FAILED', hint: /onUnreadable option to skip them$/ },
    )
    assert.equal(await joinedValues(c, 'out'), '1,2')
    assert.equal((await c.admin.describeGroup('g')).partitions[0]?.committed, 2)
  }))

test('a pipeline refuses bad failure options before it joins', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c)
    for (const options of [
      { deadLetterTopic: 't' },
      { deadLetterTopic: 'out' },
      { deadLetterTopic: 'dead', onFailure: 'skip' as const },
    ])
      assert.throws(() => runPipeline(c, options), { code: 'INVALID_ARGUMENT' })
    await assert.rejects(runPipeline(c, { deadLetterTopic: 'no' }), {
      code: 'UNKNOWN_TOPIC',
      message: /^cannot use the dead-letter topic: .*'no'/,
    })
  }))

test('the error for a deleted dead-letter or output topic says which it is', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c, ['1'])
    const eachRecord = (): Promise<void> => c.admin.deleteTopic('dead').then(FAIL.eachRecord)
    await assert.rejects(c.client.consumer(GROUP).run({ ...FAIL, eachRecord }), {
      code: 'UNKNOWN_TOPIC',
      message: /^cannot use the dead-letter topic: /,
    })
    await c.admin.deleteTopic('out')
    await assert.rejects(runPipeline(c), {
      code: 'UNKNOWN_TOPIC',
      message: /^cannot use the pipeline's output topic: .*'out'/,
    })
  }))

for (const handler of ['eachRecord', 'eachBatch']) {
  test(`${handler} finishes the records before one that cannot be deserialized`, () =>
    simulate(ONE_BROKER, async (c) => {
      await setUp(c)
      const handled = new Set<number | null>()
      const handle = async (...records: readonly { value: number | null }[]): Promise<void> => {
        await c.sleep(100)
        for (const { value } of records) handled.add(value)
      }
      const run = (onFailure: 'error' | 'skip'): Promise<void> =>
        c.client.consumer(JSON_GROUP).run({
          concurrency: 8,
          onFailure,
          ...(handler === 'eachRecord'
            ? {
                eachRecord: (record, { signal }) =>
                  handle(record).then(() => signal.throwIfAborted()),
              }
            : { eachBatch: ({ records }) => handle(...records) }),
        })
      await assert.rejects(run('error'), AT_OOPS)
      assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4'])
      await run('skip')
      assert.deepEqual(handled, new Set([1, 2, 3, 5]))
      assert.deepEqual(await uncommittedOf(c), [])
    }))
}

test('batches() yields the records before one that cannot be deserialized', () =>
  simulate(ONE_BROKER, async (c) => {
    await setUp(c)
    const { group: _, ...alone } = JSON_GROUP
    const [plain, member] = [c.client.consumer(alone), c.client.consumer(JSON_GROUP)]
    for (const consumer of [plain, member]) {
      const seen: unknown[] = []
      await assert.rejects(async () => {
        for await (const { records, nextOffset } of consumer.batches()) {
          seen.push(...records.map(({ value }) => value), nextOffset)
          if (consumer === member) await member.commit()
        }
      }, AT_OOPS)
      assert.deepEqual(seen, [1, 2, 3, 3])
    }
    assert.equal(plain.position(0), 3)
    assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4'])
    const byRecord = c.client.consumer(alone)
    await assert.rejects(async () => {
      for await (const { offset } of byRecord) assert.ok(offset < 3)
    }, AT_OOPS)
    assert.equal(byRecord.position(0), 3)
  }))

test('a record near the size limit is dead-lettered whole, with the headers that fit', () =>
  simulate(ONE_BROKER, async (c) => {
    for (const topic of ['t', 'dead']) await createFilled(c, topic, 1)
    const sizes = [1000, 200, 90].map((below) => 1024 * 1024 - below)
    for (const size of sizes)
      await c.client.producer().send({ topic: 't', value: 'x'.repeat(size) })
    await c.client.consumer(GROUP).run(FAIL)
    const dead = await readText(c.client, 'dead')
    assert.deepEqual(
      dead.map(({ value }) => value?.length),
      sizes,
    )
    const [shortened, located, bare] = dead.map(added)
    assert.match(shortened?.['error'] ?? '', /: é{200,400}$/)
    assert.deepEqual([located, bare], [{ topic: 't', partition: '0', offset: '1' }, {}])
    assert.deepEqual(await uncommittedOf(c), [])
  }))

test('a record above the size limit of the dead-letter topic is dead-lettered in parts', () =>
  simulate(ONE_BROKER, async (c) => {
    const admin = c.admin
    const [topic, group] = ['t'.repeat(249), 'é'.repeat(512)]
    await createFilled(c, topic, 1)
    await admin.createTopic('dead', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    const large = {
      key: 'k'.repeat(3000),
      value: 'v'.repeat(5000),
      headers: { h: 'é'.repeat(900) },
    }
    await c.client.producer().sendBatch([
      { topic, value: 'keyless' },
      { topic, ...large },
    ])
    await c.client.consumer({ topic, group, stopAtEnd: true }).run({
      deadLetterTopic: 'dead',
      eachRecord: async ({ offset }) => {
        if (offset === 1) await admin.alterTopic('dead', { maxMessageBytes: 1024 })
        throw new Error('declined')
      },
    })
    await admin.compactTopic('dead')
    const [keyless, ...parts] = await readText(c.client, 'dead')
    assert.equal(keyless?.value, 'keyless')
    assert.deepEqual(
      parts.map((part) => [added(part)['offset'], added(part)['part']]),
      parts.map((_, i) => ['1', `${i + 1}/${parts.length}`]),
    )
    const base64 = (text: string): string => Buffer.from(text).toString('base64')
    assert.deepEqual(JSON.parse(parts.map(({ value }) => value).join('')), {
      key: base64(large.key),
      value: base64(large.value),
      headers: [{ key: 'h', value: base64(large.headers.h) }],
    })
    assert.equal((await admin.describeGroup(group)).lag, 0)
  }))

test('concurrent handlers write keyless records to a compacted dead-letter topic', () =>
  withTopic({ partitions: 4, records: 25 }, async (c) => {
    await c.admin.createTopic('dead', { policy: { partitions: 1, cleanupPolicy: 'compact' } })
    let calls = 0
    await c.client.consumer(GROUP).run({
      concurrency: 16,
      deadLetterTopic: 'dead',
      eachRecord: () => c.sleep(calls++ % 7).then(() => assert.fail('failed')),
    })
    assert.equal((await readText(c.client, 'dead')).length, 100)
  }))

test('a handler that retries without limit does not hide an unreadable record', () =>
  withTopic({ records: 1 }, async (c) => {
    await writeUndecodable(c, 't')
    const running = c.client.consumer({ ...GROUP, releaseTimeoutMs: 5000 }).run({
      concurrency: 2,
      retry: { attempts: Infinity },
      eachRecord: () => assert.fail('unavailable'),
    })
    await assert.rejects(Promise.race([running, c.sleep(7000)]), { code: 'DECODE_FAILED' })
    assert.equal((await c.admin.describeGroup('g')).partitions[0]?.committed, 0)
  }))

test('a failed handler stops its group at that record, so a reset past it skips no other', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1)
    const keys = ['slow', 'slow', 'slow', 'poison', 'endless', 'later']
    await c.client.producer().sendBatch(keys.map((key) => ({ topic: 't', key, value: key })))
    const handled: number[] = []
    const error = new Error('poison')
    const running = c.client.consumer(GROUP).run({
      concurrency: 3,
      eachRecord: async ({ offset }, { signal }) => {
        if (offset === 4) await new Promise((resolve) => signal.addEventListener('abort', resolve))
        await c.sleep(offset === 3 ? 10 : 100)
        if (offset === 3) throw error
        signal.throwIfAborted()
        handled.push(offset)
      },
    })
    await assert.rejects(Promise.race([running, c.sleep(5000)]), error)
    assert.deepEqual(handled, [0, 1, 2])
    assert.deepEqual(await uncommittedOf(c), ['t:0:3', 't:0:4', 't:0:5'])
  }))

for (const end of ['releaseTimeoutMs', 'close']) {
  test(`a failure that waits for an earlier record is reported at ${end}`, () =>
    simulate(ONE_BROKER, async (c) => {
      await setUp(c, ['1', '2'])
      const error = new Error('poison')
      const consumer = c.client.consumer({ ...GROUP, releaseTimeoutMs: 5000 })
      const running = consumer.run({
        concurrency: 2,
        retry: { attempts: Infinity, isRetriable: (each) => each !== error },
        eachRecord: ({ offset }) => Promise.reject(offset === 1 ? error : new Error('unavailable')),
      })
      if (end === 'close') void c.sleep(2000).then(() => consumer.close())
      await assert.rejects(Promise.race([running, c.sleep(end === 'close' ? 3000 : 7000)]), error)
      assert.deepEqual(await uncommittedOf(c), ['t:0:0', 't:0:1'])
    }))
}

test('a failed handler waits for a long queue of earlier records only for releaseTimeoutMs', () =>
  simulate(ONE_BROKER, async (c) => {
    await createFilled(c, 't', 1)
    const keys = [...Array.from({ length: 100 }, () => 'busy'), 'poison']
    await c.client.producer().sendBatch(keys.map((key) => ({ topic: 't', key, value: key })))
    const error = new Error('poison')
    const running = c.client.consumer({ ...GROUP, releaseTimeoutMs: 5000 }).run({
      concurrency: 2,
      eachRecord: ({ offset }) => (offset === 100 ? Promise.reject(error) : c.sleep(1000)),
    })
    await assert.rejects(Promise.race([running, c.sleep(9000)]), error)
  }))

test('a failed handler does not wait for the records of other partitions', () =>
  withTopic({ partitions: 2, records: 1 }, async (c) => {
    const error = new Error('poison')
    let calls = 0
    const running = c.client.consumer(GROUP).run({
      concurrency: 2,
      eachBatch: (_, { signal }) =>
        calls++ === 0
          ? new Promise((resolve) => signal.addEventListener('abort', resolve))
          : Promise.reject(error),
    })
    await assert.rejects(Promise.race([running, c.sleep(3000)]), error)
  }))

for (const [handler, message, offset, records] of [
  ['eachRecord', 'stopping at a record that failed', 3, 1],
  ['eachBatch', 'stopping at a batch that failed', 0, 5],
] as const) {
  test(`the log says where ${handler} has stopped its group`, () =>
    simulate(ONE_BROKER, async (c) => {
      await setUp(c)
      const lines: unknown[] = []
      const { ports } = c.world.process('app', undefined, (line) => {
        if (line.level === 'warn') lines.push([line.message, line.fields])
      })
      const err = new Error('poison')
      const fail = ({ offset: at }: Partial<ConsumerRecord>) =>
        at === undefined || at === 3 ? Promise.reject(err) : undefined
      const running = c
        .connect({}, ports)
        .consumer(GROUP)
        .run(handler === 'eachRecord' ? { eachRecord: fail } : { eachBatch: () => fail({}) })
      await assert.rejects(running, err)
      assert.deepEqual(lines, [
        [message, { group: 'g', topic: 't', partition: 0, offset, records, err }],
      ])
    }))
}
