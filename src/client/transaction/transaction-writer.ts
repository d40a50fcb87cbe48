// The sends of one transaction. Each transaction has its own epoch and starts its sequence numbers
// at 0, so it gets its own batching producer.

import { EastGuardError } from '../../base/errors.ts'
import type { TransactionalProducer } from '../../model/transaction/types.ts'
import type { ProducerRecord, RecordPlace, SendOptions } from '../api.ts'
import type { Cluster } from '../network/cluster.ts'
import { BatchingProducer } from '../producer/producer.ts'
import type { FencedIdentity } from '../producer/sender.ts'
import type { ProducerSettings } from '../producer/settings.ts'
import { nameOf } from '../topic-definition.ts'
import type { Transaction } from './api.ts'
import { TransactionWrites } from './own-writes.ts'

function refusing(method: string, advice: string): () => never {
  return () => {
    throw new EastGuardError('INVALID_ARGUMENT', `a transaction has no ${method}(): ${advice}`)
  }
}

const KAFKAJS_METHODS = {
  commit: refusing('commit', 'it commits when its function returns'),
  abort: refusing('abort', 'it is aborted when its function throws'),
  sendOffsets: refusing('sendOffsets', 'pass { consumer, records } to transaction()'),
}

export class TransactionWriter {
  /** Whether a broker may have opened the transaction. */
  hasWritten = false
  readonly transaction: Transaction
  readonly identity: TransactionalProducer
  private readonly producer: BatchingProducer
  private readonly writes: TransactionWrites
  private failure: { readonly error: unknown } | undefined
  private isOpen = true

  constructor(
    cluster: Cluster,
    settings: ProducerSettings,
    identity: TransactionalProducer,
    isCalling: () => boolean,
  ) {
    const fenced: FencedIdentity = {
      transactionalId: identity.transactionalId,
      identity: async (_topicId, renew) => {
        this.refuseIfFailed()
        if (renew) throw new EastGuardError('TRANSACTION_ABORTED', 'a partition has lost a batch')
        return identity
      },
      confirm: async () => {
        this.refuseIfFailed()
        this.hasWritten = true
      },
    }
    const producer = new BatchingProducer(cluster, settings, () => {}, fenced)
    this.identity = identity
    this.producer = producer
    this.writes = new TransactionWrites(cluster, () => producer.flush(), isCalling)
    this.transaction = {
      ...KAFKAJS_METHODS,
      send: (record: ProducerRecord, options?: SendOptions) =>
        this.watch([record], () => producer.send(record, options)),
      sendBatch: (records: readonly ProducerRecord[], options?: SendOptions) =>
        this.watch(records, () => producer.sendBatch(records, options)),
    }
  }

  flush(): Promise<void> {
    return this.producer.flush()
  }

  /** Refuses further sends, and rejects with the first failure once all have settled. */
  async finish(): Promise<void> {
    this.isOpen = false
    this.writes.end()
    await this.producer.close()
    if (this.failure !== undefined) throw this.failure.error
  }

  /** Refuses further sends, and fails the buffered ones instead of sending them. */
  discard(): void {
    this.isOpen = false
    this.writes.end()
    const error = new EastGuardError('TRANSACTION_ABORTED', 'the transaction was aborted')
    this.failure ??= { error }
    void this.producer.close()
  }

  /** Fails the sends that have not settled, and returns their number. */
  abandon(): number {
    this.discard()
    return this.producer.abandon()
  }

  hasFailedWith(error: unknown): boolean {
    return this.failure?.error === error
  }

  /** Handles a rejection, so that a send which is not awaited fails only the transaction. */
  private watch<T extends RecordPlace | readonly RecordPlace[]>(
    records: readonly ProducerRecord[],
    send: () => Promise<T>,
  ): Promise<T> {
    if (!this.isOpen) return this.refuse()
    const sent = send()
    // The records may be invalid, in which case `sent` rejects.
    this.writes.track(
      sent,
      Array.isArray(records) ? records.map((each) => nameOf(each?.topic)) : [],
    )
    sent.catch((error: unknown) => {
      this.failure ??= { error }
    })
    return sent
  }

  private refuse(): Promise<never> {
    const hint = 'await every step of the function that is given to transaction()'
    const refused = Promise.reject(
      new EastGuardError('INVALID_TRANSACTION_STATE', 'the transaction has ended', { hint }),
    )
    // After an abort, the caller has the cause already.
    if (this.failure !== undefined) refused.catch(() => {})
    return refused
  }

  /** The failure itself may be retriable, which would keep the batches queued. */
  private refuseIfFailed(): void {
    if (this.failure === undefined) return
    const cause = this.failure.error
    throw new EastGuardError('TRANSACTION_ABORTED', 'the transaction was aborted', { cause })
  }
}
