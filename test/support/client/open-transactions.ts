// A transaction that stays open until the test ends it.

import type { Client, Producer, ProducerRecord } from '../../../src/client/api.ts'

export interface OpenTransaction extends Pick<Producer, 'sendBatch'> {
  send(record: ProducerRecord): Promise<unknown>
  commit(): Promise<void>
  abort(): Promise<void>
}

/** Resolves once the records are stored. */
export function openTransaction(
  client: Client,
  records: readonly ProducerRecord[],
  transactionalId: string = 'open',
): Promise<OpenTransaction> {
  return new Promise((opened, failed) => {
    const producer = client.producer({ transactionalId, transactionTimeoutMs: 600_000 })
    const ended: Promise<void> = producer.transaction(async (tx) => {
      await tx.sendBatch(records)
      await new Promise<void>((resolve, reject) =>
        opened({
          send: (record) => tx.send(record),
          sendBatch: (more) => tx.sendBatch(more),
          commit: () => {
            resolve()
            return ended
          },
          abort: () => {
            reject(new Error('aborted by the test'))
            return ended.catch(() => {})
          },
        }),
      )
    })
    ended.catch(failed)
  })
}
