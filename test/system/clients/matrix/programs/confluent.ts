// The promise API of @confluentinc/kafka-javascript, which imitates kafkajs. See protocol.ts.

import type { Consumer, Producer } from 'kafkajs'
import { inheritedLogin } from '../../../../support/logins.ts'
import { loadClient, produce, programArguments, transact } from './protocol.ts'

type Kafka = new (
  config: object,
) => {
  producer(config: object): Producer
  consumer(config: object): Consumer
}

const ASSIGN_PARTITIONS = -175

const client = (await loadClient('@confluentinc/kafka-javascript')) as {
  default: { KafkaJS: { Kafka: Kafka } }
}
const { mode, brokers, topic, name } = programArguments()
const kafka = new client.default.KafkaJS.Kafka({
  ...inheritedLogin().librdkafka,
  'bootstrap.servers': brokers.join(','),
})

if (mode === 'group' || mode === 'consumer-protocol') {
  const consumer = kafka.consumer({
    'group.id': name,
    'auto.offset.reset': 'earliest',
    ...(mode === 'consumer-protocol' && { 'group.protocol': 'consumer' }),
    rebalance_cb: ({ code }: { code: number }, partitions: readonly unknown[]) => {
      if (code === ASSIGN_PARTITIONS && partitions.length > 0) console.log('joined')
    },
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic] })
  await consumer.run({
    eachMessage: async ({ partition, message }) =>
      console.log(`record ${partition} ${String(message.value)} ${message.offset}`),
  })
} else if (mode === 'transactional') {
  const producer = kafka.producer({ 'transactional.id': name })
  await producer.connect()
  await transact(async () => {
    const transaction = await producer.transaction()
    return {
      send: (messages) => transaction.send({ topic, messages }),
      commit: () => transaction.commit(),
      abort: () => transaction.abort(),
    }
  })
} else {
  const producer = kafka.producer({ 'enable.idempotence': mode === 'idempotent' })
  await producer.connect()
  await produce((messages) => producer.send({ topic, messages }))
}
