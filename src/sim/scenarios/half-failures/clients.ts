// The clients of the half-failures scenario. They have the SDK's default settings and all seeds.

import { fromUtf8, utf8 } from '../../../base/bytes.ts'
import type { Client, Producer } from '../../../client/api.ts'
import { BatchBuilder } from '../../../model/batch/encode.ts'
import { KAFKA_ERROR } from '../../../wire/kafka/errors.ts'
import { METADATA } from '../../../wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../../wire/kafka/messages/produce.ts'
import type { Pauses } from '../../checkers/pauses.ts'
import type { Context } from '../../context.ts'
import { brokerHost, CLIENT_PORT } from '../../settings.ts'
import { KafkaClient, KafkaRetry } from '../../workloads/kafka-client.ts'

const BUSY_TOPICS = 12
const WRITE_MS = 250
/** Every other topic has records that need several packets. */
const LARGE_BYTES = 2000
/** A segment lasts about half a minute, so planned rolls occur during each fault. */
const POLICY = { partitions: 1, segmentEntries: 120, retentionMs: -1 }
const KAFKA_VALUE = 'kafka'
const KAFKA_RETRY_MS = 100

export class Clients {
  private readonly context: Context
  private readonly pauses: Pauses
  /** By topic, the values in the order in which they were acknowledged. */
  private readonly stored = new Map<string, string[]>()
  private readonly idle: string[] = []
  private readonly services: Promise<void>[] = []
  private isWriting = true
  private values = 0

  constructor(context: Context, pauses: Pauses) {
    this.context = context
    this.pauses = pauses
  }

  /** A new process that asks the broker `first` before the others. */
  connect(first: number): Client {
    const { cluster } = this.context
    const hosts = cluster.machines.map((_, i) => brokerHost((first + i) % cluster.machines.length))
    return cluster.connect({ seeds: hosts.map((host) => `${host}:${CLIENT_PORT}`) })
  }

  /** Each busy topic has a producer and a consumer, each in a process of its own. */
  async start(idleTopics: number): Promise<void> {
    for (let i = 0; i < BUSY_TOPICS + idleTopics; i++) {
      const client = this.connect(i)
      const topic = await this.create(client)
      if (i >= BUSY_TOPICS) this.idle.push(topic)
      else
        this.services.push(
          this.keepWriting(client, topic, (i % 2) * LARGE_BYTES),
          this.keepReading(this.connect(i + 1), topic),
        )
    }
    for (const service of this.services)
      service.catch((error: unknown) => this.context.violation(String(error)))
  }

  private async create(client: Client): Promise<string> {
    const topic = `topic-${this.values++}`
    await client.admin().createTopic(topic, { policy: POLICY })
    this.stored.set(topic, [])
    return topic
  }

  private async keepWriting(client: Client, topic: string, bytes: number): Promise<void> {
    const producer = client.producer()
    while (this.isWriting) {
      await this.pauses.watch(topic, this.write(producer, topic, bytes))
      await this.context.sleep(WRITE_MS)
    }
  }

  /** Each acknowledged record must reach a consumer that waits at the end of the topic. */
  private async keepReading(client: Client, topic: string): Promise<void> {
    const records = client.consumer({ topic, from: 'earliest' })[Symbol.asyncIterator]()
    const values = this.stored.get(topic) ?? []
    const receive = async (expected: string): Promise<void> => {
      let value = KAFKA_VALUE
      while (value === KAFKA_VALUE) value = textOf((await records.next()).value)
      if (value !== expected) throw new Error(`${topic} has ${value} in the place of ${expected}`)
    }
    for (let read = 0; this.isWriting; await this.context.sleep(WRITE_MS)) {
      for (const value of values.slice(read)) {
        await this.pauses.watch(`the consumer of ${topic}`, receive(value))
        read++
      }
    }
    await records.return?.()
  }

  private async write(producer: Producer, topic: string, bytes: number): Promise<void> {
    const value = String(this.values++)
    await producer.send({ topic, value: value.padEnd(bytes) })
    this.stored.get(topic)?.push(value)
    this.context.count('acknowledged')
  }

  /** A new service writes to the idle topics, and uses a new topic, transaction and group. */
  async deploy(first: number): Promise<void> {
    await using client = this.connect(first)
    const producer = client.producer()
    await Promise.all(this.idle.map((topic) => this.write(producer, topic, LARGE_BYTES)))
    const topic = await this.create(client)
    const value = String(this.values++)
    await client.producer({ transactionalId: topic }).transaction((tx) => tx.send({ topic, value }))
    this.stored.get(topic)?.push(value)
    const consumer = client.consumer({ group: topic, topic, from: 'earliest' })
    for await (const _ of consumer) {
      await consumer.commit()
      return
    }
  }

  /**
   * A new Kafka client writes to every topic. As librdkafka does, it leaves a seed only if that does
   * not answer, and then knows only the brokers of the latest Metadata response.
   */
  async writeThroughKafka(first: number): Promise<void> {
    const { cluster } = this.context
    const kafka = new KafkaClient(cluster.clientPorts(), 'service')
    const missing = new Set(this.stored.keys())
    let hosts = cluster.machines.map(({ host }) => host)
    for (let turn = first; missing.size > 0; turn++) {
      try {
        const request = { topics: Array.from(missing, (name) => ({ name })) }
        const host = hosts[turn % hosts.length] as string
        const { brokers, topics } = await kafka.call(host, METADATA, 12, request)
        if (brokers.length > 0) hosts = brokers.map((broker) => broker.host)
        for (const { name, partitions } of topics) {
          const leader = brokers.find(({ nodeId }) => nodeId === partitions[0]?.leaderId)
          if (name === null || leader === undefined) continue
          if (await this.produce(kafka, leader.host, name)) missing.delete(name)
        }
      } catch (error) {
        if (!(error instanceof KafkaRetry)) throw error
        this.context.trace(`Kafka client: ${error.message}`)
      }
      await this.context.sleep(KAFKA_RETRY_MS)
    }
    kafka.close()
  }

  private async produce(kafka: KafkaClient, host: string, name: string): Promise<boolean> {
    const batch = new BatchBuilder()
    batch.append(null, utf8(KAFKA_VALUE), [], this.context.world.clock.wall())
    const topicData = [{ name, partitionData: [{ index: 0, records: [batch.finish()] }] }]
    const request = { acks: -1, timeoutMs: 30_000, topicData }
    const { responses } = await kafka.call(host, PRODUCE, 9, request, request.timeoutMs)
    const errorCode = responses[0]?.partitionResponses[0]?.errorCode
    if (errorCode === KAFKA_ERROR.NONE) this.context.count('Kafka writes')
    else this.context.trace(`Kafka client: ${host} refused a batch for ${name} with ${errorCode}`)
    return errorCode === KAFKA_ERROR.NONE
  }

  /** Every acknowledged record is stored once, in order [I1, I10]. A missing one makes this wait. */
  async stopAndRead(): Promise<void> {
    this.isWriting = false
    await Promise.all(this.services)
    await using client = this.connect(0)
    for (const [topic, values] of this.stored) {
      const expected = values.toReversed()
      if (expected.length === 0) continue
      for await (const record of client.consumer({ topic, from: 'earliest' })) {
        const value = textOf(record)
        if (value === KAFKA_VALUE) continue
        if (value !== expected.pop()) throw new Error(`${topic} has ${value} out of place`)
        if (expected.length === 0) break
      }
    }
  }
}

function textOf({ value }: { readonly value: Uint8Array | null }): string {
  return fromUtf8(value ?? new Uint8Array()).trimEnd()
}
