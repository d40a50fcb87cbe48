// Transactions, as clients, coordinators and partitions name them. The transaction log and the
// native protocol use these encodings, so a change needs a new version of each.

import { EastGuardError } from '../../base/errors.ts'
import * as s from '../../base/schema.ts'
import { TOPIC_PARTITION } from '../group/offsets.ts'

const TRANSACTIONAL_ID_MAX = 512
/** The partitions of one transaction. Each group whose offsets it commits counts as one. */
export const TRANSACTION_PARTITIONS_MAX = 10_000

/**
 * What a reader gets. `uncommitted`: every batch below the high watermark. `stable`: every batch below
 * the last stable offset. `committed`: the same, with gaps in place of markers and aborted batches.
 */
export const ISOLATIONS = ['uncommitted', 'stable', 'committed'] as const
export type Isolation = (typeof ISOLATIONS)[number]

/** Kafka's names. Stored and sent by index: only append to this list. */
export const TRANSACTION_PHASES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const
export type TransactionPhase = (typeof TRANSACTION_PHASES)[number]

/** The outcome is fixed, and markers are being written. */
export function isEnding(phase: TransactionPhase): boolean {
  return phase === 'PrepareCommit' || phase === 'PrepareAbort'
}

/** Whether the transaction may be holding back readers. */
export function isOpen(phase: TransactionPhase): boolean {
  return phase === 'Ongoing' || isEnding(phase)
}

export const PRODUCER_EPOCH = { producerId: s.u53, epoch: s.u16 }
export type ProducerEpoch = s.Struct<typeof PRODUCER_EPOCH>

export const TRANSACTIONAL_PRODUCER = { transactionalId: s.text, ...PRODUCER_EPOCH }
export type TransactionalProducer = s.Struct<typeof TRANSACTIONAL_PRODUCER>

export const TRANSACTION_PARTITIONS = s.list(s.struct(TOPIC_PARTITION), {
  max: [TRANSACTION_PARTITIONS_MAX, 'partitions'],
})

export const INIT_REQUEST = {
  transactionalId: s.text,
  timeoutMs: s.u32,
  /** The caller's current id and epoch. It is then refused if another producer has taken over. */
  resume: s.optional(s.struct(PRODUCER_EPOCH)),
}
export type InitRequest = s.Struct<typeof INIT_REQUEST>

export const END_REQUEST = {
  ...TRANSACTIONAL_PRODUCER,
  commit: s.bool,
  /** Gives the next transaction another epoch, so that no delayed request can affect it. */
  raisesEpoch: s.bool,
}
export type EndRequest = s.Struct<typeof END_REQUEST>

export const TRANSACTION_SUMMARY = {
  ...TRANSACTIONAL_PRODUCER,
  phase: s.choice(TRANSACTION_PHASES),
  timeoutMs: s.u32,
  /** The wall time at which the latest transaction began, or -1. */
  startedAtMs: s.i64,
}
export type TransactionSummary = s.Struct<typeof TRANSACTION_SUMMARY>

export const TRANSACTION_DETAILS = { ...TRANSACTION_SUMMARY, partitions: TRANSACTION_PARTITIONS }
export type TransactionDetails = s.Struct<typeof TRANSACTION_DETAILS>

/** Throws INVALID_ARGUMENT. */
export function checkTransactionalId(id: string): void {
  if (id.length === 0 || id.length > TRANSACTIONAL_ID_MAX) {
    const message = `a transactional id needs 1 to ${TRANSACTIONAL_ID_MAX} characters, not ${id.length}`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }
  if (/[\p{Cc}\p{Cs}]/u.test(id)) {
    const message = `the transactional id ${JSON.stringify(id)} has a control character or invalid Unicode`
    throw new EastGuardError('INVALID_ARGUMENT', message)
  }
}

/** The least `transactional_id_expiry_ms`. The SDK relies on it, so it must never be lowered. */
export const ID_EXPIRY_MS_MIN = 60_000

/** For a broker whose settings have none. */
export const TRANSACTION_LIMITS = { timeoutMsMax: 900_000, idExpiryMs: 604_800_000 }
