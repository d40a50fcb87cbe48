// Record workload: produces and consumes through the SDK and reports to the RecordChecker.

import { type Prng, prng } from '../../../base/prng.ts'
import type { Producer } from '../../../client/api.ts'
import { EastGuardClient } from '../../../client/client.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Context } from '../../context.ts'
import type { ProcessPorts } from '../../process.ts'
import { codeOf, rejectionOf } from '../client.ts'
import { NEVER_FOR_READS, readToEnd } from './reader.ts'

const TOPICS = 2
const PARTITIONS = 2
const THINK_MS_MAX = 3000
const RECORDS_MAX = 4
const RECORD_BYTES_MAX = 300
/** On average, one operation in this many is a read. */
const READ_EVERY = 12
const TIMEOUT_MS = 5000

export interface RecordClientOptions {
  readonly host: string
  /** Producer number, unique within the run. */
  readonly number: number
  readonly checker: RecordChecker
  /** Grows with each lost disk, which ends the topics, because they have one replica. */
  readonly generation: () => number
}

export class RecordClient {
  readings = 0
  /** Number of read passes that reached the log end. */
  completed = 0
  private readonly context: Context
  private readonly ports: ProcessPorts
  private readonly options: RecordClientOptions
  private readonly rng: Prng
  private client: EastGuardClient
  private producer: Producer
  /** The record generation when the client connected. */
  private generation: number
  private readonly sending = new Set<Promise<void>>()
  /** Topics known to exist. */
  private readonly knownTopics = new Set<string>()

  constructor(context: Context, options: RecordClientOptions) {
    this.context = context
    this.ports = context.cluster.clientPorts(options.host)
    this.options = options
    this.rng = prng(context.world.seed * 31 + 1000 + options.number)
    this.generation = options.generation()
    this.client = this.connect()
    this.producer = this.client.producer({ deliveryTimeoutMs: TIMEOUT_MS, acks: 'all' })
  }

  async work(untilMs: number): Promise<void> {
    while (this.context.nowMs() < untilMs) {
      await this.context.sleep(this.rng.below(THINK_MS_MAX))
      this.renew()
      const topic = this.rng.below(TOPICS)
      if (this.rng.below(READ_EVERY) === 0) await this.read(topic, TIMEOUT_MS)
      else await this.write(topic)
    }
    await Promise.all(this.sending)
  }

  /** Reads every topic to its end. Resolves with the first failure, if any. */
  async prove(timeoutMs: number): Promise<string | undefined> {
    this.renew()
    for (let topic = 0; topic < TOPICS; topic++) {
      const failure =
        (await this.ensureTopic(topic, timeoutMs)) ?? (await this.read(topic, timeoutMs))
      if (failure !== undefined) return `${this.log(topic)}: ${failure}`
    }
    return undefined
  }

  /** Creates the topic if needed. Resolves with an error code on failure. */
  private async ensureTopic(topic: number, timeoutMs: number): Promise<string | undefined> {
    const name = this.log(topic)
    if (this.knownTopics.has(name)) return undefined
    try {
      const policy = { partitions: PARTITIONS, segmentEntries: 30, retentionMs: -1 }
      const options = { policy, ifNotExists: true, timeoutMs }
      await this.client.admin().createTopic(name, options)
      this.knownTopics.add(name)
      return undefined
    } catch (error) {
      return codeOf(error)
    }
  }

  private async write(topic: number): Promise<void> {
    const { checker, number, host } = this.options
    const { generation, producer } = this
    const log = this.log(topic)
    if ((await this.ensureTopic(topic, TIMEOUT_MS)) !== undefined || !this.isCurrent(generation))
      return
    const partition = this.rng.below(PARTITIONS)
    const count = 1 + this.rng.below(RECORDS_MAX)
    this.context.trace(`${host}: writes ${count} records to ${log} ${partition}`)
    for (let i = 0; i < count; i++) {
      const bytes = this.rng.below(RECORD_BYTES_MAX)
      const { name, value } = checker.send(log, number, partition, bytes)
      const sent = producer.send({ topic: log, partition, value }).then(
        (place) => {
          if (this.isCurrent(generation)) checker.acknowledge(name, place.partition, place.offset)
        },
        (error: unknown) => {
          const { code, maybeStored } = rejectionOf(error)
          this.context.trace(`${host}: ${name} is rejected: ${code}, maybe stored: ${maybeStored}`)
          if (this.isCurrent(generation)) checker.reject(name, maybeStored)
        },
      )
      const tracked = sent.finally(() => this.sending.delete(tracked))
      this.sending.add(tracked)
    }
  }

  /** Reads a topic to its end. Resolves with the reason on failure. */
  private async read(topic: number, timeoutMs: number): Promise<string | undefined> {
    const { checker, host } = this.options
    const { generation } = this
    const log = this.log(topic)
    const wasCreated = this.knownTopics.has(log)
    const isCurrent = (): boolean => this.isCurrent(generation)
    this.readings++
    try {
      const count = await readToEnd(this.client, checker, { topic: log, timeoutMs }, isCurrent)
      if (!isCurrent()) return 'the disk was lost'
      this.completed++
      this.context.trace(`${host}: has read ${count} records of ${log}`)
      return undefined
    } catch (error) {
      const code = codeOf(error)
      this.context.trace(`${host}: reading ${log} ended with ${code}`)
      if (wasCreated && isCurrent() && NEVER_FOR_READS.has(code)) throw error
      return code
    }
  }

  private isCurrent(generation: number): boolean {
    return !(this.options.generation() !== generation && exempt('only-replica-lost'))
  }

  private log(topic: number): string {
    return `log-${this.generation}-${topic}`
  }

  private renew(): void {
    const generation = this.options.generation()
    if (generation === this.generation) return
    this.generation = generation
    const left = this.client
    this.client = this.connect()
    this.producer = this.client.producer({ deliveryTimeoutMs: TIMEOUT_MS, acks: 'all' })
    // The old client's buffered records belong to the previous generation.
    left.close().catch(() => undefined)
  }

  private connect(): EastGuardClient {
    return this.context.cluster.connect(
      {
        clientName: this.options.host,
        connectTimeoutMs: 300,
        requestTimeoutMs: TIMEOUT_MS,
        backoffMs: 5,
        backoffMaxMs: 100,
      },
      this.ports,
    )
  }
}
