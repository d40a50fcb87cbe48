// Writes the topic that the consumers read, and retries until each record is acknowledged. It is
// not a row of the table. See protocol.ts.

import { Kafka, logLevel } from 'kafkajs'
import { inheritedLogin } from '../../../../support/logins.ts'
import { pause } from '../../../../support/time.ts'
import { type Message, produce, programArguments } from './protocol.ts'

const { brokers, topic } = programArguments()
const producer = new Kafka({
  ...inheritedLogin().kafkajs,
  brokers,
  logLevel: logLevel.NOTHING,
}).producer()

async function store(message: Message): Promise<unknown> {
  for (; ; await pause(200)) {
    try {
      return await producer.send({ topic, messages: [message] })
    } catch (error) {
      console.error(error)
    }
  }
}

await producer.connect()
await produce((messages) => Promise.all(messages.map(store)))
