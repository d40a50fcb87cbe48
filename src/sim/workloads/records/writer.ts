// Producer workload, reporting to the RecordChecker. Below acks=all, records may be lost or
// duplicated, so only their reads are tracked.

import { type Prng, prng } from '../../../base/prng.ts'
import { exempt } from '../../checkers/exemptions.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Context } from '../../context.ts'
import { CLIENT_TIMEOUT_MS, connectClient, rejectionOf } from '../client.ts'
import { KafkaProducer, type KafkaProducerKind, type RecordSender } from '../kafka-producer.ts'

const RECORDS_MAX = 10
const RECORD_BYTES_MAX = 200

export interface WriterPlan {
  readonly host: string
  readonly topic: number
  readonly acks: 'all' | '1' | '0'
  readonly thinkMsMax: number
  /** Writes through the Kafka listener, at acks=all. */
  readonly kafka?: KafkaProducerKind
}

export interface WriterOptions {
  readonly plan: WriterPlan
  readonly topic: { readonly name: string; readonly partitions: number }
  readonly number: number
  readonly checker: RecordChecker
  /** Called synchronously on an acks=all acknowledgement. */
  readonly onAcknowledged: (name: string, place: { partition: number; offset: number }) => void
  /** The lowest offset at which a record sent now may be acknowledged. */
  readonly beginOf: (partition: number) => number
}

export class Writer {
  private readonly context: Context
  private readonly options: WriterOptions
  private readonly rng: Prng

  private readonly producer: RecordSender
  private readonly sending = new Set<Promise<void>>()
  /** Partitions with a failed send, which may leave a gap in the producer's sequence. */
  private readonly failed = new Set<number>()

  constructor(context: Context, options: WriterOptions) {
    const { plan, number, topic } = options
    this.context = context
    this.options = options
    this.rng = prng(context.world.seed * 31 + number)
    this.producer = plan.kafka
      ? new KafkaProducer(context, plan.host, topic.name, plan.kafka)
      : connectClient(context, plan.host).producer({
          acks: plan.acks,
          deliveryTimeoutMs: CLIENT_TIMEOUT_MS,
          lingerMs: this.rng.below(3),
        })
  }

  async work(untilMs: number): Promise<void> {
    const { plan } = this.options
    while (this.context.nowMs() < untilMs) {
      await this.context.sleep(1 + this.rng.below(plan.thinkMsMax))
      this.write()
    }
    await Promise.all(this.sending)
  }

  private write(): void {
    const { plan, topic } = this.options
    const partition = this.rng.below(topic.partitions)
    const count = 1 + this.rng.below(RECORDS_MAX)
    this.context.trace(`${plan.host}: writes ${count} records to ${topic.name} ${partition}`)
    for (let i = 0; i < count; i++) {
      const sent = this.send(partition, this.rng.below(RECORD_BYTES_MAX)).then(() => {})
      const tracked = sent.finally(() => this.sending.delete(tracked))
      this.sending.add(tracked)
    }
  }

  /** Resolves with an error code on failure. */
  private send(partition: number, bytes: number): Promise<string | undefined> {
    const { checker, number, plan, topic, onAcknowledged, beginOf } = this.options
    const strict = !(plan.acks !== 'all' && exempt('acks-below-all'))
    const begin = beginOf(partition)
    // The checker compares the order of one producer's records.
    const isUnordered = plan.kafka === 'plain' && exempt('kafka-without-idempotence')
    const producer = isUnordered ? -1 - checker.sent : number
    const { name, value } = checker.send(topic.name, producer, partition, bytes, strict)
    return this.producer.send({ topic: topic.name, partition, value }).then(
      (place) => {
        if (place.offset >= 0 && place.offset < begin) {
          const where = `${topic.name} ${partition} offset ${place.offset}`
          const what = `${name} is acknowledged at acks ${plan.acks} as ${where}`
          this.context.violation(
            `${what}, but offsets below ${begin} were sealed before it was sent`,
          )
        }
        if (!strict) return undefined
        checker.acknowledge(name, place.partition, place.offset)
        onAcknowledged(name, place)
        return undefined
      },
      (error: unknown) => {
        const { code, maybeStored } = rejectionOf(error)
        this.context.trace(
          `${plan.host}: ${name} is rejected: ${code}, maybe stored: ${maybeStored}`,
        )
        if (strict) checker.reject(name, maybeStored)
        if (
          strict &&
          code === 'OUT_OF_ORDER_SEQUENCE' &&
          !(this.failed.has(partition) && exempt('gap-after-failed-send'))
        ) {
          this.context.violation(`${topic.name} ${partition} forgot the sequence of ${plan.host}`)
        }
        this.failed.add(partition)
        return code
      },
    )
  }

  /** Liveness check: writes to every partition. Resolves with the first failure, if any. */
  async prove(untilMs: number): Promise<string | undefined> {
    const { topic, plan } = this.options
    const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition)
    const failures = await Promise.all(
      partitions.map(async (partition) => {
        for (;;) {
          const code = await this.send(partition, 10)
          if (code === undefined) return undefined
          if (this.context.nowMs() > untilMs)
            return `${plan.host} ${topic.name} ${partition}: ${code}`
        }
      }),
    )
    return failures.find((failure) => failure !== undefined)
  }
}
