// A Kafka producer without transactions, at acks=all. Each partition has a connection of its own with
// up to five batches in flight, and changes leader when the metadata is refreshed, by age or after an
// error. With idempotence it retries until its deadline, and then raises its epoch, as Java does.
// Without idempotence it never retries, so that a repeated record is the broker's fault.

import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import { BatchBuilder, NOT_IDEMPOTENT } from '../../model/batch/encode.ts'
import { PRODUCER_WINDOW } from '../../model/limits.ts'
import { KAFKA_ERROR } from '../../wire/kafka/errors.ts'
import { INIT_PRODUCER_ID } from '../../wire/kafka/messages/init-producer-id.ts'
import { METADATA } from '../../wire/kafka/messages/metadata.ts'
import { PRODUCE } from '../../wire/kafka/messages/produce.ts'
import type { Context } from '../context.ts'
import type { ProcessPorts } from '../process.ts'
import { answerOf, KafkaClient } from './kafka-client.ts'

export type KafkaProducerKind = 'plain' | 'idempotent'

const RECORDS_PER_BATCH = 2
const REQUEST_MS = 3000
const DELIVERY_MS = 8000
const RETRY_MS = 100
const METADATA_AGE_MS = 2000
/** Stands for a missing leader or response. */
const NO_ANSWER = KAFKA_ERROR.LEADER_NOT_AVAILABLE
const RETRIABLE: ReadonlySet<number> = new Set([
  NO_ANSWER,
  KAFKA_ERROR.UNKNOWN_TOPIC_OR_PARTITION,
  KAFKA_ERROR.NOT_LEADER_OR_FOLLOWER,
  KAFKA_ERROR.REQUEST_TIMED_OUT,
  KAFKA_ERROR.NOT_ENOUGH_REPLICAS,
  KAFKA_ERROR.KAFKA_STORAGE_ERROR,
])

export interface PartitionRecord {
  readonly topic: string
  readonly partition: number
  readonly key?: string
  readonly value: string | Uint8Array | null
  readonly headers?: Readonly<Record<string, string>>
  readonly timestamp?: number
}

/** The producer methods that the writers call. The SDK's producer has them too. */
export interface RecordSender {
  send(record: PartitionRecord): Promise<{ readonly partition: number; readonly offset: number }>
  close(): Promise<void>
}

interface Send {
  readonly record: PartitionRecord
  readonly deadlineMs: number
  /** Undefined is an unknown outcome. */
  settle(offset: number | undefined): void
}

interface Lane {
  readonly partition: number
  readonly client: KafkaClient
  readonly waiting: Send[]
  epoch: number
  nextSequence: number
  running: Promise<void> | undefined
}

interface Batch {
  readonly sends: readonly Send[]
  readonly bytes: Uint8Array
}

interface Answer {
  readonly host: string | undefined
  readonly errorCode: number
  readonly baseOffset: number
}

export class KafkaProducer implements RecordSender {
  private readonly context: Context
  private readonly ports: ProcessPorts
  private readonly host: string
  private readonly topic: string
  private readonly isIdempotent: boolean
  private readonly control: KafkaClient
  private readonly lanes = new Map<number, Lane>()
  private readonly leaders = new Map<number, string>()
  private refreshAtMs = 0
  private producerId: number | undefined

  constructor(context: Context, host: string, topic: string, kind: KafkaProducerKind) {
    this.context = context
    this.ports = context.cluster.clientPorts(host)
    this.host = host
    this.topic = topic
    this.isIdempotent = kind === 'idempotent'
    this.control = new KafkaClient(this.ports, host)
  }

  send(record: PartitionRecord): ReturnType<RecordSender['send']> {
    const { partition } = record
    const lane = this.laneOf(partition)
    const deadlineMs = this.context.nowMs() + DELIVERY_MS
    return new Promise((resolve, reject) => {
      const settle = (offset: number | undefined): void =>
        offset === undefined
          ? reject(new EastGuardError('TIMEOUT', 'the Kafka producer has given up the record'))
          : resolve({ partition, offset })
      lane.waiting.push({ record, deadlineMs, settle })
      lane.running ??= this.run(lane).catch((error) => this.context.violation(String(error)))
    })
  }

  async close(): Promise<void> {
    for (const lane of this.lanes.values()) {
      await lane.running
      lane.client.close()
    }
    this.control.close()
  }

  private laneOf(partition: number): Lane {
    const lane = this.lanes.get(partition) ?? {
      partition,
      client: this.control.withOwnConnections(),
      waiting: [],
      epoch: 0,
      nextSequence: 0,
      running: undefined,
    }
    this.lanes.set(partition, lane)
    return lane
  }

  private async run(lane: Lane): Promise<void> {
    const { context } = this
    await context.sleep(1)
    for (let first = lane.waiting[0]; first !== undefined; first = lane.waiting[0]) {
      if (context.nowMs() >= first.deadlineMs) lane.waiting.shift()?.settle(undefined)
      else if (await this.isReady(lane)) await this.deliver(lane, first.deadlineMs)
      else await context.sleep(RETRY_MS)
    }
    lane.running = undefined
  }

  private async isReady({ partition }: Lane): Promise<boolean> {
    if (!this.leaders.has(partition)) await this.refresh()
    if (this.isIdempotent && this.producerId === undefined) {
      const request = { transactionalId: null, transactionTimeoutMs: 0 }
      const response = await answerOf(
        this.control.call(this.anyHost(), INIT_PRODUCER_ID, 4, request),
      )
      if (response?.errorCode !== KAFKA_ERROR.NONE) return false
      this.producerId ??= response.producerId
    }
    return this.leaders.has(partition)
  }

  private async deliver(lane: Lane, deadlineMs: number): Promise<void> {
    let batches: Batch[] = []
    while (batches.length < PRODUCER_WINDOW && lane.waiting.length > 0)
      batches.push(this.batchOf(lane, lane.waiting.splice(0, RECORDS_PER_BATCH)))
    for (;;) {
      const answers = await this.sendAll(lane, batches)
      this.check(lane, answers)
      batches = batches.filter((batch, i) => !this.acknowledge(batch, answers[i] as Answer))
      if (batches.length === 0) return
      await this.context.sleep(RETRY_MS)
      await this.refresh()
      if (!this.isIdempotent || this.context.nowMs() >= deadlineMs) break
      this.context.count('retried Kafka batches', batches.length)
    }
    for (const { sends } of batches) for (const send of sends) send.settle(undefined)
    lane.epoch++
    lane.nextSequence = 0
  }

  private batchOf(lane: Lane, sends: readonly Send[]): Batch {
    const builder = new BatchBuilder()
    for (const { record } of sends) {
      const { key = null, value, headers = {}, timestamp = this.ports.clock.wall() } = record
      const pairs = Object.entries(headers).map(([name, text]) => ({
        key: name,
        value: utf8(text),
      }))
      builder.append(bytesOf(key), bytesOf(value), pairs, Math.floor(timestamp))
    }
    const { producerId } = this
    const { epoch: producerEpoch, nextSequence: baseSequence } = lane
    lane.nextSequence += sends.length
    const sequence =
      producerId === undefined ? NOT_IDEMPOTENT : { producerId, producerEpoch, baseSequence }
    return { sends, bytes: builder.finish(sequence) }
  }

  /**
   * A refresh can complete between two batches, so that they go to different brokers. As in Java,
   * an idempotent producer begins a new connection with the batches of the one that failed.
   */
  private async sendAll(lane: Lane, batches: readonly Batch[]): Promise<Answer[]> {
    if (this.context.nowMs() >= this.refreshAtMs) void this.refresh()
    const answers: Promise<Answer>[] = []
    const disconnected = new Set<string | undefined>()
    for (const { bytes } of batches) {
      answers.push(this.produce(lane, bytes, disconnected))
      await this.context.sleep(2 * this.ports.random.float())
    }
    return await Promise.all(answers)
  }

  private async produce(
    { client, partition }: Lane,
    batch: Uint8Array,
    disconnected: Set<string | undefined>,
  ): Promise<Answer> {
    const host = this.leaders.get(partition)
    const topicData = [
      { name: this.topic, partitionData: [{ index: partition, records: [batch] }] },
    ]
    const request = { acks: -1, timeoutMs: REQUEST_MS, topicData }
    const response =
      host === undefined || disconnected.has(host)
        ? undefined
        : await answerOf(client.call(host, PRODUCE, 9, request, REQUEST_MS + 500))
    if (response === undefined && this.isIdempotent) disconnected.add(host)
    const { errorCode = NO_ANSWER, baseOffset = -1 } =
      response?.responses[0]?.partitionResponses[0] ?? {}
    return { host, errorCode, baseOffset }
  }

  /** Every error can be retried, and the batches of one connection are stored in their order. */
  private check({ partition }: Lane, answers: readonly Answer[]): void {
    const where = `${this.host}: ${this.topic} ${partition}`
    const lastOffsets = new Map<string | undefined, number>()
    for (const [i, { host, errorCode, baseOffset }] of answers.entries()) {
      if (errorCode === KAFKA_ERROR.NONE) {
        if (baseOffset <= (lastOffsets.get(host) ?? -1))
          this.context.violation(
            `${where}: the batch at ${baseOffset} overtook an earlier one through ${host}`,
          )
        lastOffsets.set(host, baseOffset)
        continue
      }
      this.context.trace(`${where}: batch ${i} got error ${errorCode} from ${host}`)
      const isBehindGap = errorCode === KAFKA_ERROR.OUT_OF_ORDER_SEQUENCE_NUMBER && i > 0
      if (!RETRIABLE.has(errorCode) && !(this.isIdempotent && isBehindGap))
        this.context.violation(`${where}: ${host} gave the fatal error ${errorCode}`)
    }
  }

  private acknowledge({ sends }: Batch, { errorCode, baseOffset }: Answer): boolean {
    if (errorCode !== KAFKA_ERROR.NONE) return false
    for (const [i, send] of sends.entries()) send.settle(baseOffset + i)
    this.context.count(`${this.isIdempotent ? 'idempotent' : 'plain'} Kafka batches`)
    return true
  }

  private async refresh(): Promise<void> {
    this.refreshAtMs = this.context.nowMs() + METADATA_AGE_MS
    const request = { topics: [{ name: this.topic }] }
    const response = await answerOf(this.control.call(this.anyHost(), METADATA, 12, request, 500))
    for (const { partitionIndex, leaderId } of response?.topics[0]?.partitions ?? []) {
      const leader = response?.brokers.find(({ nodeId }) => nodeId === leaderId)
      if (leader !== undefined) this.leaders.set(partitionIndex, leader.host)
    }
  }

  private anyHost(): string {
    const { machines } = this.context.cluster
    return machines[Math.floor(this.ports.random.float() * machines.length)]?.host ?? ''
  }
}

function bytesOf(value: string | Uint8Array | null): Uint8Array | null {
  return typeof value === 'string' ? utf8(value) : value
}
