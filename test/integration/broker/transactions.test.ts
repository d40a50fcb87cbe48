// Committed reads of a history that spans many segments, brokers and pages of aborts.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing.ts'
import { readValues } from '../../support/client/read.ts'

const topic = 'transfers'

test('readers get only committed records of old segments, before and after compaction', async (t) => {
  const cluster = await startCluster({ brokers: 3, kafka: true })
  const client = new EastGuard({ seeds: [...cluster.seeds] })
  const kafka = new Kafka({ brokers: [...cluster.kafkaBrokers], logLevel: logLevel.NOTHING })
  const [producer, blocker] = ['main', 'blocker'].map((transactionalId) =>
    kafka.producer({
      transactionalId,
      maxInFlightRequests: 1,
      createPartitioner: Partitioners.DefaultPartitioner,
    }),
  )
  assert.ok(producer !== undefined && blocker !== undefined)
  t.after(async () => {
    await Promise.all([producer.disconnect(), blocker.disconnect(), client.close()])
    await cluster.stop()
  })
  // With this many partitions, a page holds 34 aborts.
  const policy = { partitions: 10_000, replicationFactor: 1, segmentEntries: 25 }
  await client.admin().createTopic(topic, { policy })
  await Promise.all([producer.connect(), blocker.connect()])
  const read = (onOpenTransaction: 'wait' | 'stop' = 'wait'): Promise<string[]> =>
    readValues(client, topic, { partitions: [0], onOpenTransaction })

  const open = await blocker.transaction()
  await open.send({ topic, messages: [{ partition: 0, key: 'first', value: 'first' }] })
  const committed = ['first']
  for (let i = 0; i < 48; i++) {
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages: [{ partition: 0, key: 'key', value: `${i}` }] })
    if (i % 8 === 0) committed.push(`${i}`)
    await (i % 8 === 0 ? transaction.commit() : transaction.abort())
  }
  assert.deepEqual(await read('stop'), [])
  await open.commit()
  // Beginning the next transactions waits for the markers of the last ones.
  for (const each of [producer, blocker]) {
    const transaction = await each.transaction()
    await transaction.send({ topic, messages: [{ partition: 1, key: 'other', value: '' }] })
    await transaction.abort()
  }
  assert.deepEqual(await read(), committed)

  await client.admin().alterTopic(topic, { cleanupPolicy: 'compact' })
  await client.admin().compactTopic(topic)
  assert.deepEqual(await read(), ['first', '40'])
})
