// Stock Kafka clients with their default settings: kafkajs in this process, and librdkafka as kcat.

import { type ChildProcessWithoutNullStreams, spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { type Consumer, Kafka, logLevel, Partitioners, type Producer } from 'kafkajs'
import { loginAs } from '../../../support/deployment.ts'
import { pause } from '../../../support/time.ts'
import { THINK_MS } from '../netns/load.ts'

/** kcat passes on its input only in whole blocks of this size. */
const KCAT_LINE_BYTES = 1024

export function kcatUnavailable(): string | undefined {
  return spawnSync('kcat', ['-V']).error && 'kcat is missing: install it to run librdkafka'
}

/** A producer that numbers its records, and a group of one member that reads them. */
export abstract class KafkaFlow {
  readonly name: string
  /** When the member first received each record. */
  readonly timesMs: number[] = []
  readonly violations: string[] = []
  /** The records that the producer has accepted. */
  protected sent = 0
  private readonly received = new Set<number>()
  private isWriting = true

  constructor(topic: string) {
    this.name = topic
  }

  get missing(): number {
    let missing = 0
    for (let number = 0; number < this.sent; number++) if (!this.received.has(number)) missing++
    return missing
  }

  stopWriting(): void {
    this.isWriting = false
  }

  abstract start(seeds: readonly string[]): Promise<void>

  protected async write(send: (value: string) => unknown): Promise<void> {
    for (; this.isWriting; await pause(THINK_MS)) {
      try {
        await send(String(this.sent))
        this.sent++
      } catch (error) {
        this.violations.push(`${this.name}: a send failed: ${String(error)}`)
      }
    }
  }

  protected onRecord(value: string): void {
    const number = Number(value)
    if (!this.received.has(number)) this.timesMs.push(performance.now())
    this.received.add(number)
  }
}

function kafkajs(seeds: readonly string[]): Kafka {
  return new Kafka({
    ...loginAs('service').kafkajs,
    brokers: [...seeds],
    logLevel: logLevel.NOTHING,
  })
}

async function connectProducer(seeds: readonly string[], idempotent: boolean): Promise<Producer> {
  const createPartitioner = Partitioners.DefaultPartitioner
  const producer = kafkajs(seeds).producer({ idempotent, createPartitioner })
  await producer.connect()
  return producer
}

async function runMember(
  seeds: readonly string[],
  groupId: string,
  topic: string,
  onRecord: (value: string) => void,
): Promise<Consumer> {
  const consumer = kafkajs(seeds).consumer({ groupId })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ message }) => onRecord(String(message.value)) })
  return consumer
}

export class KafkajsFlow extends KafkaFlow {
  async start(seeds: readonly string[]): Promise<void> {
    const topic = this.name
    const producer = await connectProducer(seeds, false)
    await runMember(seeds, topic, topic, (value) => this.onRecord(value))
    void this.write((value) => producer.send({ topic, messages: [{ value }] }))
  }
}

function kcat(
  seeds: readonly string[],
  ...words: readonly string[]
): ChildProcessWithoutNullStreams {
  const child = spawn('kcat', ['-b', seeds.join(','), ...loginAs('service').kcat, ...words])
  child.stdin.on('error', () => {})
  return child
}

export class KcatFlow extends KafkaFlow {
  async start(seeds: readonly string[]): Promise<void> {
    const topic = this.name
    const producer = kcat(seeds, '-P', '-t', topic)
    const member = kcat(seeds, '-u', '-Xauto.offset.reset=earliest', '-G', topic, topic)
    createInterface(member.stdout).on('line', (line) => this.onRecord(line))
    for (const child of [producer, member]) {
      let lastLine = ''
      createInterface(child.stderr).on('line', (line) => {
        lastLine = line
      })
      child.on('close', (code) =>
        this.violations.push(`${topic}: kcat exited with ${code}: ${lastLine}`),
      )
    }
    void this.write((value) => producer.stdin.write(`${value.padEnd(KCAT_LINE_BYTES - 1)}\n`))
  }
}

/** A short task of a new client. The topic has records, and `id` is unique. */
export type NewClient = (seeds: readonly string[], topic: string, id: string) => Promise<unknown>

async function runKcat(seeds: readonly string[], ...words: readonly string[]): Promise<void> {
  const child = kcat(seeds, ...words)
  child.stdin.end('new\n')
  child.stdout.resume()
  let text = ''
  child.stderr.on('data', (chunk) => {
    text += chunk
  })
  const [code] = await once(child, 'close')
  if (code !== 0) throw new Error(`kcat exited with ${code}: ${text.slice(-300)}`)
}

function sendOnce(idempotent: boolean): NewClient {
  return async (seeds, topic) => {
    const producer = await connectProducer(seeds, idempotent)
    await producer.send({ topic, messages: [{ value: 'new' }] })
    await producer.disconnect()
  }
}

export const NEW_KAFKA_CLIENTS: Readonly<Record<string, NewClient>> = {
  'kafkajs producers': sendOnce(false),
  'idempotent kafkajs producers': sendOnce(true),
  'kafkajs groups': (seeds, topic, id) =>
    new Promise((resolve, reject) => void runMember(seeds, id, topic, resolve).catch(reject)),
  'kafkajs administrators': async (seeds, _topic, id) => {
    const admin = kafkajs(seeds).admin()
    await admin.connect()
    await admin.createTopics({ topics: [{ topic: id }] })
    await admin.disconnect()
  },
  'kcat producers': (seeds, topic) => runKcat(seeds, '-P', '-t', topic),
  'transactional kcat producers': (seeds, topic, id) =>
    runKcat(seeds, '-P', '-t', topic, `-Xtransactional.id=${id}`),
  'kcat groups': (seeds, topic, id) =>
    runKcat(seeds, '-c1', '-Xauto.offset.reset=earliest', '-G', id, topic),
}
