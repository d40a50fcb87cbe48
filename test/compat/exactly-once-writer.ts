// Idempotent or transactional kafkajs producers on a topic whose leaders rotate over all brokers.
// Each writes to one partition.

import assert from 'node:assert/strict'
import { type Kafka, Partitioners, type Producer, type Transaction } from 'kafkajs'
import type { EastGuard } from '../../src/index.ts'
import { KAFKA_ERROR } from '../../src/wire/kafka/errors.ts'
import { pause } from '../support/time.ts'

/** The answer of a stopping coordinator. */
export function isNotCoordinator(error: unknown): boolean {
  return (error as { code?: unknown }).code === KAFKA_ERROR.NOT_COORDINATOR
}

/** A killed coordinator also closes and refuses connections. kafkajs wraps some of those errors. */
export function isCoordinatorLost(error: unknown): boolean {
  if (!(error instanceof Error)) return false
  return (
    isNotCoordinator(error) ||
    error.name.startsWith('KafkaJSConnection') ||
    isCoordinatorLost(error.cause)
  )
}

function isInterruptedLogin(error: unknown): boolean {
  const { name, message } = error as Error
  return (
    name === 'KafkaJSSASLAuthenticationError' &&
    /Closed connection|Connection error|Not connected/.test(message)
  )
}

export class ExactlyOnceWriter {
  /** Also the topic's name. */
  private readonly mode: 'idempotent' | 'transactional'
  /** The values by partition, including those of `uncertain`. */
  private readonly acknowledged: string[][] = [[], []]
  private sending: Promise<PromiseSettledResult<void>[]> | undefined
  private isStopped = false
  /** The first error that has ended a producer. */
  failure: unknown
  /** A stopping broker can refuse an EndTxn request, which kafkajs does not retry. */
  mayFailToEnd: (error: unknown) => boolean = () => true
  /** When its coordinator is killed, kafkajs can also fail a transaction before its end. */
  mayFailEarly = false
  /** A killed broker can disconnect in the middle of a login. */
  mayInterruptLogin = false
  /** By partition, the rounds whose commit has failed. */
  private readonly uncertain: number[][] = [[], []]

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
    const newProducer = (): Producer =>
      kafka.producer({
        createPartitioner: Partitioners.DefaultPartitioner,
        idempotent: true,
        ...(isTransactional && { transactionalId: `writer-${partition}` }),
      })
    const mayRetryLogin = (error: unknown): boolean =>
      this.mayInterruptLogin && isInterruptedLogin(error)
    let producer = newProducer()
    // As docs/reference/kafka-clients.md says.
    const replaceProducer = async (): Promise<void> => {
      await producer.disconnect()
      producer = newProducer()
      try {
        await producer.connect()
      } catch (error) {
        if (!mayRetryLogin(error)) throw error
        await replaceProducer()
      }
    }
    try {
      await producer.connect()
      for (let round = 1; !this.isStopped; round++) {
        const values = [`${round}a`, `${round}b`]
        let transaction: Transaction | undefined
        try {
          transaction = isTransactional ? await producer.transaction() : undefined
          for (const value of values)
            await (transaction ?? producer).send({
              topic: this.mode,
              messages: [{ partition, value }],
            })
        } catch (error) {
          if (!isTransactional || !(this.mayFailEarly || mayRetryLogin(error))) throw error
          await replaceProducer()
          continue
        }
        const aborts = transaction !== undefined && round % 4 === 0
        if (!aborts) acknowledged.push(...values)
        try {
          await (aborts ? transaction?.abort() : transaction?.commit())
        } catch (error) {
          if (!this.mayFailToEnd(error)) throw error
          if (!aborts) this.uncertain[partition]?.push(round)
          await replaceProducer()
        }
        await pause(50)
      }
    } catch (error) {
      this.failure ??= new Error(`the ${this.mode} writer has failed`, { cause: error })
      throw error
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
    const expected = this.acknowledged.map((values, partition) => {
      const aborted = this.uncertain[partition]?.filter(
        (round) => !stored[partition]?.includes(`${round}a`),
      )
      return values.filter((value) => !aborted?.includes(Number.parseInt(value, 10)))
    })
    assert.deepEqual(stored, expected)
    for (const { length } of stored) assert.ok(length > 100, `only ${length} records were sent`)
  }
}
