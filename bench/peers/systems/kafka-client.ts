// The client for both Apache Kafka and EastGuard's Kafka listener.

import { Admin, Consumer, type MessageToProduce, Producer } from '@platformatic/kafka'
import { CA, loginAs, SERVICE } from '../../../test/support/deployment.ts'
import { goClients, goWriters } from '../go-clients.ts'
import { javaGenerator } from '../java-generator.ts'
import { KafkaTools } from '../kafka-tools.ts'
import { HOST, type Servers } from '../servers.ts'
import type { System } from '../types.ts'

const CALLS_IN_FLIGHT = 2
/** At 1 KiB each, these stay below message.max.bytes. */
const RECORDS_PER_CALL = 900

interface Waiting {
  readonly message: MessageToProduce
  readonly resolve: (value: undefined) => void
  readonly reject: (error: Error) => void
}

export function kafkaClient(
  servers: Servers,
  ports: readonly number[],
  variant: string | undefined,
  isSecured: boolean = false,
): System {
  const bootstrapBrokers = ports.map((port) => `${HOST}:${port}`)
  const common = {
    ...(isSecured && loginAs('admin').platformatic),
    clientId: 'bench',
    bootstrapBrokers,
    timeout: 30_000,
    retries: 50,
    retryDelay: 100,
    metadataMaxAge: 300_000,
  }
  const login = { ca: CA, ...SERVICE.credentials }
  const admin = new Admin(common)
  const send = batching(new Producer(common))
  return {
    ...(variant?.startsWith('java') && { generator: javaGenerator(ports) }),
    ...(variant?.startsWith('go') && {
      startClients: (plans) =>
        goClients(
          servers.dir,
          bootstrapBrokers,
          plans.map((plan) => (isSecured ? { ...plan, login } : plan)),
        ),
      startWriters: (records, perSecond) =>
        goWriters(servers.dir, bootstrapBrokers, records, perSecond, isSecured ? login : undefined),
    }),
    ...(variant?.startsWith('tools') && { tools: new KafkaTools(bootstrapBrokers.join()) }),
    async create(topic, partitions) {
      await admin.createTopics({ topics: [topic], partitions, replicas: ports.length })
      await servers.retry(() => send(topic, undefined, Buffer.alloc(1)))
    },
    send,
    async leaders(topics) {
      // The connections of an older client may lead to a process that has ended.
      const asker = new Admin({ ...common, retries: 0, timeout: 5000 })
      await using _closed = { [Symbol.asyncDispose]: () => asker.close() }
      const metadata = await asker.metadata({ topics: [...topics] })
      return topics.map((topic) => {
        const partitions = metadata.topics.get(topic)?.partitions ?? []
        if (partitions.length === 0 || partitions.some(({ isr }) => isr.length < ports.length))
          throw new Error(`${topic} has replicas that are not in sync`)
        return ports.indexOf(metadata.brokers.get(partitions[0]?.leader ?? -1)?.port ?? 0)
      })
    },
    async consume(topic, count) {
      const consumer = new Consumer({ ...common, groupId: `bench-${topic}-${count}` })
      const stream = await consumer.consume({
        topics: [topic],
        mode: 'earliest',
        autocommit: false,
        maxWaitTime: 100,
      })
      let left = count
      await new Promise<void>((resolve, reject) => {
        stream.on('error', reject).on('data', () => --left === 0 && resolve())
      })
      consumer.close(true, () => {})
    },
  }
}

/** The library sends a request per call. Like Java's client, this batches while calls are busy. */
function batching(producer: Producer): System['send'] {
  const waiting: Waiting[] = []
  let calls = 0
  function drain(): void {
    while (waiting.length > 0 && calls < CALLS_IN_FLIGHT) {
      const taken = waiting.splice(0, RECORDS_PER_CALL)
      calls++
      // The producer ignores `acks` among its own options.
      producer.send({ messages: taken.map(({ message }) => message), acks: -1 }, (error) => {
        calls--
        for (const { resolve, reject } of taken) {
          if (error) reject(error)
          else resolve(undefined)
        }
        setImmediate(drain)
      })
    }
  }
  return (topic, key, value) =>
    new Promise((resolve, reject) => {
      const message = key === undefined ? { topic, value } : { topic, key: Buffer.from(key), value }
      if (waiting.push({ message, resolve, reject }) === 1) setImmediate(drain)
    })
}
