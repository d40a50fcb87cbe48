// Stock Kafka clients on a compacted topic.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Consumer, Producer } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../../src/index.ts'
import { startBroker } from '../../../../src/testing.ts'

const topic = 'changelog'

test('Kafka clients configure a compacted topic and read across gaps to its end [long]', {
  timeout: 120_000,
}, async () => {
  await using broker = await startBroker({
    kafka: true,
    config: { kafka_initial_rebalance_delay_ms: 0 },
  })
  await using native = new EastGuard({ seeds: [broker.address] })
  const brokers = broker.kafkaBrokers
  const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
  const admin = kafka.admin()
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
  const oldConsumer = kafka.consumer({ groupId: 'old', maxWaitTimeInMs: 100 })
  const newConsumer = new Consumer({ clientId: 'test', groupId: 'new', bootstrapBrokers: brokers })
  const send = (partition: number, pairs: string): Promise<unknown> => {
    const messages = pairs.split(' ').map((pair) => {
      const [key, value = null] = pair.split('=')
      return { partition, key: key || null, value }
    })
    return producer.send({ topic, messages, compression: kafkajs.CompressionTypes.GZIP })
  }
  try {
    const configs = {
      'cleanup.policy': 'delete, compact',
      'delete.retention.ms': '0',
      'min.cleanable.dirty.ratio': '0.01',
    }
    const configEntries = Object.entries(configs).map(([name, value]) => ({ name, value }))
    await admin.createTopics({ topics: [{ topic, numPartitions: 2, configEntries }] })
    const { policy } = await native.admin().describeTopic(topic)
    assert.deepEqual([policy.cleanupPolicy, policy.minCleanableRatio], ['compact,delete', 0.01])
    await producer.connect()
    await assert.rejects(send(0, '=1'), { type: 'INVALID_RECORD' })
    await send(0, 'a=1 b=1 a=2 a=3 c=1 c')
    await send(1, 'x=1 x')
    await send(0, 'd=1')
    await native.admin().compactTopic(topic)
    const expected = ['a@3', 'b@1', 'd@6', 'x@1']

    const seen: string[] = []
    await oldConsumer.subscribe({ topic, fromBeginning: true })
    await new Promise<void>((resolve, reject) => {
      oldConsumer
        .run({
          async eachMessage({ message: { key, offset } }) {
            if (seen.push(`${String(key)}@${offset}`) === expected.length) resolve()
          },
        })
        .catch(reject)
    })
    assert.deepEqual(seen.splice(0).sort(), expected)
    await oldConsumer.stop()
    const { partitions } = await native.admin().describeGroup('old')
    assert.deepEqual(
      partitions.map(({ lag }) => lag),
      [0, 0],
    )
    for await (const { key, offset } of await newConsumer.consume({
      topics: [topic],
      mode: 'earliest',
      maxWaitTime: 100,
      autocommit: false,
    })) {
      if (seen.push(`${String(key)}@${offset}`) === expected.length) break
    }
    assert.deepEqual(seen.sort(), expected)
  } finally {
    await Promise.all([
      admin.disconnect(),
      producer.disconnect(),
      oldConsumer.disconnect(),
      new Promise((resolve) => newConsumer.close(true, resolve)),
    ])
  }
})

test('@platformatic/kafka reads its own records after compaction, in each codec', {
  timeout: 120_000,
}, async () => {
  await using broker = await startBroker({
    kafka: true,
    config: { kafka_initial_rebalance_delay_ms: 0 },
  })
  await using native = new EastGuard({ seeds: [broker.address] })
  await native.admin().createTopic(topic, { policy: { partitions: 1, cleanupPolicy: 'compact' } })
  const options = { clientId: 'test', bootstrapBrokers: broker.kafkaBrokers }
  const producer = new Producer(options)
  const consumer = new Consumer({ ...options, groupId: 'g' })
  try {
    const expected: string[] = []
    for (const compression of ['none', 'snappy', 'gzip', 'lz4'] as const) {
      // The survivors need more than one snappy block.
      const pairs = ['a', 'a', 'b', 'c'].map(
        (key, i) => [compression + key, `${i}`.repeat(20_000)] as const,
      )
      const messages = pairs.map(([key, value]) => ({
        topic,
        key: Buffer.from(key),
        value: Buffer.from(value),
      }))
      await producer.send({ messages, compression })
      expected.push(...pairs.slice(1).map((pair) => pair.join('=')))
    }
    await native.admin().compactTopic(topic)
    const seen: string[] = []
    for await (const { key, value } of await consumer.consume({
      topics: [topic],
      mode: 'earliest',
      maxWaitTime: 100,
    })) {
      if (seen.push(`${String(key)}=${String(value)}`) === expected.length) break
    }
    assert.deepEqual(seen, expected)
  } finally {
    await Promise.all([producer.close(), new Promise((resolve) => consumer.close(true, resolve))])
  }
})
