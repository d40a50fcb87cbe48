import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../src/index.ts'
import { startBroker } from '../../src/testing.ts'
import { load, type Sdk } from './checkout.ts'
import { unpack } from './fixtures.ts'

test('the SDK of 0.4.0 writes and reads a strict topic, and goes on after a conflict', async () => {
  const old = await load<Sdk>(unpack('0.4.0', 'client.json.gz', 'build'), 'client.mjs')
  await using broker = await startBroker()
  await using current = new EastGuard({ seeds: [broker.address] })
  await current.admin().createTopic('t', {
    policy: { partitions: 1, deduplicationWindowMs: 600_000, deduplicationMode: 'strict' },
  })
  await using client = new old.EastGuard({ seeds: [broker.address] })
  const producer = client.producer()
  const send = (key: string, value: string) =>
    producer.send({ topic: 't', key, value, deduplicationId: '1' })
  await send('a', 'x')
  assert.equal((await send('a', 'x')).duplicate, true)
  await assert.rejects(send('a', 'y'), { code: 'INTERNAL', message: /another value/ })
  await send('b', 'z')
  const values: string[] = []
  for await (const { value } of client.consumer({ topic: 't', stopAtEnd: true }))
    values.push(String(value))
  assert.deepEqual(values, ['x', 'z'])
})
