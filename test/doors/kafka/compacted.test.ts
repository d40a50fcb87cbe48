// Stock Kafka clients on a compacted topic.

import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Consumer } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'

const topic = 'changelog'

test('Kafka clients configure a compacted topic and read across gaps and empty batches', {
  timeout: 120_000,
}, async () => {
  await using broker = await startBroker({
    kafka: true,
    config: { kafka_initial_rebalance_delay_ms: 0 },
  })
  await using native = new EastGuard({ seeds: [broker.address] })
  const brokers = broker.kafkaBrokers
  const kafka = new kafkajs.Kafka({
    brokers,
    logLevel: kafkajs.logLevel.NOTHING,
    retry: { retries: 60, maxRetryTime: 1000 },
  })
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
    await native.admin().compactTopic(topic)
    await send(0, 'd=1')
    await send(1, 'y=1')
    const expected = ['a@3', 'b@1', 'd@6', 'y@2']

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
