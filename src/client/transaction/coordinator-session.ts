// A transactional producer's epoch, and its calls to the coordinator. Any broker forwards them.
// Every end raises the epoch, so no delayed request can affect the next transaction.
//
// A coordinator that has let an id expire no longer knows which producer was the newest. So an idle
// producer renews its id, and one that finds it expired stops, since it may have been fenced.

import { EastGuardError } from '../../base/errors.ts'
import { type Deadline, deadlineIn } from '../../base/timing.ts'
import type { CommitRequest } from '../../model/group/offsets.ts'
import {
  ID_EXPIRY_MS_MIN,
  type ProducerEpoch,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import type { Timer } from '../../ports/clock.ts'
import {
  commitTransactionOffsets,
  endTransaction,
  initTransactions,
} from '../../wire/native/transactions.ts'
import type { Cluster } from '../network/cluster.ts'
import type { TransactionalSettings } from '../producer/settings.ts'
import { ID_RENEWAL_MS, LAST_ABORT_MS } from './timings.ts'

/** From this epoch on, a few more raises exhaust the epochs and bring a new producer id. */
const LAST_EPOCHS = 0x7ff0

/** The wall clock counts a suspended machine's time too. */
interface Instant {
  readonly monotonicMs: number
  readonly wallMs: number
}

export class CoordinatorSession {
  private readonly cluster: Cluster
  private readonly settings: TransactionalSettings
  private current: TransactionalProducer | undefined
  /** False after a failed end: the transaction may be open, or the epoch may have been raised. */
  private isUsable = false
  private resuming: Promise<unknown> | undefined
  /** When the latest request that the coordinator accepted from `current` was first sent. */
  private confirmed: Instant = { monotonicMs: 0, wallMs: 0 }
  private fenced: EastGuardError | undefined
  private renewal: Timer | undefined
  private isIdle = true
  private isRenewing = false
  private readonly abandoned = new AbortController()

  constructor(cluster: Cluster, settings: TransactionalSettings) {
    this.cluster = cluster
    this.settings = settings
  }

  /** The identity for the next transaction. Rejects with PRODUCER_FENCED once there is a successor. */
  begin(): Promise<TransactionalProducer> {
    this.stopRenewing()
    return this.resume()
  }

  /** Like `begin`, and always asks the coordinator. */
  async init(): Promise<void> {
    this.stopRenewing()
    await this.resuming
    this.isUsable = false
    await this.initIfNeeded()
  }

  /** Keeps the id from expiring until the next `begin`, `init` or `close`. */
  onIdle(): void {
    this.isIdle = true
    this.scheduleRenewal()
  }

  /** Leaves the initialisation after a failed end running, since it aborts the open transaction. */
  close(): void {
    this.stopRenewing()
    if (this.isRenewing) this.abandon()
  }

  private stopRenewing(): void {
    this.isIdle = false
    this.renewal?.cancel()
  }

  /** Ends the calls that are in progress, and fails later ones except a brief abort. */
  abandon(): void {
    this.abandoned.abort()
  }

  private async resume(): Promise<TransactionalProducer> {
    await this.resuming
    if (this.unconfirmedMs >= ID_RENEWAL_MS) this.isUsable = false
    return await this.initIfNeeded()
  }

  private async initIfNeeded(): Promise<TransactionalProducer> {
    const { cluster, current } = this
    if (this.fenced !== undefined) throw this.fenced
    if (current !== undefined && this.isUsable) return current
    const { transactionalId, transactionTimeoutMs: timeoutMs } = this.settings
    const what = `initialising the transactional id '${transactionalId}'`
    const deadline = this.deliveryDeadline()
    const sent = this.now()
    try {
      await cluster.checkSeeds(what, deadline)
      const request = { transactionalId, timeoutMs, resume: current }
      const next = await cluster.call(what, initTransactions, request, deadline)
      if (current !== undefined && this.hasExpired(current, next)) throw expired(transactionalId)
      return this.adopt(next, sent)
    } catch (error) {
      this.noteIfFenced(error)
      throw error
    }
  }

  /** An id that is unknown sooner than any expiry was lost in a recovery, and may be taken again. */
  private hasExpired(before: ProducerEpoch, after: ProducerEpoch): boolean {
    const isNew = after.producerId !== before.producerId && before.epoch < LAST_EPOCHS
    return isNew && this.unconfirmedMs >= ID_EXPIRY_MS_MIN
  }

  private noteIfFenced(error: unknown): void {
    if (error instanceof EastGuardError && error.code === 'PRODUCER_FENCED') this.fenced = error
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
    const { signal } = this.abandoned
    if (signal.aborted) return this.end(producer, false, deadlineIn(ports.clock, LAST_ABORT_MS))
    return this.end(producer, false, deadlineIn(ports.clock, timeoutMs, signal))
  }

  private async end(
    producer: TransactionalProducer,
    commit: boolean,
    deadline: Deadline,
  ): Promise<void> {
    const what = `${commit ? 'committing' : 'aborting'} a transaction of '${producer.transactionalId}'`
    const sent = this.now()
    this.isUsable = false
    const next = await this.cluster
      .call(what, endTransaction, { ...producer, commit }, deadline)
      .catch((error: unknown) => {
        this.noteIfFenced(error)
        // An open transaction holds back readers, so this does not wait for the next one.
        if (error instanceof EastGuardError && error.retriable) this.resumeInBackground()
        throw error
      })
    this.adopt(next, sent)
  }

  private adopt(next: ProducerEpoch, sent: Instant): TransactionalProducer {
    this.current = { transactionalId: this.settings.transactionalId, ...next }
    this.isUsable = true
    this.confirmed = sent
    return this.current
  }

  private resumeInBackground(): void {
    this.resuming = this.initIfNeeded().catch(() => {})
  }

  private scheduleRenewal(): void {
    this.renewal?.cancel()
    if (!this.isIdle || this.current === undefined || this.fenced !== undefined) return
    this.renewal = this.cluster.ports.clock.after(ID_RENEWAL_MS, () => {
      this.isRenewing = true
      this.resuming = this.resume()
        .catch(() => {})
        .then(() => {
          this.isRenewing = false
          this.scheduleRenewal()
        })
    })
  }

  private now(): Instant {
    const { clock } = this.cluster.ports
    return { monotonicMs: clock.monotonic(), wallMs: clock.wall() }
  }

  private get unconfirmedMs(): number {
    const { monotonicMs, wallMs } = this.now()
    return Math.max(monotonicMs - this.confirmed.monotonicMs, wallMs - this.confirmed.wallMs)
  }

  private deliveryDeadline(): Deadline {
    return deadlineIn(
      this.cluster.ports.clock,
      this.settings.deliveryTimeoutMs,
      this.abandoned.signal,
    )
  }
}

function expired(transactionalId: string): EastGuardError {
  const message = `transactional id '${transactionalId}' expired while this producer was cut off or suspended, and a newer producer may have had it`
  const hint = 'close this producer; create a new one only if no other should have the id'
  return new EastGuardError('PRODUCER_FENCED', message, { hint })
}
