// Record workload: produces and consumes through the SDK and reports to the RecordChecker.

import { type Prng, prng } from '../../../base/prng.ts'
import { sleep } from '../../../base/timing.ts'
import type { Producer } from '../../../client/api.ts'
import { EastGuardClient } from '../../../client/client.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Watcher } from '../../machine.ts'
import type { ProcessPorts } from '../../process.ts'
import { CLIENT_PORT } from '../../settings.ts'
import { codeOf, rejectionOf } from '../../workloads/client-error.ts'
import { type Machines } from './machines.ts'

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
  readonly machines: Machines
  readonly ports: ProcessPorts
  readonly seed: number
  readonly nowMs: () => number
  readonly checker: RecordChecker
  readonly watcher: Watcher
}

export class RecordClient {
  readings = 0
  /** Number of read passes that reached the log end. */
  readToEnd = 0
  private readonly options: RecordClientOptions
  private readonly rng: Prng
  private client: EastGuardClient
  private producer: Producer
  /** The record generation when the client connected. */
  private generation: number
  private readonly sending = new Set<Promise<void>>()
  /** Topics known to exist. */
  private readonly knownTopics = new Set<string>()

  constructor(options: RecordClientOptions) {
    this.options = options
    this.rng = prng(options.seed)
    this.generation = options.machines.recordsGeneration
    this.client = this.connect()
    this.producer = this.client.producer({ deliveryTimeoutMs: TIMEOUT_MS, acks: 'all' })
  }

  async work(untilMs: number): Promise<void> {
    const { ports, nowMs } = this.options
    while (nowMs() < untilMs) {
      await sleep(ports.clock, this.rng.below(THINK_MS_MAX))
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
    const { checker, number, host, watcher, machines } = this.options
    const { generation, producer } = this
    const log = this.log(topic)
    if (
      (await this.ensureTopic(topic, TIMEOUT_MS)) !== undefined ||
      machines.recordsGeneration !== generation
    )
      return
    const partition = this.rng.below(PARTITIONS)
    const count = 1 + this.rng.below(RECORDS_MAX)
    watcher.trace(`${host}: writes ${count} records to ${log} ${partition}`)
    for (let i = 0; i < count; i++) {
      const bytes = this.rng.below(RECORD_BYTES_MAX)
      const { name, value } = checker.send(log, number, partition, bytes)
      const sent = producer.send({ topic: log, partition, value }).then(
        (place) => {
          if (machines.recordsGeneration === generation)
            checker.acknowledge(name, place.partition, place.offset)
        },
        (error: unknown) => {
          const { code, maybeStored } = rejectionOf(error)
          watcher.trace(`${host}: ${name} is rejected: ${code}, maybe stored: ${maybeStored}`)
          if (machines.recordsGeneration === generation) checker.reject(name, maybeStored)
        },
      )
      const tracked = sent.finally(() => this.sending.delete(tracked))
      this.sending.add(tracked)
    }
  }

  /** Reads a topic to its end. Resolves with the reason on failure. */
  private async read(topic: number, timeoutMs: number): Promise<string | undefined> {
    const { checker, host, watcher, machines } = this.options
    const { generation } = this
    const log = this.log(topic)
    const reading = checker.beginRead(log)
    this.readings++
    let count = 0
    try {
      const consumer = this.client.consumer({
        topic: log,
        stopAtEnd: true,
        unavailableTimeoutMs: timeoutMs,
      })
      for await (const { partition, offset, value } of consumer) {
        if (machines.recordsGeneration !== generation) return 'the disk was lost'
        reading.record(partition, offset, value ?? new Uint8Array(0))
        count++
      }
      if (machines.recordsGeneration !== generation) return 'the disk was lost'
      reading.end()
      this.readToEnd++
      watcher.trace(`${host}: has read ${count} records of ${log}`)
      return undefined
    } catch (error) {
      const code = codeOf(error)
      watcher.trace(`${host}: reading ${log} ended with ${code} after ${count} records`)
      return code
    }
  }

  private log(topic: number): string {
    return `log-${this.generation}-${topic}`
  }

  private renew(): void {
    const generation = this.options.machines.recordsGeneration
    if (generation === this.generation) return
    this.generation = generation
    const left = this.client
    this.client = this.connect()
    this.producer = this.client.producer({ deliveryTimeoutMs: TIMEOUT_MS, acks: 'all' })
    // The old client's buffered records belong to the previous generation.
    left.close().catch(() => undefined)
  }

  private connect(): EastGuardClient {
    const { machines, ports, host } = this.options
    return new EastGuardClient(
      {
        seeds: machines.all.map(({ host: broker }) => `${broker}:${CLIENT_PORT}`),
        clientName: host,
        connectTimeoutMs: 300,
        requestTimeoutMs: TIMEOUT_MS,
        backoffMs: 5,
        backoffMaxMs: 100,
      },
      ports,
    )
  }
}
