// Producer workload, reporting to the RecordChecker. Below acks=all, records may be lost or
// duplicated, so only their reads are tracked.

import { type Prng, prng } from '../../../base/prng.ts'
import { sleep } from '../../../base/timing.ts'
import type { Producer, RecordPlace } from '../../../client/api.ts'
import type { EastGuardClient } from '../../../client/client.ts'
import type { RecordChecker } from '../../checkers/records.ts'
import type { Watcher } from '../../machine.ts'
import { rejectionOf } from '../../workloads/client-error.ts'
import { CLIENT_TIMEOUT_MS, type ClientOptions, connect } from '../../workloads/client-settings.ts'
import type { TopicPlan, WriterPlan } from './plan.ts'

const RECORDS_MAX = 10
const RECORD_BYTES_MAX = 200

export interface WriterOptions extends ClientOptions {
  readonly plan: WriterPlan
  readonly topic: TopicPlan
  readonly number: number
  readonly seed: number
  readonly nowMs: () => number
  readonly checker: RecordChecker
  readonly watcher: Watcher
  /** Called synchronously on an acks=all acknowledgement. */
  readonly onAcknowledged: (name: string, topic: TopicPlan, place: RecordPlace) => void
  /** The lowest offset at which a record sent now may be acknowledged. */
  readonly beginOf: (topic: TopicPlan, partition: number) => number
}

export class Writer {
  private readonly options: WriterOptions
  private readonly rng: Prng
  private readonly client: EastGuardClient
  private readonly producer: Producer
  private readonly sending = new Set<Promise<void>>()
  /** Partitions with a failed send, which may leave a gap in the producer's sequence. */
  private readonly failed = new Set<number>()

  constructor(options: WriterOptions) {
    const { plan, seed } = options
    this.options = options
    this.rng = prng(seed)
    this.client = connect(plan.host, options)
    this.producer = this.client.producer({
      acks: plan.acks,
      deliveryTimeoutMs: CLIENT_TIMEOUT_MS,
      lingerMs: this.rng.below(3),
    })
  }

  async work(untilMs: number): Promise<void> {
    const { ports, nowMs, plan } = this.options
    while (nowMs() < untilMs) {
      await sleep(ports.clock, 1 + this.rng.below(plan.thinkMsMax))
      this.write()
    }
    await Promise.all(this.sending)
  }

  private write(): void {
    const { plan, topic, watcher } = this.options
    const partition = this.rng.below(topic.partitions)
    const count = 1 + this.rng.below(RECORDS_MAX)
    watcher.trace(`${plan.host}: writes ${count} records to ${topic.name} ${partition}`)
    for (let i = 0; i < count; i++) {
      const sent = this.send(partition, this.rng.below(RECORD_BYTES_MAX)).then(() => {})
      const tracked = sent.finally(() => this.sending.delete(tracked))
      this.sending.add(tracked)
    }
  }

  /** Resolves with an error code on failure. */
  private send(partition: number, bytes: number): Promise<string | undefined> {
    const { checker, number, plan, topic, watcher, onAcknowledged, beginOf } = this.options
    const strict = plan.acks === 'all'
    const begin = beginOf(topic, partition)
    const { name, value } = checker.send(topic.name, number, partition, bytes, strict)
    return this.producer.send({ topic: topic.name, partition, value }).then(
      (place) => {
        if (place.offset >= 0 && place.offset < begin) {
          const where = `${topic.name} ${partition} offset ${place.offset}`
          const what = `${name} is acknowledged at acks ${plan.acks} as ${where}`
          watcher.violation(`${what}, but offsets below ${begin} were sealed before it was sent`)
        }
        if (!strict) return undefined
        checker.acknowledge(name, place.partition, place.offset)
        onAcknowledged(name, topic, place)
        return undefined
      },
      (error: unknown) => {
        const { code, maybeStored } = rejectionOf(error)
        watcher.trace(`${plan.host}: ${name} is rejected: ${code}, maybe stored: ${maybeStored}`)
        if (strict) checker.reject(name, maybeStored)
        if (strict && code === 'OUT_OF_ORDER_SEQUENCE' && !this.failed.has(partition)) {
          watcher.violation(`${topic.name} ${partition} forgot the sequence of ${plan.host}`)
        }
        this.failed.add(partition)
        return code
      },
    )
  }

  /** Liveness check: writes to every partition. Resolves with the first failure, if any. */
  async prove(untilMs: number): Promise<string | undefined> {
    const { topic, nowMs, plan } = this.options
    const partitions = Array.from({ length: topic.partitions }, (_, partition) => partition)
    const failures = await Promise.all(
      partitions.map(async (partition) => {
        for (;;) {
          const code = await this.send(partition, 10)
          if (code === undefined) return undefined
          if (nowMs() > untilMs) return `${plan.host} ${topic.name} ${partition}: ${code}`
        }
      }),
    )
    return failures.find((failure) => failure !== undefined)
  }
}
