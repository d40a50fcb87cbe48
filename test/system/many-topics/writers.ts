// The clients that write to many topics: a build of the SDK, or KafkaJS.

import { Kafka, logLevel, Partitioners } from 'kafkajs'
import type { Sdk } from '../../compat/checkout.ts'
import type { LocalCluster } from '../../support/local-cluster.ts'
import { retry } from '../clients/matrix/recipes/kafkajs.ts'

export interface Writer extends AsyncDisposable {
  /** Whether a retry can store a record twice. */
  readonly mayRepeat: boolean
  send(topic: string, value: string): Promise<unknown>
}

function ignore(): void {}

/** One producer with default settings. */
export function sdkWriter({ EastGuard }: Sdk, cluster: LocalCluster): Writer {
  const client = new EastGuard({
    seeds: cluster.seeds,
    log: { debug: ignore, info: ignore, warn: ignore, error: ignore },
  })
  const producer = client.producer()
  return {
    mayRepeat: false,
    send: (topic, value) => producer.send({ topic, value }),
    [Symbol.asyncDispose]: () => client.close(),
  }
}

interface Waiting {
  readonly topic: string
  readonly value: string
  readonly resolve: (value: undefined) => void
  readonly reject: (error: unknown) => void
}

/** KafkaJS sends a request per call. Like Java's client, this batches while a call is in flight. */
export async function kafkaWriter(cluster: LocalCluster): Promise<Writer> {
  const brokers = cluster.brokers.map(({ place, kafkaPort }) => `${place.host}:${kafkaPort}`)
  const producer = new Kafka({ brokers, logLevel: logLevel.NOTHING, retry }).producer({
    createPartitioner: Partitioners.DefaultPartitioner,
    allowAutoTopicCreation: false,
  })
  await producer.connect()
  const waiting: Waiting[] = []
  let sending = false
  async function drain(): Promise<void> {
    while (waiting.length > 0) {
      const taken = waiting.splice(0)
      const topicMessages = taken.map(({ topic, value }) => ({ topic, messages: [{ value }] }))
      try {
        const responses = await producer.sendBatch({ topicMessages })
        const stored = new Set(responses.map(({ topicName }) => topicName))
        // A retry of KafkaJS skips the brokers that have answered. It then resolves without having
        // sent the records of a topic whose leader has moved to one of them because a broker stopped.
        // See docs/kafka/clients.md; a call per partition would be too slow for 10,000 topics.
        for (const send of taken) {
          if (stored.has(send.topic)) send.resolve(undefined)
          else waiting.push(send)
        }
      } catch (error) {
        for (const { reject } of taken) reject(error)
      }
    }
    sending = false
  }
  return {
    mayRepeat: true,
    send: (topic, value) =>
      new Promise((resolve, reject) => {
        waiting.push({ topic, value, resolve, reject })
        if (!sending) setImmediate(() => void drain())
        sending = true
      }),
    [Symbol.asyncDispose]: () => producer.disconnect(),
  }
}
