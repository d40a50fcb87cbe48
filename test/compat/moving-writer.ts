// A Kafka producer without idempotence on a topic whose leaders rotate over all brokers. In a mixed
// cluster, upgraded brokers then try to forward to older ones and to drain them.

import assert from 'node:assert/strict'
import { type Kafka, Partitioners, type Producer } from 'kafkajs'
import type { EastGuard } from '../../src/index.ts'
import { pause } from '../support/time.ts'

const TOPIC = 'moving'
const PARTITIONS = 2

export class MovingWriter {
  /** By partition. Each record's value is its position. */
  private readonly acknowledged: number[] = Array(PARTITIONS).fill(0)
  private longestSendMs = 0
  private sending: Promise<PromiseSettledResult<void>[]> | undefined
  private producer: Producer | undefined
  private isStopped = false

  async start(kafka: Kafka, client: EastGuard): Promise<void> {
    await client.admin().createTopic(TOPIC, {
      policy: { partitions: PARTITIONS, leaderRotation: 'round-robin', segmentEntries: 100 },
    })
    const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner })
    this.producer = producer
    await producer.connect()
    this.sending = Promise.allSettled(
      this.acknowledged.map((_, partition) => this.sendAll(producer, partition)),
    )
  }

  private async sendAll(producer: Producer, partition: number): Promise<void> {
    for (let position = 0; !this.isStopped; await pause(20)) {
      const startMs = performance.now()
      await producer.send({ topic: TOPIC, messages: [{ partition, value: String(position) }] })
      this.acknowledged[partition] = ++position
      this.longestSendMs = Math.max(this.longestSendMs, performance.now() - startMs)
    }
  }

  /** Covers the time since the last report. */
  report(): string {
    const text = `the longest Kafka send took ${Math.round(this.longestSendMs)} ms`
    this.longestSendMs = 0
    return text
  }

  /** Rejects if a send has failed. */
  async stop(): Promise<void> {
    this.isStopped = true
    const results = (await this.sending) ?? []
    await this.producer?.disconnect()
    for (const result of results) if (result.status === 'rejected') throw result.reason
  }

  /** A retry may repeat the previous record, because the producer is not idempotent. */
  async verify(client: EastGuard): Promise<void> {
    await this.stop()
    const stored = this.acknowledged.map(() => 0)
    for await (const { partition, value } of client.consumer({ topic: TOPIC, stopAtEnd: true })) {
      const next = stored[partition] ?? 0
      const position = Number(String(value))
      assert.ok(position === next || position === next - 1, `${position} follows ${next - 1}`)
      stored[partition] = position + 1
    }
    assert.deepEqual(stored, this.acknowledged)
    assert.ok(Math.min(...stored) > 1000, `only ${stored.join()} records were sent`)
  }
}
