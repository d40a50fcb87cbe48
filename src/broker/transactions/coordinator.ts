// Serves the transactional ids whose partition of the transaction log this broker leads. Other ids
// get NOT_LEADER. core/transactions decides; a command is tried here first, to save useless records.

import { assert } from '../../base/assert.ts'
import { utf8 } from '../../base/bytes.ts'
import { EastGuardError } from '../../base/errors.ts'
import type { Scope } from '../../base/scope.ts'
import { waitAtMost } from '../../base/timing.ts'
import { hasLossSince } from '../../core/metadata/recovery/losses.ts'
import { encodeCommand, type TransactionCommand } from '../../core/transactions/commands.ts'
import {
  checkProducer,
  commits,
  concurrent,
  decide,
  type Header,
  isSame,
  needsProducerId,
  notOpen,
  producerOf,
  type TransactionState,
  unknownTransactionalId,
  verify,
} from '../../core/transactions/rules.ts'
import {
  TRANSACTIONS_SECTION,
  type TransactionTable,
} from '../../core/transactions/transaction-table.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import { groupPartition, TRANSACTIONS_TOPIC } from '../../model/topic/system-topics.ts'
import {
  type EndRequest,
  type InitRequest,
  isEnding,
  type ProducerEpoch,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import type { Log } from '../../ports/log.ts'
import type { Counter } from '../../ports/metrics.ts'
import type { WallClocks } from '../common/wall-clocks.ts'
import { ifPresent } from '../metadata/topic-lookup.ts'
import type { SystemTopics } from '../system/system-topics.ts'
import { CommitHolds } from './commit-holds.ts'
import { type MarkerSenderDeps, sendMarkers } from './marker-sender.ts'
import { MARKERS_WAIT_MS } from './timings.ts'

const ABORT_HINT = 'list-transactions shows the open transactions'

export interface CoordinatorDeps extends MarkerSenderDeps {
  readonly scope: Scope
  readonly systemTopics: SystemTopics
  readonly wallClocks: Pick<WallClocks, 'latest'>
  readonly log: Log
  readonly timeoutMsMax: number
  readonly committed: Counter
  readonly aborted: Counter
  allocateProducerId(): Promise<number>
}

/** The end of a transaction whose outcome is fixed. Neither promise rejects. */
interface Ending {
  readonly serial: number
  /**
   * Resolves when the markers are stored and the `complete` record is being appended, so that the
   * next record of the transactional id may follow it.
   */
  readonly marked: Promise<unknown>
  readonly completed: Promise<unknown>
}

export class TransactionCoordinator {
  readonly holds: CommitHolds
  private readonly deps: CoordinatorDeps
  private readonly endings = new Map<string, Ending>()

  constructor(deps: CoordinatorDeps) {
    this.deps = deps
    this.holds = new CommitHolds(deps.scope, {
      openSegment: async (partition) => {
        await deps.systemTopics.read(TRANSACTIONS_TOPIC, partition, TRANSACTIONS_SECTION, () => {})
        return (await deps.systemTopics.leaderOf(TRANSACTIONS_TOPIC, partition)).segment
      },
      unfinishedCommits: (partition) =>
        this.read(partition, ({ open }) =>
          [...open.values()]
            .filter(({ header }) => commits(header))
            .map((state) => this.finish(state).completed),
        ),
    })
  }

  async init(request: InitRequest & { readonly user: string | undefined }): Promise<ProducerEpoch> {
    const { transactionalId, timeoutMs, user } = request
    const { timeoutMsMax } = this.deps
    if (timeoutMs < 1 || timeoutMs > timeoutMsMax) {
      const message = `the transaction time-out is ${timeoutMs} ms; it must be from 1 to ${timeoutMsMax}`
      throw new EastGuardError('INVALID_TRANSACTION_TIMEOUT', message)
    }
    // Two rounds may be needed, because the first may do no more than abort the previous producer's
    // transaction.
    for (let round = 0; round < 2; round++) {
      const state = await this.afterEnding(transactionalId)
      const version = state?.header.version ?? 0
      const spareProducerId = await this.spareProducerId(state)
      const header = await this.run(
        state,
        { type: 'init', ...request, version, spareProducerId },
        user,
      )
      if (!isEnding(header.phase)) return producerOf(header)
    }
    throw concurrent(transactionalId)
  }

  /** Returns the serial of the open transaction that has the partitions. */
  async join(
    producer: TransactionalProducer,
    partitions: readonly TopicPartition[],
    adds: boolean,
  ): Promise<number> {
    const state = await this.load(producer.transactionalId)
    if (!adds || state === undefined) return verify(state, producer, partitions)
    const command = { type: 'add', ...producer, partitions } as const
    if (isEnding(state.header.phase)) {
      checkProducer(state.header, producer)
      await this.waitFor(this.finish(state).marked)
      await this.append(command)
    } else await this.run(state, command)
    return verify(await this.load(producer.transactionalId), producer, partitions)
  }

  end(request: EndRequest, awaitsMarkers: boolean): Promise<ProducerEpoch> {
    const end = (): Promise<ProducerEpoch> => this.decideEnd(request, awaitsMarkers)
    return request.commit ? this.holds.commit(groupPartition(request.transactionalId), end) : end()
  }

  private async decideEnd(request: EndRequest, awaitsMarkers: boolean): Promise<ProducerEpoch> {
    const { transactionalId, raisesEpoch } = request
    let state = await this.load(transactionalId)
    const isNext = state !== undefined && raisesEpoch && request.epoch === state.header.epoch
    if (isNext) state = await this.afterEnding(transactionalId)
    if (
      request.commit &&
      state?.header.phase === 'Ongoing' &&
      (await this.mayHaveLostRecords(state))
    ) {
      await this.abort(transactionalId)
      state = await this.load(transactionalId)
    }
    const spareProducerId = raisesEpoch && state ? await this.spareProducerId(state) : undefined
    const command = { type: 'end', ...request, spareProducerId } as const
    const expected = await this.run(state, command)
    const after = await this.load(transactionalId)
    if (after === undefined) throw unknownTransactionalId(transactionalId)
    if (isEnding(after.header.phase)) {
      const { marked } = this.finish(after)
      if (awaitsMarkers) await this.waitFor(marked)
    }
    // A retry of this request may have been applied first, with another spare producer id. The
    // answer then comes from the stored header.
    return producerOf(
      raisesEpoch && isSame(request, after.header.previous) ? after.header : expected,
    )
  }

  /** A recovery from lost brokers, or a forced end, can drop records of an open transaction. */
  private async mayHaveLostRecords({ header, partitions }: TransactionState): Promise<boolean> {
    const { metadata } = this.deps
    for (const { topicId, partition } of partitions.values()) {
      const topic = ifPresent(metadata.topic(topicId)) ?? (await metadata.load({ topicId }))
      if (topic !== undefined && hasLossSince(topic, partition, header.startedAtMs)) return true
    }
    return false
  }

  async abort(transactionalId: string): Promise<void> {
    const { header } = await this.describe(transactionalId)
    const { serial, phase } = header
    if (phase !== 'Ongoing' && phase !== 'PrepareAbort') throw notOpen(header, ABORT_HINT)
    await this.append({ type: 'abort', transactionalId, serial })
    const after = await this.describe(transactionalId)
    // The producer may have committed first.
    if (after.header.serial !== serial || commits(after.header))
      throw notOpen(after.header, ABORT_HINT)
    if (isEnding(after.header.phase)) await this.waitFor(this.finish(after).marked)
  }

  async describe(transactionalId: string): Promise<TransactionState> {
    const state = await this.load(transactionalId)
    if (state === undefined) throw unknownTransactionalId(transactionalId)
    return state
  }

  load(transactionalId: string): Promise<TransactionState | undefined> {
    return this.read(groupPartition(transactionalId), ({ all }) => all.get(transactionalId))
  }

  /** See SystemTopics.readLocal. Every request runs inside `decide`, in coordinator-calls.ts. */
  read<T>(logPartition: number, view: (table: TransactionTable) => T): Promise<T> {
    return this.deps.systemTopics.readLocal(
      TRANSACTIONS_TOPIC,
      logPartition,
      TRANSACTIONS_SECTION,
      view,
    )
  }

  async append(command: TransactionCommand, user?: string): Promise<void> {
    const { systemTopics, wallClocks } = this.deps
    const id = command.transactionalId
    const value = encodeCommand(command, Math.floor(wallClocks.latest()))
    await systemTopics.append(TRANSACTIONS_TOPIC, groupPartition(id), utf8(id), value, { user })
  }

  /** Writes the markers of a transaction that is ending, unless that is already under way. */
  finish(state: TransactionState): Ending {
    const { transactionalId, serial } = state.header
    assert(isEnding(state.header.phase), 'markers follow the record that fixes the outcome')
    const running = this.endings.get(transactionalId)
    if (running?.serial === serial) return running
    const { systemTopics, log, committed, aborted } = this.deps
    const partition = groupPartition(transactionalId)
    const isWanted = (): boolean =>
      !this.deps.scope.stopped &&
      systemTopics.leads(TRANSACTIONS_TOPIC, partition) &&
      (this.endings.get(transactionalId)?.serial ?? serial) <= serial
    if (commits(state.header)) this.holds.onMarkers(partition)
    const sent = sendMarkers(this.deps, state, isWanted)
    const completed = sent
      .then(async (isDone) => {
        if (!isDone) return
        await this.append({ type: 'complete', transactionalId, serial })
        ;(commits(state.header) ? committed : aborted).add(1)
      })
      .catch((err: unknown) =>
        log.debug('could not complete a transaction', { transactionalId, err }),
      )
      .finally(() => {
        if (this.endings.get(transactionalId) === ending) this.endings.delete(transactionalId)
      })
    const ending: Ending = { serial, marked: sent.catch(() => {}), completed }
    this.endings.set(transactionalId, ending)
    return ending
  }

  /** The state, after a limited wait for a transaction that is ending. */
  private async afterEnding(transactionalId: string): Promise<TransactionState | undefined> {
    const state = await this.load(transactionalId)
    if (state === undefined || !isEnding(state.header.phase)) return state
    await this.waitFor(this.finish(state).completed)
    return await this.load(transactionalId)
  }

  private waitFor(work: Promise<unknown>): Promise<void> {
    return waitAtMost(this.deps.clock, MARKERS_WAIT_MS, work)
  }

  /**
   * Appends the command if it changes `state`. Returns the header that results from applying it to
   * `state`.
   */
  private async run(
    state: TransactionState | undefined,
    command: TransactionCommand,
    user?: string,
  ): Promise<Header> {
    const change = decide(state, command, { version: 0, updatedAtMs: 0 })
    if (typeof change !== 'object') return (state as TransactionState).header
    await this.append(command, user)
    return change.header
  }

  private async spareProducerId(state: TransactionState | undefined): Promise<number | undefined> {
    return needsProducerId(state) ? await this.deps.allocateProducerId() : undefined
  }
}
