// Cancels the orders that stay unpaid for 30 minutes.
//
// A payment can race with the expiry, and a crash can come between storing a payment and withdrawing
// its expiry. So both write to the orders topic under one deduplication id, and the first one wins.

import { createHash } from 'node:crypto'
import { type EastGuard, EastGuardError, jsonSerde } from 'eastguard'
import { Order, Outcome, TOPICS } from './records.ts'
import { type Worker, workerOf } from './worker.ts'

const TIME_TO_PAY = '30m'

export interface Expiries {
  /** Replaces the order's earlier expiry, if it has one. */
  schedule(order: Order): Promise<unknown>
  /** For an order whose payment is stored. Never rejects, because its expiry can only lose. */
  withdraw(order: Order): Promise<unknown>
}

export function createExpiries(client: EastGuard): Expiries {
  const producer = client.producer({ valueSerializer: jsonSerde(Order), deliveryTimeoutMs: 5000 })
  return {
    schedule: (order) =>
      producer.schedule({
        topic: TOPICS.expiries,
        key: order.customer,
        value: order,
        delayMs: TIME_TO_PAY,
        scheduleId: scheduleIdOf(order),
      }),
    withdraw: (order) => producer.cancel(TOPICS.expiries, scheduleIdOf(order)).catch(console.error),
  }
}

export function startExpiry(client: EastGuard): Worker {
  const producer = client.producer({ valueSerializer: jsonSerde(Outcome) })
  const consumer = client.consumer({
    group: 'expiry',
    topic: TOPICS.expiries,
    valueDeserializer: jsonSerde(Order),
  })
  const ended = consumer.run({
    concurrency: 16,
    retry: { attempts: Infinity, isRetriable: (error) => error instanceof EastGuardError },
    deadLetterTopic: TOPICS.rejected,
    eachRecord: async ({ value: order }) => {
      if (order === null) throw new TypeError('the order is empty')
      try {
        await producer.send({
          topic: TOPICS.orders,
          key: order.customer,
          value: { ...order, cancelled: true },
          deduplicationId: order.id,
        })
      } catch (error) {
        const isPaid = error instanceof EastGuardError && error.code === 'DEDUPLICATION_CONFLICT'
        if (!isPaid) throw error
      }
    },
  })
  return workerOf(consumer, ended)
}

/** Customers can use the same order id, and a schedule id has at most 512 bytes. */
function scheduleIdOf({ customer, id }: Order): string {
  return createHash('sha256')
    .update(JSON.stringify([customer, id]))
    .digest('hex')
}
