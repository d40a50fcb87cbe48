// Decides what a command does to its transactional id, without changing anything.
//
//   Empty ──add──> Ongoing ──end, abort, init──> Prepare* ──complete──> Complete* ──add──> Ongoing
//
// The outcome is fixed by the record that leaves Ongoing. An id has one transaction at a time, so
// the next one begins only after every partition has stored the marker.

import { assert, unreachable } from '../../base/assert.ts'
import { EastGuardError, type ErrorCode } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { partitionKey } from '../../model/group/membership.ts'
import type { TopicPartition } from '../../model/group/offsets.ts'
import {
  isEnding,
  isOpen,
  PRODUCER_EPOCH,
  type ProducerEpoch,
  TRANSACTION_PARTITIONS_MAX,
  TRANSACTION_SUMMARY,
  type TransactionalProducer,
} from '../../model/transaction/types.ts'
import type { CommandOf, TransactionCommand } from './commands.ts'

/** The last epoch that a producer gets. The next one is left for fencing it. */
const EPOCH_MAX = 0x7ffe

export const HEADER = s.struct({
  ...TRANSACTION_SUMMARY,
  /** The current producer's epoch before the last change, with which it may repeat or resume. */
  previous: s.optional(s.struct({ ...PRODUCER_EPOCH, cause: s.choice(['init', 'end', 'abort']) })),
  /** The id and epoch in the markers of the latest transaction. */
  marked: s.struct(PRODUCER_EPOCH),
  /** Identifies the latest transaction. A later one of the same id has a higher serial. */
  serial: s.u53,
  /** Grows with every change. */
  version: s.u53,
  updatedAtMs: s.i64,
})
export type Header = s.ValueOf<typeof HEADER>

export interface TransactionState {
  readonly header: Header
  /** By `partitionKey`. Empty unless a transaction is open. */
  readonly partitions: ReadonlyMap<string, TopicPartition>
}

export interface Change {
  readonly header: Header
  readonly added?: readonly TopicPartition[]
}

/** `version` is positive and grows with each record. */
interface Stamp {
  readonly version: number
  readonly updatedAtMs: number
}

/** Whether a command that raises the epoch must bring a `spareProducerId`. */
export function needsProducerId(state: TransactionState | undefined): boolean {
  return state === undefined || state.header.epoch >= EPOCH_MAX
}

/** Returns undefined if the command changes nothing. Throws the reason for a rejection. */
export function decide(
  state: TransactionState | undefined,
  command: TransactionCommand,
  stamp: Stamp,
): Change | 'delete' | undefined {
  if (command.type === 'init') return init(state, command, stamp)
  if (state === undefined) throw unknownTransactionalId(command.transactionalId)
  const header = { ...state.header, ...stamp }
  switch (command.type) {
    case 'add':
      return add(state, header, command)
    case 'end':
      return end(header, command)
    case 'abort':
      if (header.serial !== command.serial || header.phase !== 'Ongoing') return undefined
      return fence(header, { ...producerOf(header), cause: 'abort' })
    case 'complete':
      if (header.serial !== command.serial || !isEnding(header.phase)) return undefined
      return { header: { ...header, phase: commits(header) ? 'CompleteCommit' : 'CompleteAbort' } }
    case 'expire':
      return state.header.version === command.version && !isOpen(header.phase)
        ? 'delete'
        : undefined
    default:
      return unreachable(command)
  }
}

/** Asserts the invariants of the result of `decide`, for any command. */
export function assertTransition(before: Header, after: Header): void {
  if (isOpen(before.phase))
    assert(after.serial === before.serial, 'an id has one transaction at a time')
  if (before.phase === 'Ongoing') assert(isOpen(after.phase), 'markers precede completion')
  if (isEnding(before.phase)) {
    assert(!isOpen(after.phase) && commits(after) === commits(before), 'an outcome is final')
    assert(isSame(before.marked, after.marked), 'the markers of a transaction are alike')
  }
  if (after.phase === 'Ongoing') assert(after.epoch <= EPOCH_MAX, 'a producer can be fenced')
  if (before.epoch >= EPOCH_MAX) return
  assert(after.producerId === before.producerId, 'a producer id lasts until its last epoch')
  assert(after.epoch >= before.epoch, 'a producer epoch never falls')
}

/** Aborts an open transaction instead. The caller repeats the command once that is complete. */
function init(
  state: TransactionState | undefined,
  command: CommandOf<'init'>,
  stamp: Stamp,
): Change | undefined {
  const { transactionalId, timeoutMs, resume } = command
  if (command.version !== (state?.header.version ?? 0)) throw concurrent(transactionalId)
  const previous = resume && { ...resume, cause: 'init' as const }
  const common = { ...stamp, transactionalId, timeoutMs, previous, phase: 'Empty' as const }
  if (state === undefined) {
    const producer = nextProducer(undefined, command)
    return { header: { ...common, ...producer, marked: producer, serial: 0, startedAtMs: -1 } }
  }
  const { header } = state
  const isRepeated = resume !== undefined && !isSame(resume, header)
  if (isRepeated && !isSame(resume, header.previous)) throw fenced(header)
  if (isEnding(header.phase)) throw concurrent(transactionalId)
  if (isRepeated && header.epoch <= EPOCH_MAX) {
    if (hasUsedNewId(header)) throw fenced(header)
    return undefined
  }
  if (header.phase === 'Ongoing') return fence({ ...header, ...stamp }, previous)
  return { header: { ...header, ...common, ...nextProducer(header, command), startedAtMs: -1 } }
}

/** The producer has then had its answer. Another one must not get the same epoch and sequences. */
function hasUsedNewId({ producerId, previous, phase }: Header): boolean {
  return previous?.cause === 'init' && previous.producerId !== producerId && phase !== 'Empty'
}

function fence(header: Header, previous: Header['previous']): Change {
  const marked = { producerId: header.producerId, epoch: header.epoch + 1 }
  return { header: { ...header, ...marked, marked, previous, phase: 'PrepareAbort' } }
}

function add(
  { partitions }: TransactionState,
  header: Header,
  command: CommandOf<'add'>,
): Change | undefined {
  checkProducer(header, command)
  if (isEnding(header.phase)) throw concurrent(header.transactionalId)
  const requested = new Map(command.partitions.map((each) => [partitionKey(each), each]))
  const added = [...requested].flatMap(([key, each]) => (partitions.has(key) ? [] : each))
  if (partitions.size + added.length > TRANSACTION_PARTITIONS_MAX) {
    const reason = `has more than ${TRANSACTION_PARTITIONS_MAX} partitions in one transaction`
    throw refusal('TRANSACTION_LIMIT', header, reason)
  }
  if (header.phase === 'Ongoing') return added.length === 0 ? undefined : { header, added }
  return { header: begun(header, 'Ongoing'), added }
}

function begun(header: Header, phase: Header['phase']): Header {
  // A delayed `end` of the previous epoch must not be answered with this transaction's outcome.
  const previous = header.previous && { ...header.previous, cause: 'init' as const }
  return { ...header, phase, previous, serial: header.version, startedAtMs: header.updatedAtMs }
}

function end(header: Header, command: CommandOf<'end'>): Change | undefined {
  const { commit, raisesEpoch } = command
  const { phase, previous } = header
  if (raisesEpoch && previous?.cause !== 'init' && isSame(command, previous)) {
    if (commit && previous?.cause === 'abort') throw aborted(header)
    if (header.epoch > EPOCH_MAX) throw aborted(header)
    return checkRepeatedEnd(header, commit)
  }
  checkProducer(header, command)
  const prepared = commit ? 'PrepareCommit' : 'PrepareAbort'
  if (!raisesEpoch) {
    if (phase !== 'Ongoing') return checkRepeatedEnd(header, commit)
    return { header: { ...header, phase: prepared, marked: producerOf(header) } }
  }
  if (isEnding(phase)) throw concurrent(header.transactionalId)
  if (phase !== 'Ongoing' && commit) throw notOpen(header)
  // Without a transaction, an abort still raises the epoch, because a first batch may be on its way.
  return {
    header: {
      ...(phase === 'Ongoing' ? header : begun(header, phase)),
      ...nextProducer(header, command),
      phase: prepared,
      marked: { producerId: header.producerId, epoch: header.epoch + 1 },
      previous: { ...producerOf(header), cause: 'end' },
    },
  }
}

function checkRepeatedEnd(header: Header, commit: boolean): undefined {
  if (header.phase === 'Empty' || commits(header) !== commit) throw notOpen(header)
  return undefined
}

/** Returns the serial of the producer's open transaction if it has these partitions, or throws. */
export function verify(
  state: TransactionState | undefined,
  producer: TransactionalProducer,
  partitions: readonly TopicPartition[],
): number {
  if (state === undefined) throw unknownTransactionalId(producer.transactionalId)
  const { header } = state
  checkProducer(header, producer)
  if (isEnding(header.phase)) throw concurrent(header.transactionalId)
  if (
    header.phase === 'Ongoing' &&
    partitions.every((each) => state.partitions.has(partitionKey(each)))
  )
    return header.serial
  throw refusal('INVALID_TRANSACTION_STATE', header, 'has no open transaction with this partition')
}

export function checkProducer(header: Header, producer: ProducerEpoch): void {
  if (isSame(producer, header) && header.epoch <= EPOCH_MAX) return
  const { previous } = header
  if (isSame(producer, previous))
    throw previous?.cause === 'abort' ? aborted(header) : fenced(header)
  if (producer.producerId === header.producerId) throw fenced(header)
  throw refusal('UNKNOWN_TRANSACTIONAL_ID', header, 'belongs to another producer id')
}

export function commits({ phase }: Header): boolean {
  return phase === 'PrepareCommit' || phase === 'CompleteCommit'
}

export function producerOf({ producerId, epoch }: ProducerEpoch): ProducerEpoch {
  return { producerId, epoch }
}

function nextProducer(
  header: Header | undefined,
  { transactionalId, spareProducerId }: CommandOf<'init' | 'end'>,
): ProducerEpoch {
  if (header !== undefined && header.epoch < EPOCH_MAX)
    return { producerId: header.producerId, epoch: header.epoch + 1 }
  if (spareProducerId === undefined) throw concurrent(transactionalId)
  return { producerId: spareProducerId, epoch: 0 }
}

export function isSame(a: ProducerEpoch, b: ProducerEpoch | undefined): boolean {
  return a.producerId === b?.producerId && a.epoch === b.epoch
}

function refusal(
  code: ErrorCode,
  { transactionalId }: Pick<Header, 'transactionalId'>,
  reason: string,
  hint?: string,
): EastGuardError {
  return new EastGuardError(
    code,
    `transactional id '${transactionalId}' ${reason}`,
    hint === undefined ? {} : { hint },
  )
}

export function unknownTransactionalId(transactionalId: string): EastGuardError {
  return refusal('UNKNOWN_TRANSACTIONAL_ID', { transactionalId }, 'has expired or was never used')
}

export function concurrent(transactionalId: string): EastGuardError {
  return refusal('CONCURRENT_TRANSACTIONS', { transactionalId }, 'is still ending a transaction')
}

function fenced({ transactionalId }: Header): EastGuardError {
  return new EastGuardError(
    'PRODUCER_FENCED',
    `transactional id '${transactionalId}' has a newer producer epoch`,
    { hint: 'stop this producer; give each running producer its own transactional id' },
  )
}

function aborted(header: Header): EastGuardError {
  const reason = `had its transaction aborted, by its time-out of ${header.timeoutMs} ms or by an operator`
  return refusal('TRANSACTION_ABORTED', header, reason)
}

export function notOpen(header: Header, hint?: string): EastGuardError {
  const reason = `has no open transaction; its state is ${header.phase}`
  return refusal('INVALID_TRANSACTION_STATE', header, reason, hint)
}
