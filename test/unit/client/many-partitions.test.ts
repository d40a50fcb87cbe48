// A topic with more partitions than one request may list. The broker refuses larger requests.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { world } from '../../support/client/world.ts'

const PARTITIONS = 2500

test('listOffsets returns all partitions in order when they exceed the limit of one request', async () => {
  const w = await world()
  w.broker.create('t', PARTITIONS)
  const found = await w.until(w.client.admin().listOffsets('t', 'latest'))
  assert.deepEqual(
    found.map(({ partition }) => partition),
    Array.from({ length: PARTITIONS }, (_, partition) => partition),
  )
})

test('a consumer reads more partitions than a request may list', async () => {
  const w = await world()
  w.broker.create('t', PARTITIONS)
  const producer = w.client.producer()
  const written = [0, 999, 1000, 2499]
  for (const partition of written) {
    await w.until(producer.send({ topic: 't', partition, value: 'x' }))
  }
  const records = w.client.consumer({ topic: 't', stopAtEnd: true })[Symbol.asyncIterator]()
  const read: number[] = []
  for (;;) {
    const next = await w.until(records.next())
    if (next.done === true) break
    read.push(next.value.partition)
  }
  assert.deepEqual(
    read.sort((a, b) => a - b),
    written,
  )
})
