// Writes one topic at acks=all. Half the writes overwrite or delete a few keys; the other half use
// new keys, which compaction must keep.

import { type Prng, prng } from '../../../base/prng.ts'
import type { Client } from '../../../client/api.ts'
import { exempt } from '../../checkers/exemptions.ts'
import { BATCH_BYTES_MAX } from '../../checkers/removal.ts'
import { ID_HEADER, type TopicHistory, timestampOf } from '../../checkers/topic-history.ts'
import type { Context } from '../../context.ts'
import { expected, rejectionOf } from '../client.ts'
import { KafkaProducer, type RecordSender } from '../kafka-producer.ts'
import type { Step } from '../plan.ts'
import { type Workload } from '../workload.ts'

const REUSED_KEYS = 8
const ROUND_MS_MAX = 600

export class KeyWriter implements Workload {
  private readonly context: Context
  private readonly topic: TopicHistory
  private readonly producer: RecordSender
  private readonly rng: Prng
  private idleUntilMs = 0
  private stopped = false

  constructor(context: Context, client: Client, topic: TopicHistory, seed: number) {
    this.context = context
    this.topic = topic
    this.rng = prng(seed)
    const { name, kafka } = topic.plan
    this.producer = kafka
      ? new KafkaProducer(context, 'writer', name, kafka)
      : client.producer({
          acks: 'all',
          codec: topic.plan.codec,
          maxBatchBytes: BATCH_BYTES_MAX,
          deliveryTimeoutMs: 8000,
        })
  }

  start(): void {
    if (this.stopped) return
    const { context, rng, topic } = this
    context.world.clock.after(rng.below(ROUND_MS_MAX), () => this.start())
    if (context.nowMs() < this.idleUntilMs) return
    const partition = rng.below(topic.partitions.length)
    for (let left = rng.below(5); left >= 0; left--) void this.send(partition)
  }

  take(step: Step): void {
    if (step.kind === 'idle' && step.topic === this.topic.plan.name)
      this.idleUntilMs = this.context.nowMs() + step.forMs
  }

  stop(): Promise<void> {
    this.stopped = true
    return this.producer.close()
  }

  private async send(partition: number): Promise<void> {
    const { context, rng, topic } = this
    const { name, valueBytes } = topic.plan
    const id = String(topic.writes.length)
    // The checks take a key's last write for its state, which needs their order.
    const isOrdered = !(topic.plan.kafka === 'plain' && exempt('kafka-without-idempotence'))
    const isReused = rng.below(2) === 0 && isOrdered
    const key = isReused ? `key-${partition}-${rng.below(REUSED_KEYS)}` : `new-${id}`
    const value = isReused && rng.below(4) === 0 ? null : id.padEnd(rng.below(valueBytes), '.')
    const write = topic.onSend(partition, key, value)
    try {
      const record = {
        topic: name,
        partition,
        key,
        value,
        ...(topic.plan.hasOwnTimestamps === true && { timestamp: timestampOf(write) }),
        headers: { [ID_HEADER]: id },
      }
      const { offset } = await this.producer.send(record)
      if (!(offset < 0 && exempt('offset-of-old-duplicate'))) topic.onStored(write, offset)
      context.count('acknowledged')
    } catch (error) {
      const { code, maybeStored } = rejectionOf(
        expected(error, exempt('gap-after-failed-send', 'OUT_OF_ORDER_SEQUENCE')),
      )
      context.trace(`writer: write ${id} of ${name} failed with ${code}`)
      context.count('failed sends')
      if (!(maybeStored && exempt('unknown-outcome'))) topic.onRefused(write)
    }
  }
}
