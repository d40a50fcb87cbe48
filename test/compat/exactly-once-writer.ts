// Idempotent or transactional kafkajs producers on a topic whose leaders rotate over all brokers.
// Each writes to one partition, because kafkajs can drop a part of a wider send that a broker
// before 0.3.0 refuses during a move.

import assert from 'node:assert/strict'
import { type Kafka, Partitioners } from 'kafkajs'
import type { EastGuard } from '../../src/index.ts'
import { pause } from '../support/time.ts'

export class ExactlyOnceWriter {
  /** Also the topic's name. */
  private readonly mode: 'idempotent' | 'transactional'
  /** The values by partition. */
  private readonly acknowledged: string[][] = [[], []]
  private sending: Promise<PromiseSettledResult<void>[]> | undefined
  private isStopped = false

  constructor(mode: 'idempotent' | 'transactional') {
    this.mode = mode
  }

  async start(kafka: Kafka, client: EastGuard): Promise<void> {
    const partitions = this.acknowledged.length
    await client.admin().createTopic(this.mode, {
      policy: { partitions, leaderRotation: 'round-robin', segmentEntries: 100 },
    })
    this.sending = Promise.allSettled(
      this.acknowledged.map((values, partition) => this.sendAll(kafka, partition, values)),
    )
  }

  /** Every fourth transaction is aborted. */
  private async sendAll(kafka: Kafka, partition: number, acknowledged: string[]): Promise<void> {
    const isTransactional = this.mode === 'transactional'
    const producer = kafka.producer({
      createPartitioner: Partitioners.DefaultPartitioner,
      idempotent: true,
      ...(isTransactional && { transactionalId: `writer-${partition}` }),
    })
    try {
      await producer.connect()
      for (let round = 1; !this.isStopped; round++) {
        const values = [`${round}a`, `${round}b`]
        const transaction = isTransactional ? await producer.transaction() : undefined
        for (const value of values)
          await (transaction ?? producer).send({
            topic: this.mode,
            messages: [{ partition, value }],
          })
        if (transaction !== undefined && round % 4 === 0) await transaction.abort()
        else {
          await transaction?.commit()
          acknowledged.push(...values)
        }
        await pause(50)
      }
    } finally {
      await producer.disconnect()
    }
  }

  /** Rejects if a call has failed. */
  async stop(): Promise<void> {
    this.isStopped = true
    for (const result of (await this.sending) ?? [])
      if (result.status === 'rejected') throw result.reason
  }

  /** Call it once the last markers are written. */
  async verify(client: EastGuard): Promise<void> {
    const stored = this.acknowledged.map((): string[] => [])
    for await (const { partition, value } of client.consumer({ topic: this.mode, stopAtEnd: true }))
      stored[partition]?.push(String(value))
    assert.deepEqual(stored, this.acknowledged)
    for (const { length } of stored) assert.ok(length > 100, `only ${length} records were sent`)
  }
}
