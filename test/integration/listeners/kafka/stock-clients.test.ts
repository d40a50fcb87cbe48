// kafkajs uses the old API versions and @platformatic/kafka the new ones. Both run against real
// broker processes.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import {
  Admin,
  Consumer,
  Producer,
  stringDeserializers,
  stringSerializers,
} from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EMPTY, fromUtf8 } from '../../../../src/base/bytes.ts'
import { EastGuard } from '../../../../src/index.ts'
import { startBroker, startCluster, type TestCluster } from '../../../../src/testing.ts'
import { readAll } from '../../../support/client/read.ts'
import { first } from '../../../support/kafka/partition.ts'
import { retry } from '../../../system/clients/matrix/recipes/kafkajs.ts'

const { Kafka, CompressionTypes, ConfigResourceTypes, Partitioners, logLevel } = kafkajs
const PRODUCER = { createPartitioner: Partitioners.DefaultPartitioner }

let cluster: TestCluster
let native: EastGuard

before(async () => {
  cluster = await startCluster({ kafka: true, config: { kafka_initial_rebalance_delay_ms: 0 } })
  native = new EastGuard({ seeds: cluster.seeds })
})

after(async () => {
  await native.close()
  await cluster.stop()
})

function kafka(brokers: string[] = cluster.kafkaBrokers, options = {}): kafkajs.Kafka {
  return new Kafka({ brokers, logLevel: logLevel.NOTHING, ...options })
}

/** Offset, timestamp, key, value and first header value of each record. */
async function readNative(topic: string): Promise<unknown[][]> {
  return (await readAll(native, topic, { from: 'earliest' })).map(
    ({ offset, timestamp, key, value, headers }) => [
      offset,
      timestamp,
      ...[key, value, headers[0]?.value].map((bytes) => fromUtf8(bytes ?? EMPTY)),
    ],
  )
}

test('kafkajs administers topics, partitions, configs and records', async (t) => {
  const admin = kafka().admin()
  t.after(() => admin.disconnect())
  await admin.connect()
  const topic = 'kafkajs-admin'
  assert.equal((await admin.describeCluster()).brokers.length, 3)
  const topics = [{ topic, numPartitions: 1, replicationFactor: 3 }]
  assert.equal(await admin.createTopics({ topics }), true)
  assert.equal(await admin.createTopics({ topics }), false)
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic }
  await admin.alterConfigs({
    validateOnly: false,
    resources: [{ ...resource, configEntries: [{ name: 'retention.ms', value: '-1' }] }],
  })
  const { resources } = await admin.describeConfigs({
    includeSynonyms: true,
    resources: [{ ...resource, configNames: ['retention.ms'] }],
  })
  assert.deepEqual(
    first(resources).configEntries.map(({ configValue }) => configValue),
    ['-1'],
  )

  await native
    .producer()
    .sendBatch([10, 20, 30].map((timestamp) => ({ topic, value: 'v', timestamp })))
  assert.deepEqual(await admin.fetchTopicOffsetsByTimestamp(topic, 25), [
    { partition: 0, offset: '2' },
  ])
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: '1' }] })
  assert.deepEqual(await admin.fetchTopicOffsets(topic), [
    { partition: 0, offset: '3', high: '3', low: '1' },
  ])
  await admin.createPartitions({ topicPartitions: [{ topic, count: 4 }] })
  const { policy } = await native.admin().describeTopic(topic)
  assert.deepEqual([policy.partitions, policy.rangeMode], [4, 'auto'])
  await admin.deleteTopics({ topics: [topic] })
  await assert.rejects(native.admin().describeTopic(topic), { code: 'UNKNOWN_TOPIC' })
})

test('@platformatic/kafka administers topics, partitions and configs', async (t) => {
  const admin = new Admin({ clientId: 'test', bootstrapBrokers: cluster.kafkaBrokers })
  t.after(() => admin.close())
  const name = 'platformatic-admin'
  const created = await admin.createTopics({ topics: [name], partitions: 2, replicas: 3 })
  await admin.createPartitions({ topics: [{ name, count: 3, assignments: null }] })
  await admin.incrementalAlterConfigs({
    resources: [
      {
        resourceType: 2,
        resourceName: name,
        configs: [{ name: 'segment.ms', configOperation: 0, value: '60000' }],
      },
    ],
  })
  const topic = await native.admin().describeTopic(name)
  assert.equal(first(created).id.replaceAll('-', ''), topic.topicId)
  assert.deepEqual([topic.policy.partitions, topic.policy.segmentMs], [3, 60_000])
  const dirs = await admin.describeLogDirs({ topics: [{ name, partitions: [0] }] })
  assert.ok(dirs.some(({ results }) => first(results).topics[0]?.partitions.length === 1))
  await admin.deleteTopics({ topics: [name] })
  await assert.rejects(native.admin().describeTopic(name), { code: 'UNKNOWN_TOPIC' })
})

test('records from every client and codec read the same through both protocols', async (t) => {
  const topic = 'mixed'
  await native.admin().createTopic(topic, { policy: { partitions: 1 } })
  const options = { clientId: 'test', bootstrapBrokers: cluster.kafkaBrokers }
  const modern = new Producer({ ...options, idempotent: true, serializers: stringSerializers })
  const classic = kafka().producer({ ...PRODUCER, idempotent: true })
  const consumer = new Consumer({
    ...options,
    groupId: 'mixed',
    deserializers: stringDeserializers,
    maxWaitTime: 100,
  })
  t.after(() => Promise.all([modern.close(), classic.disconnect()]))
  t.after(() => consumer.close(true))
  await classic.connect()
  const expected: unknown[][] = []
  const next = (
    value: string,
  ): { topic: string; key: string; value: string; headers: { trace: string } } => {
    expected.push([expected.length, 1234, 'clé', value, 'id'])
    return { topic, key: 'clé', value, headers: { trace: 'id' } }
  }
  for (const codec of ['none', 'gzip', 'snappy', 'lz4'] as const) {
    await modern.send({
      compression: codec,
      messages: [{ ...next(`platformatic ${codec}`), timestamp: 1234n }],
    })
    // This client decodes only raw snappy, not the framing that Java and the SDK write.
    if (codec === 'snappy') continue
    await native.producer({ codec }).send({ ...next(codec.repeat(100)), timestamp: 1234 })
  }
  for (const compression of [CompressionTypes.None, CompressionTypes.GZIP]) {
    await classic.send({
      topic,
      compression,
      messages: [{ ...next(`kafkajs ${compression}`), timestamp: '1234' }],
    })
  }
  assert.deepEqual(await readNative(topic), expected)
  const rows = []
  for await (const { offset, timestamp, key, value, headers } of await consumer.consume({
    topics: [topic],
    mode: 'earliest',
    autocommit: false,
  })) {
    if (
      rows.push([Number(offset), Number(timestamp), key, value, headers.get('trace')]) ===
      expected.length
    )
      break
  }
  assert.deepEqual(rows, expected)
})

test('kafkajs writes and reads each record once while the leader restarts', async (t) => {
  const topic = 'restart'
  const admin = native.admin()
  const { ranges } = await admin.createTopic(topic, { policy: { partitions: 1 } })
  const leaderId = first(first(first(ranges).segments).replicas)
  const { clientPort } = first(
    (await admin.describeCluster()).brokers.filter((each) => each.nodeId === leaderId),
  )
  const producer = kafka(cluster.kafkaBrokers, { retry }).producer({
    ...PRODUCER,
    idempotent: true,
  })
  const consumer = kafka(cluster.kafkaBrokers, { retry }).consumer({
    groupId: topic,
    maxWaitTimeInMs: 100,
  })
  t.after(() => Promise.all([producer.disconnect(), consumer.disconnect()]))
  await producer.connect()
  const values = Array.from({ length: 20 }, (_, index) => String(index))
  let restarted: Promise<void> | undefined
  for (const value of values) {
    await producer.send({ topic, messages: [{ value }] })
    if (value === '5')
      restarted = first(cluster.brokers.filter(({ port }) => port === clientPort)).restart()
    if (value === '15') await restarted
  }
  await consumer.subscribe({ topic, fromBeginning: true })
  const seen: string[] = []
  await new Promise<void>((resolve, reject) => {
    consumer
      .run({
        async eachMessage({ message }) {
          if (seen.push(String(message.value)) === values.length) resolve()
        },
      })
      .catch(reject)
  })
  assert.deepEqual(seen, values)
})

test('startBroker gives a Kafka endpoint that creates topics on first use', async (t) => {
  await using broker = await startBroker({ kafka: true })
  const producer = kafka(broker.kafkaBrokers).producer(PRODUCER)
  t.after(() => producer.disconnect())
  await producer.connect()
  const sent = await producer.send({ topic: 'new', messages: [{ value: 'v' }] })
  assert.equal(first(sent).baseOffset, '0')
})
