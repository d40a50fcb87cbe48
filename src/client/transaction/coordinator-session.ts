// A transactional producer's epoch, and its calls to the coordinator. Any broker forwards them.
// Every end raises the epoch, so no delayed request can affect the next transaction.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import type { CommitRequest } from '../../model/group/offsets.ts'
import type { TransactionalProducer } from '../../model/transaction/types.ts'
import {
  commitTransactionOffsets,
  endTransaction,
  initTransactions,
} from '../../wire/native/transactions.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TransactionalSettings } from '../producer/settings.ts'

export class CoordinatorSession {
  private readonly cluster: Cluster
  private readonly settings: TransactionalSettings
  private current: TransactionalProducer | undefined
  /** False after a failed end: the transaction may be open, or the epoch may have been raised. */
  private isUsable = false
  private resuming: Promise<unknown> | undefined

  constructor(cluster: Cluster, settings: TransactionalSettings) {
    this.cluster = cluster
    this.settings = settings
  }

  /** The identity for the next transaction. Rejects with PRODUCER_FENCED once there is a successor. */
  async begin(): Promise<TransactionalProducer> {
    await this.resuming
    return await this.initIfNeeded()
  }

  private async initIfNeeded(): Promise<TransactionalProducer> {
    const { cluster, current } = this
    if (current !== undefined && this.isUsable) return current
    const { transactionalId, transactionTimeoutMs: timeoutMs } = this.settings
    const what = `initialising the transactional id '${transactionalId}'`
    const deadline = this.deliveryDeadline()
    await cluster.checkSeeds(what, deadline)
    const request = { transactionalId, timeoutMs, resume: current }
    const next = await cluster
      .call(what, initTransactions, request, deadline)
      .catch(explainOldBroker)
    this.current = { transactionalId, ...next }
    this.isUsable = true
    return this.current
  }

  async commitOffsets(producer: TransactionalProducer, request: CommitRequest): Promise<void> {
    const what = `adding offsets of group '${request.group}' to a transaction`
    const deadline = this.deliveryDeadline()
    await this.cluster.call(what, commitTransactionOffsets, { producer, ...request }, deadline)
  }

  commit(producer: TransactionalProducer): Promise<void> {
    return this.end(producer, true, this.deliveryDeadline())
  }

  /** Gives up sooner than a commit, because the time-out or the next `begin` aborts too. */
  abort(producer: TransactionalProducer): Promise<void> {
    const { ports, settings } = this.cluster
    const timeoutMs = Math.min(settings.requestTimeoutMs, this.settings.deliveryTimeoutMs)
    return this.end(producer, false, deadlineIn(ports.clock, timeoutMs))
  }

  private async end(
    producer: TransactionalProducer,
    commit: boolean,
    deadline: Deadline,
  ): Promise<void> {
    const what = `${commit ? 'committing' : 'aborting'} a transaction of '${producer.transactionalId}'`
    this.isUsable = false
    const next = await this.cluster
      .call(what, endTransaction, { ...producer, commit }, deadline)
      .catch((error: unknown) => {
        // An open transaction holds back readers, so this does not wait for the next one.
        if (error instanceof EastGuardError && error.retriable)
          this.resuming = this.initIfNeeded().catch(() => {})
        throw error
      })
    this.current = { ...producer, ...next }
    this.isUsable = true
  }

  private deliveryDeadline(): Deadline {
    return deadlineIn(this.cluster.ports.clock, this.settings.deliveryTimeoutMs)
  }
}

function explainOldBroker(cause: unknown): never {
  if (!(cause instanceof EastGuardError) || cause.code !== 'UNKNOWN_OPERATION') throw cause
  throw new EastGuardError('UNSUPPORTED_VERSION', 'transactions need brokers of 0.2.0 or later', {
    cause,
    hint: 'upgrade all brokers',
  })
}
