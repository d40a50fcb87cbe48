// Code that Node.js programmers write without reading the manual.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { pino } from 'pino'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { withTopic } from '../groups/support.ts'

test('a pino logger gets the fields and the error of a warning', () =>
  withTopic({ records: 1 }, async (c) => {
    const lines: string[] = []
    const log = pino({}, { write: (line) => lines.push(line) }).child({ service: 'orders' })
    const client = c.connect({ log }, c.world.process('app').ports)
    await client
      .consumer({ group: 'g', topic: 't', stopAtEnd: true })
      .run({ onFailure: 'skip', eachRecord: () => Promise.reject(new Error('no stock')) })
    const { msg, service, topic, offset, err } = JSON.parse(String(lines.at(-1)))
    assert.deepEqual(
      [msg, service, topic, offset, err.message],
      ['skipped a record that failed', 'orders', 't', 0, 'no stock'],
    )
  }))

test('keys, values and headers can be decoded with toString, whatever the codec', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  await client.admin().createTopic('t', { policy: { partitions: 1 } })
  const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const
  const texts = ['', 'é', 'é'.repeat(100_000)]
  for (const codec of codecs)
    for (const text of texts)
      await client
        .producer({ codec })
        .send({ topic: 't', key: text, value: text, headers: { text } })
  const read: unknown[] = []
  for await (const { key, value, headers } of client.consumer({ topic: 't', stopAtEnd: true })) {
    const all = [key, value, headers[0]?.value]
    assert.ok(all.every((bytes) => Buffer.isBuffer(bytes)))
    read.push(...new Set(all.map((bytes) => bytes?.toString('utf8'))))
  }
  assert.deepEqual(
    read,
    codecs.flatMap(() => texts),
  )
})
