// One broker of a built checkout, with a client for each of its interfaces.

import { execFile } from 'node:child_process'
import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { Agent, request } from 'node:http'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import kafkajs from 'kafkajs'
import { WalrusClient } from '../../src/app/walrus-client.ts'
import type { EastGuard } from '../../src/index.ts'
import { nodeStreams } from '../../src/io/tcp/node-streams.ts'
import type { TopicPolicy } from '../../src/model/topic/policy.ts'
import { load, type Sdk } from '../../test/compat/checkout.ts'
import { type BrokerProcess, freePort, spawnBroker } from '../../test/support/broker-process.ts'
import { eventsOf } from './events.ts'

const HOST = '127.0.0.1'
const PARTITIONS = 12
const BATCH_RECORDS = 1000

export class Rig {
  readonly root: string
  readonly broker: BrokerProcess
  readonly client: EastGuard
  private readonly dir: string
  private readonly sdk: Sdk
  private readonly ports: { readonly kafka: number; readonly walrus: number }
  private readonly agent = new Agent({ keepAlive: true })
  private readonly opened = new AsyncDisposableStack()
  private names = 0

  static async start(root: string, parent: string, nodeFlags: readonly string[]): Promise<Rig> {
    const dir = await mkdtemp(resolve(parent, 'eastguard-bench-'))
    const ports = { kafka: await freePort(), walrus: await freePort() }
    const broker = await spawnBroker({
      dataDir: join(dir, 'data'),
      program: { path: join(root, 'build/bin/eastguard.js'), words: [] },
      nodeFlags,
      flags: [
        '--log-level=warn',
        '--http-api=true',
        '--backup-interval-ms=0',
        `--kafka-port=${ports.kafka}`,
        `--walrus-port=${ports.walrus}`,
        `--object-store-url=${pathToFileURL(join(dir, 'store')).href}`,
      ],
    })
    const rig = new Rig(root, dir, broker, await load<Sdk>(root, 'build/lib/index.js'), ports)
    await broker.ready()
    return rig
  }

  private constructor(
    root: string,
    dir: string,
    broker: BrokerProcess,
    sdk: Sdk,
    ports: Rig['ports'],
  ) {
    this.root = root
    this.dir = dir
    this.broker = broker
    this.sdk = sdk
    this.ports = ports
    this.client = this.connect()
  }

  connect(): EastGuard {
    const client = new this.sdk.EastGuard({ seeds: [`${HOST}:${this.broker.port}`] })
    return this.opened.adopt(client, () => client.close())
  }

  async kafkaProducer(options: kafkajs.ProducerConfig = {}): Promise<kafkajs.Producer> {
    const brokers = [`${HOST}:${this.ports.kafka}`]
    const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING })
    const createPartitioner = kafkajs.Partitioners.DefaultPartitioner
    const producer = kafka.producer({ createPartitioner, ...options })
    await producer.connect()
    return this.opened.adopt(producer, () => producer.disconnect())
  }

  /** The result rejects unless the response is OK. */
  async walrus(): Promise<(command: string) => Promise<void>> {
    const client = await WalrusClient.connect(nodeStreams, { host: HOST, port: this.ports.walrus })
    this.opened.defer(() => client.close())
    return async (command) => {
      const response = await client.request(command)
      if (!response.startsWith('OK')) throw new Error(response)
    }
  }

  /** A POST if there is a body. Rejects unless the status is 200. */
  http<T>(path: string, body?: string): Promise<T> {
    const { agent } = this
    const method = body === undefined ? 'GET' : 'POST'
    const headers = { 'content-type': 'application/json' }
    return new Promise<T>((done, fail) => {
      const options = { host: HOST, port: this.broker.httpPort, path, method, headers, agent }
      request(options, (response) => {
        const parse = (json: string): T => {
          if (response.statusCode !== 200) throw new Error(json)
          return JSON.parse(json) as T
        }
        text(response).then(parse).then(done, fail)
      })
        .on('error', fail)
        .end(body)
    })
  }

  /** Returns the number of lines that it prints. */
  cli(...words: string[]): Promise<number> {
    const program = join(this.root, 'build/bin/eg-cli.js')
    return linesFrom(process.execPath, program, `--seeds=${HOST}:${this.broker.port}`, ...words)
  }

  kcat(...words: string[]): Promise<number> {
    return linesFrom('kcat', '-q', '-b', `${HOST}:${this.ports.kafka}`, ...words)
  }

  newName(): string {
    return `name-${++this.names}`
  }

  async file(content: string): Promise<string> {
    const path = join(this.dir, this.newName())
    await writeFile(path, content)
    return path
  }

  async topic(policy: Partial<TopicPolicy> = {}): Promise<string> {
    const options = { policy: { partitions: PARTITIONS, ...policy } }
    return (await this.client.admin().createTopic(this.newName(), options)).name
  }

  async filledTopic(count: number, policy?: Partial<TopicPolicy>): Promise<string> {
    const topic = await this.topic(policy)
    await using producer = this.client.producer()
    for (const batch of batchesOf(eventsOf(count).map((event) => ({ topic, ...event }))))
      await producer.sendBatch(batch)
    return topic
  }

  /** Throws unless the topic has exactly this many offsets. */
  async expectStored(topic: string, count: number): Promise<void> {
    const ends = await this.client.admin().listOffsets(topic, 'latest')
    expectCount(
      ends.reduce((sum, { offset }) => sum + offset, 0),
      count,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.opened.disposeAsync()
    this.agent.destroy()
    this.broker.child.kill('SIGTERM')
    await this.broker.exited
    await rm(this.dir, { recursive: true, force: true })
  }
}

export function batchesOf<T>(items: readonly T[], size: number = BATCH_RECORDS): T[][] {
  return Array.from({ length: Math.ceil(items.length / size) }, (_, i) =>
    items.slice(i * size, (i + 1) * size),
  )
}

export function expectCount(count: number, expected: number): void {
  if (count !== expected) throw new Error(`expected ${expected}, but got ${count}`)
}

/** Runs a program, and counts the lines of its output without keeping them. */
export async function linesFrom(...command: string[]): Promise<number> {
  const script = 'set -o pipefail; "$@" | wc -l'
  const { stdout } = await promisify(execFile)('bash', ['-c', script, 'bash', ...command])
  return Number(stdout)
}
