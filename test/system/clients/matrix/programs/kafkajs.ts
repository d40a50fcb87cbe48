// See protocol.ts.

import { Kafka, type Producer } from 'kafkajs'
import { inheritedLogin } from '../../../../support/logins.ts'
import { retry, sendByPartition } from '../recipes/kafkajs.ts'
import { produce, programArguments, transact } from './protocol.ts'

const { mode, brokers, topic, name } = programArguments()
const kafka = new Kafka({
  ...inheritedLogin().kafkajs,
  brokers,
  ...(mode.startsWith('safe') && { retry }),
  logCreator:
    () =>
    ({ log }) =>
      console.error(JSON.stringify(log)),
})
// Its manual requires all three settings.
const transactional = { transactionalId: name, idempotent: true, maxInFlightRequests: 1 }

if (mode === 'group') {
  const consumer = kafka.consumer({ groupId: name })
  consumer.on(consumer.events.GROUP_JOIN, () => console.log('joined'))
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) process.exit(1)
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message }) =>
      console.log(`record ${partition} ${String(message.value)} ${message.offset}`),
  })
} else if (mode === 'transactional') {
  const producer = kafka.producer(transactional)
  await producer.connect()
  await transact(async () => {
    const transaction = await producer.transaction()
    return { ...transaction, send: (messages) => transaction.send({ topic, messages }) }
  })
} else if (mode === 'safe-producer') {
  const producer = kafka.producer({ idempotent: true })
  await producer.connect()
  await produce((messages) => sendByPartition(producer, topic, messages))
} else if (mode === 'safe-transactions') {
  let producer: Producer | undefined
  await produce(async (messages) => {
    try {
      if (producer === undefined) {
        producer = kafka.producer(transactional)
        await producer.connect()
      }
      const transaction = await producer.transaction()
      await sendByPartition(transaction, topic, messages)
      await transaction.commit()
    } catch (error) {
      await producer?.disconnect()
      producer = undefined
      throw error
    }
  })
} else {
  const producer = kafka.producer({ idempotent: mode === 'idempotent' })
  await producer.connect()
  await produce((messages) => producer.send({ topic, messages }))
}
