// The public types of transactions, documented in docs/develop/transactions.md.

import type { GroupConsumer } from '../group/api.ts'
import type { ConsumerRecord, Data, RecordSender } from '../types.ts'

export interface TransactionalOptions {
  /**
   * Enables `transaction` in place of `send`. `init`, or else the first transaction, fences
   * earlier producers with this id. Implies idempotence.
   */
  readonly transactionalId?: string
  /** Brokers abort a transaction this long after its first write. Default 60,000 ms. */
  readonly transactionTimeoutMs?: number
}

/** Sends need not be awaited. If one fails, the transaction is aborted. */
export type Transaction<K = Data, V = Data> = RecordSender<K, V>

/** The records whose processing a transaction completes. */
export interface TransactionInput {
  /** Needs `autoCommit: false`. */
  readonly consumer: GroupConsumer<unknown, unknown>
  /** In the order of their delivery. After an abort, the consumer delivers them again. */
  readonly records: readonly Pick<ConsumerRecord, 'topic' | 'partition' | 'offset'>[]
}

export interface Transactional<K, V> {
  /**
   * Takes the transactional id: fences earlier producers and aborts their open transaction. Called
   * again, it waits until the outcome of this producer's last transaction is final. Rejects with
   * PRODUCER_FENCED once a newer producer has taken the id.
   */
  init(): Promise<void>
  /**
   * Commits what `work` sends, and the offsets of `input`, when `work` returns. Aborts and rejects
   * if it throws. Overlapping calls run one after another.
   *
   * Also rejects with TRANSACTION_ABORTED, PRODUCER_FENCED or the error of a send.
   * `detail.maybeCommitted` is true if the transaction may have been committed despite the error.
   */
  transaction<T>(
    work: (tx: Transaction<K, V>) => T | Promise<T>,
    input?: TransactionInput,
  ): Promise<T>
}
