// Turns each paid order into a debit and a credit. Both are committed with the order's offset, or
// neither. A cancelled order becomes a cancellation.

import { type EastGuard, EastGuardError, jsonSerde } from 'eastguard'
import { Entry, Outcome, TOPICS } from './records.ts'
import { type Worker, workerOf } from './worker.ts'

/** An outage of the brokers delays orders. Only an order that is itself at fault is rejected. */
function isRetriable(error: unknown): boolean {
  return error instanceof EastGuardError && error.code !== 'RECORD_TOO_LARGE'
}

/** `instance` is unique among the running services, and the same after a restart. */
export async function startBilling(client: EastGuard, instance: string): Promise<Worker> {
  const producer = client.producer({
    transactionalId: `billing-${instance}`,
    valueSerializer: jsonSerde(Entry),
  })
  // Aborts the transaction that a crashed predecessor has left open.
  await producer.init()
  const consumer = client.consumer({
    group: 'billing',
    topic: TOPICS.orders,
    autoCommit: false,
    valueDeserializer: jsonSerde(Outcome),
  })
  const ended = consumer.run({
    retry: { attempts: Infinity, isRetriable },
    deadLetterTopic: TOPICS.rejected,
    eachRecord: async (record) => {
      if (record.value === null) throw new TypeError('the order is empty')
      const { id, customer, merchant, cents, cancelled } = record.value
      if (customer === merchant) throw new RangeError('an account cannot pay itself')
      const value = { order: id, cents }
      const entries = cancelled
        ? [{ topic: TOPICS.cancellations, key: customer, value }]
        : [
            { topic: TOPICS.debits, key: customer, value },
            { topic: TOPICS.credits, key: merchant, value },
          ]
      await producer.transaction((tx) => tx.sendBatch(entries), { consumer, records: [record] })
    },
  })
  return workerOf(consumer, ended)
}
