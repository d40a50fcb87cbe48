import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import * as z from 'zod'
import { EastGuard, jsonSerde, stringSerde } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'

const broker = await startBroker()
const client = new EastGuard({ seeds: [broker.address] })
const producer = client.producer()

after(async () => {
  await client.close()
  await broker.stop()
})

async function topicWith(topic: string, ...pairs: [string, string | null][]): Promise<string> {
  await client.admin().createTopic(topic, { policy: { partitions: 1, cleanupPolicy: 'compact' } })
  await producer.sendBatch(pairs.map(([key, value]) => ({ topic, key, value })))
  return topic
}

test('a table gives its keys and values as Buffers', async () => {
  const changes: string[] = []
  await using table = client.table(await topicWith('bytes', ['k', '3'], ['gone', null]), {
    onChange: (key, value) => changes.push(`${key.toString()}=${String(value)}`),
  })
  await table.ready
  assert.equal(table.get('k')?.toString(), '3')
  assert.deepEqual([...table], [[Buffer.from('k'), Buffer.from('3')]])
  assert.deepEqual(changes, ['k=3', 'gone=null'])
})

test('a table keeps each value whole, in a buffer of its own', async () => {
  const topic = await topicWith('binary')
  const pairs = Array.from({ length: 600 }, (_, length) => [
    Buffer.from([length >> 8, length]),
    Buffer.from(Array.from({ length }, (_, at) => 255 - at)),
  ])
  await producer.sendBatch(pairs.map(([key, value]) => ({ topic, key, value: value ?? null })))
  await using table = client.table(topic)
  await table.ready
  assert.deepEqual([...table], pairs)
  for (const [, value] of table) assert.equal(value.buffer.byteLength, value.length)
})

test('a consumer gives Buffers with every codec and size', async () => {
  const topic = await topicWith('codecs')
  for (const codec of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
    await using compressing = client.producer({ codec })
    for (const bytes of [1, 1000, 500_000])
      await compressing.send({ topic, key: codec, value: 'v'.repeat(bytes), headers: { h: '1' } })
  }
  let count = 0
  for await (const { key, value, headers } of client.consumer({ topic, stopAtEnd: true })) {
    const isBuffer = [key, value, headers[0]?.value].map((bytes) => Buffer.isBuffer(bytes))
    assert.deepEqual(isBuffer, [true, true, true], `record ${count++}`)
  }
  assert.equal(count, 15)
})

test('a table cannot be read before it is ready, except by its onChange callback', async () => {
  const sizes: number[] = []
  await using table = client.table(await topicWith('early', ['a', '1'], ['b', '2']), {
    onChange: async () => {
      sizes.push(table.size)
      await Promise.resolve()
      assert.ok(table.has('a'))
    },
  })
  for (const read of [
    () => table.get('a'),
    () => table.has('a'),
    () => table.size,
    () => [...table],
  ])
    assert.throws(read, { code: 'NOT_READY', message: /await table\.ready/ })
  await table.ready
  assert.deepEqual([sizes, table.size], [[1, 2], 2])
})

test('a table deserializes keys and values, and looks keys up with a serializer', async () => {
  const id = jsonSerde(z.number())
  const changes: [number, number | undefined][] = []
  await using table = client.table(await topicWith('typed', ['7', '{"cents":5}'], ['8', null]), {
    keySerializer: id,
    keyDeserializer: id,
    valueDeserializer: jsonSerde(z.object({ cents: z.number() })),
    onChange: (key, value) => changes.push([key, value?.cents]),
  })
  await table.ready
  assert.deepEqual([table.get(7)?.cents, table.has(8), [...table]], [5, false, [[7, { cents: 5 }]]])
  assert.deepEqual(changes, [
    [7, 5],
    [8, undefined],
  ])
})

test('a value that cannot be deserialized fails only the reads of its key', async () => {
  const topic = await topicWith('poison', ['old', '{'], ['old', '1'], ['bad', '{'])
  const options = { keyDeserializer: stringSerde(), valueDeserializer: jsonSerde() }
  await using table = client.table(topic, options)
  await table.ready
  assert.throws(() => table.get('bad'), { code: 'DECODE_FAILED', detail: { topic, key: 'bad' } })
  assert.deepEqual([table.has('bad'), table.get('old')], [true, 1])
  const watching = client.table(topic, { ...options, onChange: () => {} })
  await assert.rejects(watching.ready, { code: 'DECODE_FAILED' })
})
