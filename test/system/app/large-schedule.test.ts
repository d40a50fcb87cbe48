// The size limit of a scheduled record, on a real broker.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { EastGuard } from '../../../src/index.ts'
import { SCHEDULED_RECORD_BYTES_MAX } from '../../../src/model/schedule/limits.ts'
import { startBroker } from '../../../src/testing.ts'

test('a record just below the size limit is delivered, and one above it is refused', async () => {
  await using broker = await startBroker()
  await using client = new EastGuard({ seeds: [broker.address] })
  const [topic, maxBytes] = ['large', 2 * SCHEDULED_RECORD_BYTES_MAX]
  await client.admin().createTopic(topic, { policy: { partitions: 1, maxMessageBytes: maxBytes } })
  const producer = client.producer({ maxBatchBytes: maxBytes })
  const schedule = (bytes: number) =>
    producer.schedule({ topic, value: new Uint8Array(bytes), delayMs: '1h' })
  await assert.rejects(schedule(SCHEDULED_RECORD_BYTES_MAX), { code: 'RECORD_TOO_LARGE' })
  await schedule(SCHEDULED_RECORD_BYTES_MAX - 100)
  await broker.advanceTime('1h')
  const sizes = []
  for await (const { value } of client.consumer({ topic, stopAtEnd: true }))
    sizes.push(value?.length)
  assert.deepEqual(sizes, [SCHEDULED_RECORD_BYTES_MAX - 100])
})
