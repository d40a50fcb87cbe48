// Scheduling with kafkajs, against a real broker that creates no topics by itself.

import assert from 'node:assert/strict'
import { after, before, test } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { inspect } from 'node:util'
import { Producer, stringSerializers } from '@platformatic/kafka'
import kafkajs from 'kafkajs'
import { EastGuard } from '../../../src/index.ts'
import { scheduleLogName } from '../../../src/model/schedule/log.ts'
import { startCluster, type TestCluster } from '../../../src/testing.ts'
import { delivered } from './support.ts'

const { Kafka, CompressionTypes, Partitioners, logLevel } = kafkajs

let cluster: TestCluster
let native: EastGuard
let kafka: kafkajs.Kafka

before(async () => {
  const config = { kafka_auto_create_topics: false, kafka_initial_rebalance_delay_ms: 0 }
  cluster = await startCluster({ brokers: 1, kafka: true, config })
  native = new EastGuard({ seeds: cluster.seeds })
  kafka = new Kafka({ brokers: cluster.kafkaBrokers, logLevel: logLevel.NOTHING })
})

after(async () => {
  await native.close()
  await cluster.stop()
})

async function sendAll(
  record: kafkajs.ProducerRecord,
  options: kafkajs.ProducerConfig = {},
): Promise<void> {
  const producer = kafka.producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    allowAutoTopicCreation: false,
    ...options,
  })
  await producer.connect()
  try {
    await producer.send(record)
  } finally {
    await producer.disconnect()
  }
}

async function untilValues(topic: string, count: number): Promise<string[]> {
  for (let tries = 0; ; tries++) {
    const all = await delivered(native, topic)
    if (all.length >= count || tries > 300) return all.map(({ value }) => value)
    await setTimeout(50)
  }
}

for (const [topic, compression, idempotent] of [
  ['plain', CompressionTypes.None, false],
  ['compressed', CompressionTypes.GZIP, false],
  ['idempotent', CompressionTypes.GZIP, true],
] as const)
  test(`kafkajs schedules, replaces and cancels through the log (${topic})`, async () => {
    await native.admin().createTopic(topic, { policy: { partitions: 1 } })
    const send = (...messages: kafkajs.Message[]): Promise<void> =>
      sendAll({ topic: scheduleLogName(topic), compression, messages }, { idempotent })
    const later = (id: string, value: string, delayMs: number): kafkajs.Message => ({
      value,
      headers: { 'eastguard.delay-ms': String(delayMs), 'eastguard.schedule-id': id },
    })
    await send(later('a', 'replaced', 3_600_000), later('b', 'cancelled', 3_600_000))
    assert.equal((await native.admin().describeSchedules(topic)).waiting, 2)
    await send({ value: null, headers: { 'eastguard.cancel': 'b' } }, later('a', 'second', 100), {
      key: 'k',
      value: 'first',
      headers: { 'eastguard.deliver-at': String(Date.now() - 1000) },
    })
    assert.deepEqual(await untilValues(topic, 2), ['first', 'second'])
    assert.equal((await native.admin().describeSchedules(topic)).waiting, 0)
    await assert.rejects(send({ value: 'without a time' }), { type: 'INVALID_RECORD' })
  })

test('no log is created for a topic that does not exist', async () => {
  const record = { topic: scheduleLogName('none'), messages: [{ value: '' }] }
  await assert.rejects(sendAll(record, { retry: { retries: 0 } }), /does not host this topic/)
  await assert.rejects(native.admin().describeTopic(record.topic), { code: 'UNKNOWN_TOPIC' })
})

// kafkajs uses a version of Produce whose errors have no message.
test('a scheduling header on the target is refused with the remedy, also when compressed', async (t) => {
  const topic = 'target'
  await native.admin().createTopic(topic, { policy: { partitions: 1 } })
  const bootstrapBrokers = cluster.kafkaBrokers
  const producer = new Producer({ clientId: 'p', bootstrapBrokers, serializers: stringSerializers })
  t.after(() => producer.close())
  for (const header of ['delay-ms', 'deliver-at', 'cron', 'cancel']) {
    const message = { value: 'v', headers: { [`eastguard.${header}`]: '1' } }
    for (const compression of ['none', 'gzip'] as const)
      await assert.rejects(
        producer.send({ messages: [{ topic, ...message }], compression }),
        (error: object) =>
          inspect(error, { depth: null }).includes(`send the record to ${scheduleLogName(topic)}`),
      )
    for (const compression of [CompressionTypes.None, CompressionTypes.GZIP])
      await assert.rejects(sendAll({ topic, compression, messages: [message] }), {
        type: 'INVALID_RECORD',
      })
  }
  assert.deepEqual(await delivered(native, topic), [])
})

test('neither a topic listing nor a regex subscription sees a log', async (t) => {
  const topic = 'watched'
  await native.admin().createTopic(topic, { policy: { partitions: 1 } })
  await native.producer().schedule({ topic, value: 'due', delayMs: 0 })
  const admin = kafka.admin()
  t.after(() => admin.disconnect())
  await admin.connect()
  const listed = (await admin.listTopics()).filter((name) => name.includes(topic))
  assert.deepEqual(listed, [topic])
  const consumer = kafka.consumer({ groupId: 'g', maxWaitTimeInMs: 100 })
  t.after(() => consumer.disconnect())
  await consumer.connect()
  await consumer.subscribe({ topics: [/.*watched/], fromBeginning: true })
  let assigned: string[] = []
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    assigned = Object.keys(payload.memberAssignment)
  })
  const value = await new Promise((resolve) => {
    void consumer.run({ eachMessage: async ({ message }) => resolve(String(message.value)) })
  })
  assert.deepEqual([assigned, value], [[topic], 'due'])
})
