// A producer with a transactional id. Runs its transactions in call order, and ends each.

import { EastGuardError } from '../../base/errors.ts'
import { hasCode } from '../../base/has-code.ts'
import { deadlineIn, TIMER_MS_MAX, within } from '../../base/timing.ts'
import type { TransactionalProducer as Identity } from '../../model/transaction/types.ts'
import type { CloseOptions, Producer } from '../api.ts'
import { closeWithin } from '../closing.ts'
import { GroupLogConsumer } from '../group/group-consumer.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TransactionalSettings } from '../producer/settings.ts'
import { invalidType, objectArgument } from '../validation/arguments.ts'
import { checkNames } from '../validation/names.ts'
import type { Transaction, TransactionInput } from './api.ts'
import { Caller } from './caller.ts'
import { ConsumedRecords } from './consumed-records.ts'
import { CoordinatorSession } from './coordinator-session.ts'
import { TransactionWriter } from './transaction-writer.ts'

const QUEUED_MAX = 10_000

type Work<T> = (tx: Transaction) => T | Promise<T>

export class TransactionalProducer implements Producer {
  aborting: Promise<unknown> | undefined
  private readonly cluster: Cluster
  private readonly settings: TransactionalSettings
  private readonly onClosed: () => void
  private readonly session: CoordinatorSession
  private writer: TransactionWriter | undefined
  /** Resolves when every transaction requested so far has ended. */
  private ended: Promise<unknown> = Promise.resolve()
  private queued = 0
  /** A transaction's function has been called, and has not reached its first `await`. */
  private isInWork = false
  private caller: Caller | undefined
  private closing: Promise<void> | undefined
  private readonly abandoned = new AbortController()

  constructor(cluster: Cluster, settings: TransactionalSettings, onClosed: () => void) {
    cluster.ports.compute.load(settings.codec)
    this.cluster = cluster
    this.settings = settings
    this.onClosed = onClosed
    this.session = new CoordinatorSession(cluster, settings)
  }

  async transaction<T>(work: Work<T>, input?: TransactionInput): Promise<T> {
    if (typeof work !== 'function')
      throw invalidType(
        'the argument of transaction',
        work,
        'a function such as async (tx) => { … } is needed',
      )
    if (this.isInWork)
      throw new EastGuardError('INVALID_ARGUMENT', 'transactions cannot be nested', {
        hint: 'pass tx on instead',
      })
    const consumed = input === undefined ? undefined : consumedOf(input)
    return await this.inTurn(() => this.run(work, consumed), consumed)
  }

  init(): Promise<void> {
    if (!this.isInTransaction) return this.inTurn(() => this.session.init())
    const hint = 'call it before the first transaction'
    return Promise.reject(
      new EastGuardError('INVALID_ARGUMENT', 'init() was called inside a transaction', { hint }),
    )
  }

  get isInTransaction(): boolean {
    return this.caller?.isCalling === true
  }

  send(): Promise<never> {
    return Promise.reject(outsideTransaction())
  }

  sendBatch(): Promise<never> {
    return Promise.reject(outsideTransaction())
  }

  schedule(): Promise<never> {
    return Promise.reject(cannotSchedule())
  }

  cancel(): Promise<never> {
    return Promise.reject(cannotSchedule())
  }

  async flush(): Promise<void> {
    await this.writer?.flush()
  }

  close(options?: CloseOptions): Promise<void> {
    return closeWithin(this.cluster, 'closing the producer', options, {
      close: () => this.closeAfterTransactions(),
      abandon: () => this.abandon(),
      isInTransaction: this.isInTransaction,
    })
  }

  /** Resolves when the transactions that were requested have ended, or are abandoned. */
  closeAfterTransactions(): Promise<void> {
    const { clock } = this.cluster.ports
    const deadline = deadlineIn(clock, TIMER_MS_MAX, this.abandoned.signal)
    this.closing ??= within(clock, deadline, 'closing', this.ended)
      .catch(() => {})
      .then(() => {
        this.session.close()
        this.onClosed()
      })
    return this.closing
  }

  abandon(): number {
    this.abandoned.abort()
    this.session.abandon()
    const unacknowledged = this.writer?.abandon() ?? 0
    // It would hold back readers until its time-out.
    if (this.writer?.hasWritten === true) this.aborting ??= this.abort(this.writer.identity)
    return unacknowledged
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  /** Calls `step` once the earlier transactions have ended. */
  private inTurn<T>(step: () => Promise<T>, consumed?: ConsumedRecords): Promise<T> {
    const earlier = this.ended
    const onIdle = (): void => {
      if (this.closing === undefined) this.session.onIdle()
    }
    const result = this.waitForTurn(earlier).then(
      () => step().finally(onIdle),
      (error: unknown) => {
        consumed?.onAborted(error)
        throw error
      },
    )
    this.ended = result.then(
      () => {},
      () => earlier,
    )
    return result
  }

  private async waitForTurn(earlier: Promise<unknown>): Promise<void> {
    if (this.closing !== undefined) throw new EastGuardError('CLOSED', 'the producer is closed')
    const hint =
      'a producer runs one transaction at a time: do not nest them, or use more producers'
    if (this.queued >= QUEUED_MAX)
      throw new EastGuardError('BUFFER_FULL', `${QUEUED_MAX} transactions are waiting`, { hint })
    const { clock } = this.cluster.ports
    const { deliveryTimeoutMs } = this.settings
    this.queued++
    const { signal } = this.abandoned
    try {
      await within(clock, deadlineIn(clock, deliveryTimeoutMs, signal), 'a transaction', earlier)
    } catch {
      if (signal.aborted) throw new EastGuardError('CLOSED', 'the producer is closed')
      const message = `a transaction did not start within deliveryTimeoutMs (${deliveryTimeoutMs} ms), because an earlier one is still running`
      throw new EastGuardError('TIMEOUT', message, { hint })
    } finally {
      this.queued--
    }
  }

  private async run<T>(work: Work<T>, consumed: ConsumedRecords | undefined): Promise<T> {
    const { result, toCommit } = await this.write(work, consumed).catch((error: unknown) => {
      consumed?.onAborted(error)
      throw error
    })
    try {
      if (toCommit !== undefined) await this.session.commit(toCommit)
    } catch (error) {
      if (!(error instanceof EastGuardError)) throw error
      // Any other refusal may be the answer to a repeat of a request that took effect.
      const maybeCommitted = error.code !== 'TRANSACTION_ABORTED'
      if (maybeCommitted) consumed?.onUnknownOutcome()
      else consumed?.onAborted(error)
      throw maybeCommitted ? unknownOutcome(error) : error
    }
    consumed?.onCommitted()
    return result
  }

  /** Stores the records and offsets, or aborts. An empty transaction needs no commit. */
  private async write<T>(
    work: Work<T>,
    consumed: ConsumedRecords | undefined,
  ): Promise<{ readonly result: T; readonly toCommit: Identity | undefined }> {
    const identity = await this.session.begin()
    consumed?.check()
    const writer = new TransactionWriter(
      this.cluster,
      this.settings,
      identity,
      () => this.isInTransaction,
    )
    let hasOffsets = false
    let hasReturned = false
    this.writer = writer
    try {
      const result = await this.start(work, writer)
      hasReturned = true
      consumed?.check()
      hasOffsets = consumed?.isEmpty === false
      const offsets = consumed?.send((request) => this.session.commitOffsets(identity, request))
      await Promise.all([writer.finish(), offsets])
      return { result, toCommit: hasOffsets || writer.hasWritten ? identity : undefined }
    } catch (error) {
      writer.discard()
      // An error of the application, for example from another producer, is passed on as it is.
      const isOwn = hasReturned || writer.hasFailedWith(error)
      if (!hasOffsets && !writer.hasWritten) throw error
      const refusal = await (this.aborting ?? this.abort(identity))
      throw isOwn ? explained(this.settings, error, refusal) : error
    } finally {
      this.writer = undefined
      this.caller?.end()
      this.caller = undefined
    }
  }

  private start<T>(work: Work<T>, writer: TransactionWriter): T | Promise<T> {
    this.isInWork = true
    try {
      this.caller = new Caller()
      return this.caller.run(() => work(writer.transaction))
    } finally {
      this.isInWork = false
    }
  }

  /** Returns the error, if the abort fails. */
  private async abort(identity: Identity): Promise<unknown> {
    try {
      return await this.session.abort(identity)
    } catch (err) {
      const { transactionalId } = identity
      if (!hasCode(err, 'PRODUCER_FENCED') && !hasCode(err, 'UNKNOWN_TRANSACTIONAL_ID'))
        this.cluster.ports.log.warn('could not abort a transaction; it will time out', {
          transactionalId,
          err,
        })
      return err
    }
  }
}

/** Reports the failures after which the producer can go on as TRANSACTION_ABORTED. */
function explained(settings: TransactionalSettings, cause: unknown, abortError: unknown): unknown {
  const aborted = (reason: string): EastGuardError => {
    const message = `the transaction of '${settings.transactionalId}' was aborted ${reason}`
    return new EastGuardError('TRANSACTION_ABORTED', message, { cause })
  }
  if (hasCode(cause, 'UNKNOWN_TRANSACTIONAL_ID')) return aborted('because the id had expired')
  // A partition sees only a newer epoch. The abort would have failed if a successor had raised it.
  if (hasCode(cause, 'PRODUCER_FENCED') && !hasCode(abortError, 'PRODUCER_FENCED'))
    return aborted(`by its time-out of ${settings.transactionTimeoutMs} ms or by an operator`)
  return cause
}

function consumedOf(input: unknown): ConsumedRecords {
  const fields = objectArgument('the input of a transaction', input)
  checkNames('the input of a transaction', fields, ['consumer', 'records'])
  const { consumer, records } = fields
  if (!(consumer instanceof GroupLogConsumer))
    throw invalidType('consumer', consumer, 'a consumer with a group is needed')
  return new ConsumedRecords(consumer.asTransactionInput(), records)
}

function unknownOutcome(cause: EastGuardError): EastGuardError {
  const message = `the transaction may or may not be committed: ${cause.message}`
  const hint =
    'await producer.init(), which makes the outcome final; then read to the end with a client that has no transaction running, and repeat the transaction only if its records are missing. A consumer continues at the right offset by itself'
  return new EastGuardError(cause.code, message, {
    cause,
    hint: cause.code === 'PRODUCER_FENCED' ? cause.hint : hint,
    retriable: false,
    detail: { maybeCommitted: true },
  })
}

function cannotSchedule(): EastGuardError {
  const message = 'a producer with a transactionalId cannot schedule or cancel records'
  return new EastGuardError('INVALID_ARGUMENT', message, { hint: 'use another producer' })
}

function outsideTransaction(): EastGuardError {
  return new EastGuardError(
    'INVALID_ARGUMENT',
    'a producer with a transactionalId sends only in transactions',
    {
      hint: 'use tx.send in producer.transaction(async (tx) => { … }), or another producer',
    },
  )
}
