// Stops a kafkajs consumer at the moment at which `disconnect()` would block the process: while it
// waits for its fetches to end, because a broker has gone.

import kafkajs from 'kafkajs'
import { retry } from '../recipes/kafkajs.ts'
import { stopConsumer } from '../recipes/kafkajs-consumer.ts'

const [bootstrap = '', topic = '', groupId = ''] = process.argv.slice(2)
const brokers = bootstrap.split(',')
const fetchedFrom = new Set<number>()
let onWaiting = (): void => undefined

// If the broker led no partition, only new metadata tells the consumer that it has gone.
const consumer = new kafkajs.Kafka({
  brokers,
  retry,
  logLevel: kafkajs.logLevel.DEBUG,
  logCreator:
    () =>
    ({ log }) =>
      log.message === 'Stopping fetchers...' && onWaiting(),
}).consumer({ groupId, retry, maxWaitTimeInMs: 1000, metadataMaxAge: 1000 })
consumer.on(consumer.events.DISCONNECT, () => console.log('disconnected'))
const fetching = new Promise<void>((resolve) =>
  consumer.on(consumer.events.FETCH, ({ payload }) => {
    if (fetchedFrom.add(payload.nodeId).size === brokers.length) resolve()
  }),
)
await consumer.subscribe({ topic })
await consumer.run({ eachMessage: async () => undefined })
await fetching
console.log('fetching')
await new Promise((resolve) => (onWaiting = () => void setImmediate(resolve)))
await stopConsumer(consumer)
process.stdout.write('', () => process.exit())
