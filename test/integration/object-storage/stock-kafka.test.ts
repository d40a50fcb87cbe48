// kafkajs and eg-cli against a real broker with a directory as its object store.

import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { readdir, rename } from 'node:fs/promises'
import { join } from 'node:path'
import { test } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { startBroker } from '../../../src/testing.ts'
import { within } from '../../support/time.ts'
import { inTempDir } from '../../support/virtual-time.ts'

test('kafkajs reads local records during an outage without a rebalance, and then the offloaded ones', () =>
  inTempDir(async (dir) => {
    const store = join(dir, 'store')
    await using broker = await startBroker({
      kafka: true,
      config: {
        object_store_url: pathToFileURL(store).href,
        retention_check_ms: 100,
        kafka_initial_rebalance_delay_ms: 0,
      },
    })
    await using sdk = new EastGuard({ seeds: [broker.address] })
    const kafka = new kafkajs.Kafka({
      brokers: broker.kafkaBrokers,
      logLevel: kafkajs.logLevel.NOTHING,
      connectionTimeout: 30_000,
    })
    const admin = kafka.admin()
    const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner })
    const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 100 })
    try {
      const configEntries = [
        { name: 'remote.storage.enable', value: 'true' },
        { name: 'local.retention.ms', value: '0' },
      ]
      await admin.createTopics({ topics: [{ topic: 'old', numPartitions: 1, configEntries }] })
      await admin.createTopics({ topics: [{ topic: 'new', numPartitions: 1 }] })
      await sdk.admin().alterTopic('old', { segmentEntries: 1 })
      await producer.connect()
      const nowMs = Date.now()
      const messages = ['a', 'b', 'c'].map((value, i) => ({ value, timestamp: `${nowMs + i}` }))
      await producer.send({ topic: 'old', messages, compression: kafkajs.CompressionTypes.GZIP })
      await producer.send({ topic: 'new', messages: [{ value: 'local' }] })
      await within(30_000, 'no file has the records', async () => {
        const { offloadedSegments } = await sdk.admin().describeRemoteStorage('old')
        const files = await readdir(broker.dataDir, { recursive: true }).catch(() => undefined)
        return offloadedSegments === 1 && files?.some((file) => /old-.*\.log$/.test(file)) === false
      })

      await rename(store, `${store}-unmounted`)
      const values: string[] = []
      const counts = { joins: 0, fetches: 0 }
      consumer.on(consumer.events.GROUP_JOIN, () => counts.joins++)
      consumer.on(consumer.events.FETCH, () => counts.fetches++)
      await consumer.subscribe({ topics: ['old', 'new'], fromBeginning: true })
      await consumer.run({
        eachMessage: async ({ message }) => void values.push(String(message.value)),
      })
      await within(30_000, 'it has fetched', () => counts.fetches > 3 || counts.joins > 1)
      assert.deepEqual([values, counts.joins], [['local'], 1])
      await rename(`${store}-unmounted`, store)
      await within(30_000, 'it has all records', () => values.length >= 4)
      assert.deepEqual(values, ['local', 'a', 'b', 'c'])
      const found = await admin.fetchTopicOffsetsByTimestamp('old', nowMs + 1)
      assert.deepEqual(found, [{ partition: 0, offset: '1' }])

      const { offloadedBytes } = await sdk.admin().describeRemoteStorage('old')
      const words = ['build/bin/eg-cli.js', 'describe-topic', 'old', '--seeds', broker.address]
      const { stdout } = await promisify(execFile)(process.execPath, words)
      assert.match(stdout, new RegExp(`offloaded\\W+1\\W+${offloadedBytes} B\\W+object store`))
    } finally {
      await Promise.allSettled([admin, producer, consumer].map((client) => client.disconnect()))
    }
  }))
